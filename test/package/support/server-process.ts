import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../../support/free-port.js';
import { cleanEnv } from './run.js';

const START_TIMEOUT_MS = 60_000;

/** A running HTTP server process of the fresh application. */
export class ServerProcess {
  private output = '';

  private constructor(
    private readonly child: ChildProcess,
    private readonly suggestedPort: number,
  ) {
    child.stdout?.on('data', (text) => (this.output += String(text)));
    child.stderr?.on('data', (text) => (this.output += String(text)));
  }

  /** Starts the script on a free port. Use `printed()` to wait until it's listening. */
  static async start(
    script: string,
    cwd: string,
    settings: NodeJS.ProcessEnv = {},
    program = process.execPath,
  ): Promise<ServerProcess> {
    const port = await freePort();
    // Local discovery uses the temporary folder, so point it at a folder that the test deletes.
    const folders = { TMPDIR: cwd, TMP: cwd, TEMP: cwd };
    const env = { ...cleanEnv, ...folders, PORT: String(port), ...settings };
    return new ServerProcess(spawn(program, [script], { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] }), port);
  }

  /** Resolves once the process's output matches `text`, and returns the match. */
  async printed(text: RegExp): Promise<RegExpExecArray> {
    const deadline = performance.now() + START_TIMEOUT_MS;
    while (!text.test(this.output)) {
      if (this.isGone || performance.now() > deadline)
        throw new Error(`the process didn't print ${text}:\n${this.output}`);
      await sleep(20);
    }
    return text.exec(this.output)!;
  }

  /** The HTTP port. A script can pick its own and print it. */
  get port(): number {
    return Number(/^listening on port (\d+)$/m.exec(this.output)?.[1] ?? this.suggestedPort);
  }

  /** The errors and warnings that the process has printed. */
  get problems(): string[] {
    return this.output.split('\n').filter((line) => /ERROR|WARN|Error\b/.test(line));
  }

  async post<T>(path: string, body?: unknown): Promise<T> {
    const response = await this.request('POST', path, body);
    if (!response.ok) throw new Error(`${path} responded with ${response.status}:\n${this.output}`);
    return (await response.json()) as T;
  }

  request(method: string, path: string, body?: unknown): Promise<Response> {
    const json = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    return fetch(`http://127.0.0.1:${this.port}/${path}`, { method, ...(body !== undefined && json) });
  }

  /** Sends a signal, and waits for the process to exit. */
  async end(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    if (this.isGone) return;
    const exit = once(this.child, 'exit');
    this.child.kill(signal);
    await exit;
  }

  private get isGone(): boolean {
    return this.child.exitCode !== null || this.child.signalCode !== null;
  }
}
