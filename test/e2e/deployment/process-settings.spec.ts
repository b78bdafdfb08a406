import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { freePort } from '../../support/free-port.js';

const APP = fileURLToPath(new URL('../../../build/test/e2e/apps/process-settings.app.js', import.meta.url));

/** Returns a function that reads the process's output. */
function start(program: string, args: string[], env = {}): () => string {
  const child = spawn(program, args, { env: { ...process.env, ...env } });
  onTestFinished(() => void child.kill('SIGKILL'));
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += String(text)));
  return () => output;
}

it('runs stored workers and groups with Bluebird as the global Promise', async () => {
  const output = start(process.execPath, [
    '-e',
    "Promise = require('bluebird'); import(process.argv[1])",
    APP,
  ]);
  await expect.poll(output).toContain('replies 1,1,1');
  expect(output()).toContain('The global Promise has been replaced');
  expect(output()).not.toContain('unavailable');
});

it('says that it has run out of file descriptors', async () => {
  const env = { EXHAUST: `127.0.0.1:${await freePort()}` };
  const output = start('sh', ['-c', 'ulimit -n 1024 && exec "$0" "$1"', process.execPath, APP], env);
  await expect.poll(output, { timeout: 60_000 }).toContain('this node has no file descriptors left (EMFILE)');
  expect(output()).not.toContain('The global Promise');
});
