// Runs `.ci/run --all` in a scratch repository, whose `npm` and `node` only record their arguments.
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';

const STUB = `#!/bin/sh
[ "$2" = --list ] && echo first && echo second && exit
for last; do :; done
echo "$last" >> build/ran
[ "$last" != "$FAILING" ]
`;
const ALL = ['ci', 'test', '11', '12', 'newest', 'first', 'second'];

function repository() {
  const cwd = mkdtempSync(join(tmpdir(), 'gate-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  cpSync('.ci', join(cwd, '.ci'), { recursive: true });
  mkdirSync(join(cwd, 'build'));
  for (const name of ['npm', 'node']) writeFileSync(join(cwd, 'build', name), STUB, { mode: 0o755 });
  const write = (name: string, text: string) => writeFileSync(join(cwd, name), text);
  const git = (...args: string[]) =>
    execFileSync('git', ['-c', 'user.name=Test', '-c', 'user.email=test@example.com', ...args], { cwd });
  const commit = () => {
    git('add', '.');
    git('commit', '--no-gpg-sign', '--message', 'A change');
  };
  write('.gitignore', 'build');
  git('init', '--quiet');
  commit();
  /** Returns the exit code, and the last argument of each command. */
  const run = (failing = '', ...steps: string[]) => {
    write('build/ran', '');
    const env = {
      ...process.env,
      FAILING: failing,
      PATH: join(cwd, 'build') + delimiter + process.env['PATH'],
    };
    const { status } = spawnSync('.ci/run', ['--all', ...steps], { cwd, env });
    return [status, readFileSync(join(cwd, 'build/ran'), 'utf8').split('\n').filter(Boolean)];
  };
  return { run, write, commit };
}

describe.skipIf(process.platform === 'win32')('.ci/run --all', () => {
  it('continues after a failure, and then repeats only the failed step', () => {
    const { run } = repository();
    expect([run('first'), run(), run()]).toEqual([
      [1, ALL],
      [0, ['ci', 'first']],
      [0, ['ci']],
    ]);
  });

  it('repeats every step for a changed tree, and for another commit', () => {
    const { run, write, commit } = repository();
    run();
    write('change', '');
    expect([run(), run()]).toEqual([
      [0, ALL],
      [0, ALL],
    ]);
    commit();
    expect(run()).toEqual([0, ALL]);
  });

  it('runs only the steps that are named, and refuses an unknown one', () => {
    const { run } = repository();
    expect([run('', 'second'), run('', 'third')]).toEqual([
      [0, ['ci', 'second']],
      [2, []],
    ]);
  });
});
