// Manages the processes and files of one system. Ports are fixed, because each system has its own network namespace.
import { execFileSync, spawn } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Pool } from 'undici';

export const here = (path) => fileURLToPath(new URL(`../${path}`, import.meta.url));
export const versionOf = (name) =>
  `${name} ${JSON.parse(fs.readFileSync(here(`node_modules/${name}/package.json`))).version}`;
export const folder = fs.mkdtempSync(join(tmpdir(), 'counter-'));
fs.chmodSync(folder, 0o755);

const children = [];
const hasEnded = (child) => child.exitCode !== null || child.signalCode !== null;

/** Reads a file in `/proc`, which disappears when its process exits. */
function read(path) {
  try {
    return fs.readFileSync(path, 'utf8');
  } catch (error) {
    if (error.code === 'ENOENT' || error.code === 'ESRCH') return '';
    throw error;
  }
}

const childrenOf = (pid) =>
  fs.globSync(`/proc/${pid}/task/*/children`).flatMap((path) => read(path).split(' ').filter(Boolean));

/** Starts a program with a minimal environment. Its output goes to `<name>.log`. */
export function start(name, command, args, { env, stopBy = 'SIGKILL', ...options } = {}) {
  const log = fs.openSync(join(folder, `${name}.log`), 'a');
  const child = spawn(command, args, {
    cwd: folder,
    env: { PATH: process.env.PATH, HOME: folder, NODE_ENV: 'production', DO_NOT_TRACK: '1', ...env },
    stdio: ['ignore', log, log],
    detached: true,
    ...options,
  });
  child.on('error', (error) => console.error(`${name}: ${error.message}`));
  children.push(Object.assign(child, { name, stopBy }));
  return child;
}

export const startApp = (name, file, env) => start(name, process.execPath, [here(`apps/${file}`)], { env });

export async function stopAll() {
  for (const child of children.toReversed()) {
    if (child.pid === undefined || hasEnded(child)) continue;
    // Rivet's engine is a child of the application, and would outlive it. PostgreSQL stops its own children.
    const pids = child.stopBy === 'SIGKILL' ? [...childrenOf(child.pid), child.pid] : [child.pid];
    for (const pid of pids) process.kill(Number(pid), child.stopBy);
    while (!hasEnded(child)) await sleep(20);
  }
}

/** Retries `probe` until it returns a truthy value. */
export async function until(what, probe, seconds = 90) {
  let reason = '';
  for (const end = Date.now() + seconds * 1000; Date.now() < end; await sleep(250)) {
    const ended = children.find(hasEnded);
    if (ended) throw new Error(`${ended.name} has exited`);
    try {
      if (await probe()) return;
    } catch (error) {
      reason = error.message;
    }
  }
  throw new Error(`timed out waiting for ${what}: ${reason}`);
}

/** Returns the CPU time, in µs, of this process (the caller) and its descendants (the servers). A tick is 10 ms. */
export function cpu() {
  const ticks = (pid) => {
    const own = read(`/proc/${pid}/stat`).split(') ').at(-1).split(' ').slice(11, 15).map(Number);
    return [...own, ...childrenOf(pid).map(ticks)].reduce((sum, value) => sum + value, 0);
  };
  const { user, system } = process.cpuUsage();
  return { caller: user + system, servers: children.reduce((sum, { pid }) => sum + ticks(pid), 0) * 10_000 };
}

/** Returns an HTTP/1.1 client that keeps its connections alive, and uses the ports round-robin. */
export function http(...ports) {
  const pools = ports.map((port) => new Pool(`http://127.0.0.1:${port}`, { connections: 64 }));
  let turn = 0;
  return async (path, options) => {
    const { statusCode, body } = await pools[turn++ % pools.length].request({
      method: 'POST',
      path,
      ...options,
    });
    const text = await body.text();
    if (statusCode >= 300) throw new Error(`${statusCode} ${text.slice(0, 200)}`);
    return text === '' ? true : JSON.parse(text);
  };
}

export const POSTGRES = 'postgres://postgres@127.0.0.1:5432/postgres';

/** Starts PostgreSQL with its default settings, so each commit is flushed to disk. */
export async function startPostgres() {
  const [bin] = process.env.PG_BIN ? [process.env.PG_BIN] : fs.globSync('/usr/lib/postgresql/*/bin');
  if (bin === undefined) throw new Error('install PostgreSQL, or set PG_BIN to the folder of its programs');
  const id = (flag) => Number(execFileSync('id', [flag, 'postgres']));
  const user = { uid: id('-u'), gid: id('-g') };
  const data = join(folder, 'postgres');
  fs.mkdirSync(data, 0o700);
  fs.chownSync(data, user.uid, user.gid);
  execFileSync(`${bin}/initdb`, ['-D', data, '-A', 'trust', '-E', 'UTF8', '--locale=C', '--no-sync'], {
    ...user,
    cwd: folder,
  });
  const args = ['-D', data, '-h', '127.0.0.1', '-p', '5432', '-k', ''];
  start('postgres', `${bin}/postgres`, args, { ...user, stopBy: 'SIGQUIT' });
  await until('PostgreSQL', () => execFileSync(`${bin}/pg_isready`, ['-h', '127.0.0.1', '-p', '5432']));
}

export async function sql(text) {
  const { default: pg } = await import('pg');
  const client = new pg.Client(POSTGRES);
  await client.connect();
  return client
    .query(text)
    .then(({ rows }) => rows)
    .finally(() => client.end());
}
