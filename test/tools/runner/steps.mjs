// Runs the commands of a suite, and adds their results to a report.
import { spawn } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { join } from 'node:path';

/** Has the duration and the outcome of every test in the last run of each step. */
const RESULTS = 'build/results';

export class Steps {
  #report;
  #isBackground;

  /**
   * @param isBackground true to run commands at a low priority, so that they don't disturb tests that depend on real
   * time. Their output is printed when they exit.
   */
  constructor(report, { isBackground = false } = {}) {
    this.#report = report;
    this.#isBackground = isBackground;
  }

  /** Runs a Node.js program that counts as one test. Resolves to true if it succeeded. */
  node(title, ...args) {
    return this.#check(title, process.execPath, args);
  }

  /** Like `node`, for an npm script. */
  script(name) {
    return this.#check(name, 'npm', ['run', '--silent', name]);
  }

  /** Runs those of `files` that are in a Vitest project, and counts each of their tests. */
  async tests(title, project, files, { options = [], env = {} } = {}) {
    const json = join(RESULTS, `${title.replaceAll(' ', '-')}.json`);
    mkdirSync(RESULTS, { recursive: true });
    rmSync(json, { force: true });
    const reporters = ['--reporter=default', '--reporter=json', `--outputFile.json=${json}`];
    const args = ['node_modules/vitest/vitest.mjs', 'run', `--project=${project}`, ...options, ...reporters];
    const ok = await this.#run(title, process.execPath, [...args, ...files], env);
    try {
      this.#report.addTests(title, ok, JSON.parse(readFileSync(json, 'utf8')));
    } catch (error) {
      this.#report.addCheck(`${title}: ${error}`, false);
    }
  }

  async #check(title, command, args) {
    const ok = await this.#run(title, command, args);
    this.#report.addCheck(title, ok);
    return ok;
  }

  async #run(title, command, args, env = {}) {
    const startedAt = performance.now();
    if (!this.#isBackground) console.log(`\n> ${title}`);
    const child = spawn(command, args, {
      stdio: this.#isBackground ? 'pipe' : 'inherit',
      shell: command === 'npm' && process.platform === 'win32',
      env: { ...process.env, ...env },
    });
    const printed = [];
    if (this.#isBackground && child.pid !== undefined) {
      setPriority(child.pid, constants.priority.PRIORITY_LOW);
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => printed.push(chunk));
    }
    child.on('error', (error) => console.error(String(error)));
    const status = await new Promise((resolve) => child.on('close', resolve));
    if (this.#isBackground) process.stdout.write(`\n> ${title}\n${Buffer.concat(printed)}`);
    console.log(`  ${title}: ${status === 0 ? 'ok' : 'FAILED'}`);
    this.#report.addStep(title, performance.now() - startedAt);
    return status === 0;
  }
}
