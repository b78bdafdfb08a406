// Passes a worker with call records through a real node of a release, as a rollback and a second upgrade do.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import * as current from '../../lib/index.js';
import * as stores from '../support/all-stores.js';
import { openSqlite } from '../e2e/stores/support/open-sqlite.mjs';
import { freePort } from '../support/free-port.js';
import { releasedModule } from './released-build.js';
import { releasedStores } from './support/stores.js';
import { PATIENT } from '../e2e/support/patience.js';

type Library = typeof current;

const released = await releasedModule<Library>('0.2.0', 'index');
const withRecords = await releasedModule<Library>('0.3.0', 'index');
const STORES = new Map([
  [current, stores],
  [released, await releasedStores('0.2.0')],
  [withRecords, await releasedStores('0.3.0')],
]);
const KEY = { idempotencyKey: 'order-1' };

/** Returns a function that adds a node to one cluster. */
async function clusterOf(hasStore: boolean) {
  const ports = await Promise.all([1, 2, 3, 4].map(() => freePort()));
  const peers = ports.map((port) => `127.0.0.1:${port}`);
  const folder = await mkdtemp(join(tmpdir(), 'swarm-retries-'));
  const database = await openSqlite(join(folder, 'swarm.db'));
  onTestFinished(async () => {
    database.close();
    await rm(folder, { recursive: true });
  });
  return async (library: Library, nodes: number, hosting = true) => {
    const { SwarmModule, SwarmState, SwarmWorker } = library;
    @SwarmWorker({ type: 'Ledger', ...(library !== released && { retryCalls: true }) })
    class Ledger {
      @SwarmState() private entries: unknown[] = [];

      @MessagePattern('add')
      add(@Payload() entry: unknown) {
        return this.entries.push(entry);
      }

      @MessagePattern('show')
      show() {
        return this.entries;
      }
    }
    const options: current.SwarmModuleOptions = {
      ...PATIENT,
      cluster: 'shop',
      aloneAfterMs: 50,
      node: { host: '127.0.0.1', port: ports.shift()!, hosting },
      discovery: [library.staticPeers(peers)],
      ...(hasStore && { store: STORES.get(library)!.sqliteStore(database) }),
    };
    @Module({ imports: [SwarmModule.forRoot(options)], providers: [Ledger] })
    class AppModule {}
    const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
    onTestFinished(() => app.close());
    await app.get(library.SwarmCluster).ready({ nodes });
    const ref = app.get(library.SwarmRegistry).ref('ledger', 'Ledger');
    return { ref, close: () => app.close() };
  };
}

it.each([
  ['replicas', false],
  ['a store', true],
])(
  'doubles and fails no call, and keeps keys, in a rolling deploy to 0.2.0 and back (%s)',
  async (_title, hasStore) => {
    const boot = await clusterOf(hasStore);
    const first = await boot(current, 1);
    const { ref } = await boot(current, 2, false);
    expect(await ref.call('add', 'keyed', KEY)).toBe(1);
    let sent = 0;
    const load = new AbortController();
    const callers = Array.from({ length: 8 }, async () => {
      while (!load.signal.aborted) await ref.call('add', sent++, { timeoutMs: 30_000 });
    });
    const older = await boot(released, 3);
    await first.close();
    await expect(ref.call('add', 'keyed', KEY)).rejects.toThrow(current.NoNodeAvailableError);
    await ref.call('add', sent++);
    await boot(current, 3);
    await older.close();
    load.abort();
    await Promise.all(callers);
    expect(await ref.call('add', 'keyed', KEY)).toBe(1);
    const [, ...entries] = (await ref.call('show')) as number[];
    expect(entries.toSorted((one, other) => one - other)).toEqual(
      Array.from({ length: sent }, (_, at) => at),
    );
  },
);

it.each(['a move', 'a restart'])(
  'keeps the keys of a row that 0.2.0 has claimed, through %s',
  async (how) => {
    const boot = await clusterOf(true);
    const first = await boot(current, 1);
    await first.ref.call('add', 'keyed', KEY);
    await first.close();
    const older = await boot(released, 1);
    expect(await older.ref.call('add', 'plain')).toBe(2);
    if (how === 'a restart') await older.close();
    const { ref } = await boot(current, how === 'a move' ? 2 : 1);
    await older.close();
    expect([await ref.call('add', 'keyed', KEY), await ref.call('show')]).toEqual([1, ['keyed', 'plain']]);
  },
);

it.each([
  ['replicas', false],
  ['a store', true],
])('shares keys with 0.3.0 through an upgrade and a rollback (%s)', async (_title, hasStore) => {
  const boot = await clusterOf(hasStore);
  const first = await boot(withRecords, 1);
  expect(await first.ref.call('add', 'before', KEY)).toBe(1);
  const upgraded = await boot(current, 2);
  await first.close();
  expect(await upgraded.ref.call('add', 'before', KEY)).toBe(1);
  const newKey = { idempotencyKey: 'order-2' };
  expect(await upgraded.ref.call('add', 'after', newKey)).toBe(2);
  const { ref } = await boot(withRecords, 2);
  await upgraded.close();
  expect([await ref.call('add', 'before', KEY), await ref.call('add', 'after', newKey)]).toEqual([1, 2]);
  expect(await ref.call('show')).toEqual(['before', 'after']);
});
