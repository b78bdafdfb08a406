import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { freePort } from '../../support/free-port.js';
import { waitUntil } from '../../support/wait-until.js';
import type { AppProcess } from '../support/app-process.js';
import { AppSwarm } from '../support/app-swarm.js';
import { PATIENCE_MS } from '../support/patience.js';

const NAMES = Array.from({ length: 60 }, (_, index) => `account-${index}`);
/** Longer than all the restart attempts of a worker that failed at runtime. */
const OUTAGE_MS = 4_000;

/** A fake database that workers connect to on start. It greets every connection. */
class Database {
  private server: Server | undefined;
  private greets = true;

  constructor(readonly port: number) {}

  async start(): Promise<void> {
    this.greets = true;
    if (this.server) return;
    this.server = createServer((socket) => {
      socket.on('error', () => undefined);
      if (this.greets) socket.end('hello');
    });
    this.server.listen(this.port, '127.0.0.1');
    await once(this.server, 'listening');
  }

  /** Makes new connections fail or hang. */
  fail(how: 'refuses' | 'hangs'): void {
    this.greets = false;
    if (how === 'hangs') return;
    this.server?.close();
    this.server = undefined;
  }
}

let swarm: AppSwarm;
let database: Database;

beforeEach(async () => {
  database = new Database(await freePort());
  await database.start();
});

afterEach(async () => {
  await swarm.end();
  database.fail('refuses');
});

async function boot(count: number): Promise<[AppProcess, ...AppProcess[]]> {
  swarm = await AppSwarm.boot(count, { app: 'outage.app', env: { DATABASE: String(database.port) } });
  const [first, ...others] = swarm.apps;
  await first!.ask('register', NAMES);
  await first!.ask('call', NAMES, 'add', PATIENCE_MS);
  return [first!, ...others];
}

function outage(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, OUTAGE_MS));
}

describe.each(['refuses', 'hangs'] as const)('while a database %s connections', (how) => {
  it("keeps a killed process's workers registered and reports why their calls time out", async () => {
    const [first, , victim] = await boot(3);
    const lost = await first.ask<string[]>('on', victim!.node);
    expect(lost.length).toBeGreaterThan(5);
    database.fail(how);
    await swarm.kill(victim!);
    const late = first.ask('call', lost, 'add', OUTAGE_MS);
    await expect(late).rejects.toThrow(how === 'refuses' ? /ECONNREFUSED/ : /is still starting/);
    await database.start();
    expect(await first.ask('call', lost, 'add', PATIENCE_MS)).toEqual(lost.map(() => 1));
    const others = NAMES.filter((name) => !lost.includes(name));
    expect(await first.ask('call', others, 'add', PATIENCE_MS)).toEqual(others.map(() => 2));
  });

  it('completes a drain without losing state once the database recovers', async () => {
    const [first, , leaver] = await boot(3);
    database.fail(how);
    const left = swarm.terminate(leaver!);
    await outage();
    await database.start();
    await left;
    expect(await first.ask('call', NAMES, 'add', PATIENCE_MS)).toEqual(NAMES.map(() => 2));
  });
});

it('keeps workers running while a new process cannot start them, and moves them once it can', async () => {
  const [first] = await boot(1);
  database.fail('refuses');
  const second = await swarm.add();
  await swarm.all('ready', 2);
  await outage();
  const before = await first.ask<number[]>('call', NAMES, 'ticks', PATIENCE_MS);
  await waitUntil(async () => {
    const after = await first.ask<number[]>('call', NAMES, 'ticks', PATIENCE_MS);
    return after.every((ticks, index) => ticks > before[index]!);
  }, 'every worker ticks');
  expect(await first.ask('on', second.node)).toEqual([]);
  await database.start();
  await waitUntil(
    async () => (await first.ask<string[]>('on', second.node)).length > 10,
    'workers have moved to the new process',
  );
  expect(await first.ask('call', NAMES, 'add', PATIENCE_MS)).toEqual(NAMES.map(() => 2));
});
