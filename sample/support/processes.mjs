// Starts and stops a demo's child processes.
import { fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { mainOf } from './build.mjs';

/** How many lines of each process's output to show after a failure. */
const LAST_LINES = 15;
/** The default termination grace period in Kubernetes. */
const GRACE_MS = 30_000;

export class Processes {
  /**
   * A private temporary folder. Nodes discover each other through files in it, so two demos stay separate.
   */
  #folder;
  #children = new Map();
  #main;
  /** Encrypts the tickets of browser clients. */
  #secret = randomBytes(32).toString('hex');

  /** @param sample the folder name of the sample to run */
  constructor(sample) {
    this.#main = mainOf(sample);
    this.#folder = mkdtempSync(join(tmpdir(), `${sample}-`));
  }

  /** Starts a process, and resolves to `{ name, pid, url }` once it's listening. */
  async start(name) {
    const { NODE_ENV: _, ...inherited } = process.env;
    const child = fork(this.#main, [], {
      env: {
        ...inherited,
        PORT: '0',
        NODE_NAME: name,
        TICKET_SECRET: this.#secret,
        TMPDIR: this.#folder,
        TMP: this.#folder,
        TEMP: this.#folder,
      },
      silent: true,
    });
    const started = { child, output: '', exit: new Promise((resolve) => child.once('exit', resolve)) };
    this.#children.set(name, started);
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk) => (started.output += String(chunk)));
    }
    const ended = new AbortController();
    child.once('exit', () => ended.abort());
    try {
      const [{ url }] = await once(child, 'message', { signal: ended.signal });
      return { name, pid: child.pid, url };
    } catch {
      throw new Error(`${name} exited before it started listening`);
    }
  }

  /** Resolves to the given process once it has exited. */
  async exited(started) {
    await this.#children.get(started.name).exit;
    return started;
  }

  /** Kills a process with SIGKILL. */
  kill(name) {
    this.#children.get(name).child.kill('SIGKILL');
  }

  /** Sends SIGTERM, and waits for the process to exit. */
  async terminate({ name }) {
    const { child } = this.#children.get(name);
    const exit = once(child, 'exit', { signal: AbortSignal.timeout(GRACE_MS) });
    child.kill('SIGTERM');
    try {
      const [code] = await exit;
      if (code !== null && code !== 0) throw new Error(`${name} exited with code ${code}`);
    } catch (error) {
      if (error.name !== 'AbortError') throw error;
      throw new Error(`${name} didn't exit within ${GRACE_MS / 1_000} s of SIGTERM`, { cause: error });
    }
  }

  /** Returns the last lines of each process's output. */
  output() {
    return [...this.#children].map(([name, { output }]) => {
      const lines = output.trimEnd().split('\n').slice(-LAST_LINES);
      return `--- ${name}\n${lines.join('\n')}`;
    });
  }

  /** Kills all processes. It's synchronous, so that it works in an `exit` listener. */
  end() {
    for (const { child } of this.#children.values()) child.kill('SIGKILL');
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
