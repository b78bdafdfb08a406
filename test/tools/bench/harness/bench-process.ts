import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';

interface Reply {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: string;
}

/**
 * How long a process has to exit before it's killed. With `--cpu-prof`, it writes its profile during this
 * time.
 */
const END_WITHIN_MS = 15_000;
/** The timeout for one operation, so that a hang fails its row instead of stalling the run. */
const ANSWER_WITHIN_MS = 180_000;

let lastProcess = 0;

/**
 * A child process from `apps/` that is controlled over IPC. It takes its own measurements, so they exclude
 * IPC latency.
 */
export class BenchProcess {
  private lastId = 0;
  private readonly waiting = new Map<number, { resolve(value: unknown): void; reject(error: Error): void }>();

  private constructor(
    private readonly child: ChildProcess,
    printed: () => string,
    /** The node ID or port that the process reported at startup. */
    readonly address: string,
  ) {
    child.on('message', (message: Reply) => {
      const waiting = this.waiting.get(message.id);
      this.waiting.delete(message.id);
      if (message.error === undefined) waiting?.resolve(message.value);
      else waiting?.reject(new Error(message.error));
    });
    child.on('exit', () => {
      for (const { reject } of this.waiting.values()) reject(new Error(`the process exited:\n${printed()}`));
      this.waiting.clear();
    });
  }

  /**
   * Starts the process and waits until it reports that it's up.
   *
   * @param app the name of a file in `apps/`
   * @param execArgv arguments for `node`
   * @param launcher a command prefix that runs `node`
   */
  static async start(
    app: string,
    env: Readonly<Record<string, string>> = {},
    execArgv: readonly string[] = [],
    launcher: readonly string[] = [],
  ): Promise<BenchProcess> {
    const name = `--cpu-prof-name=${++lastProcess}-${app}.cpuprofile`;
    // Tests run this module's source, so the path can't be relative to it.
    const file = `build/test/tools/bench/apps/${app}.app.js`;
    const profiled = execArgv.includes('--cpu-prof') ? [...execArgv, name] : execArgv;
    const [command = process.execPath, ...args] = [...launcher, process.execPath, ...profiled, file];
    const child = spawn(command, args, {
      env: { ...process.env, NODE_ENV: 'production', ...env },
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream?.on('data', (text) => (output += String(text)));
    }
    const up = once(child, 'message').then(([message]) => (message as { up: string }).up);
    const ended = once(child, 'exit').then(() => {
      throw new Error(`${app} exited during startup:\n${output}`);
    });
    ended.catch(() => undefined);
    const address = await Promise.race([up, ended]);
    return new BenchProcess(child, () => output, address);
  }

  /** Runs an operation in the child process, and resolves to its result. */
  ask<T>(op: string, ...args: unknown[]): Promise<T> {
    const id = ++this.lastId;
    let late: NodeJS.Timeout | undefined;
    return new Promise<T>((resolve, reject) => {
      this.waiting.set(id, { resolve: (value) => resolve(value as T), reject });
      late = setTimeout(() => {
        this.waiting.delete(id);
        reject(new Error(`"${op}" didn't finish within ${ANSWER_WITHIN_MS} ms`));
      }, ANSWER_WITHIN_MS);
      this.child.send({ id, op, args }, (error) => error && reject(error));
    }).finally(() => clearTimeout(late));
  }

  /** Sends SIGKILL without waiting for the process to exit. */
  kill(): void {
    this.child.kill('SIGKILL');
  }

  /** Disconnects from the process and waits for it to exit. Kills it after `END_WITHIN_MS`. */
  async end(): Promise<void> {
    if (this.child.exitCode !== null || this.child.signalCode !== null) return;
    const exit = once(this.child, 'exit');
    if (this.child.connected) this.child.disconnect();
    const late = setTimeout(() => this.kill(), END_WITHIN_MS);
    await exit;
    clearTimeout(late);
  }
}
