// Passes a worker's idempotency keys between this build and real 0.3.0 nodes.
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import * as released from 'nestjs-swarm-0.3';
import { sqliteStore as releasedSqliteStore } from 'nestjs-swarm-0.3/sqlite';
import { expect, it, onTestFinished } from 'vitest';
import * as current from '../../lib/index.js';
import { openSqlite } from '../e2e/stores/support/open-sqlite.mjs';
import { PATIENT } from '../e2e/support/patience.js';
import { sqliteStore } from '../support/all-stores.js';
import { freePort } from '../support/free-port.js';

type Library = typeof current;

const OLDER = released as unknown as Library;

/** Requests whose keys or fingerprints this build saves differently, and one that it doesn't. */
const requestsOf = (prefix: string): Array<[key: string, payload: object]> => [
  [`${prefix}:short`, { tags: new Set([2, 1]), prices: new Map([['b', { z: 1, a: 2 }]]) }],
  [`${prefix}:é`.padEnd(500, 'x'), {}],
  [`${prefix}:optional`, { cents: 1, note: undefined, lines: [{ coupon: undefined }] }],
];

/** Returns a function that adds a node to one cluster with a store. */
async function newCluster(incremental: boolean) {
  const ports = await Promise.all([1, 2, 3].map(() => freePort()));
  const peers = ports.map((port) => `127.0.0.1:${port}`);
  const database = await openSqlite(':memory:');
  onTestFinished(() => database.close());
  return async (library: Library, nodes: number) => {
    const { SwarmModule, SwarmState, SwarmWorker } = library;
    const idempotency = { maxBytes: 256 * 1024, ...(library === current && { incremental }) };
    @SwarmWorker({ type: 'Ledger', idempotency })
    class Ledger {
      @SwarmState() private entries = 0;

      @MessagePattern('add')
      add(@Payload() { padding = 0 }: { padding?: number }) {
        return `${++this.entries}${' '.repeat(padding)}`;
      }

      @MessagePattern('identify')
      identify(@Ctx() ctx: current.SwarmContext) {
        throw new Error(ctx.messageId);
      }
    }
    const options: current.SwarmModuleOptions = {
      ...PATIENT,
      cluster: 'shop',
      aloneAfterMs: 50,
      node: { host: '127.0.0.1', port: ports.shift()! },
      discovery: [library.staticPeers(peers)],
      store: (library === current ? sqliteStore : (releasedSqliteStore as unknown as typeof sqliteStore))(
        database,
      ),
    };
    @Module({ imports: [SwarmModule.forRoot(options)], providers: [Ledger] })
    class AppModule {}
    const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
    onTestFinished(() => app.close());
    await app.get(library.SwarmCluster).ready({ nodes });
    const registry = app.get(library.SwarmRegistry);
    const call = (idempotencyKey: string, payload: object, name = 'ledger', pattern = 'add') =>
      registry.ref(name, 'Ledger').call(pattern, payload, { idempotencyKey });
    return {
      call,
      send: (prefix: string, name?: string) =>
        Promise.all(requestsOf(prefix).map(([key, payload]) => call(key, payload, name))),
      messageId: () => call('id', {}, 'ledger', 'identify').catch((error: Error) => error.message),
      /** Returns a name that belongs on this node. */
      ownName() {
        const cluster = app.get(library.SwarmCluster);
        for (let index = 0; ; index++)
          if (cluster.ownerOf(`ledger-${index}`, 'Ledger') === cluster.self.id) return `ledger-${index}`;
      },
      close: () => app.close(),
    };
  };
}

it.each([false, true])('shares keys and message IDs with 0.3.0 (incremental: %s)', async (incremental) => {
  const boot = await newCluster(incremental);
  const first = await boot(OLDER, 1);
  expect(await first.send('old')).toEqual(['1', '2', '3']);
  const messageId = await first.messageId();
  await first.close();

  const upgraded = await boot(current, 1);
  expect([await upgraded.send('old'), await upgraded.messageId()]).toEqual([['1', '2', '3'], messageId]);
  await upgraded.call('large', { padding: 300_000 });
  await upgraded.call('after', {});

  const older = await boot(OLDER, 2);
  const name = upgraded.ownName();
  expect(await upgraded.send('mixed', name)).toEqual(['1', '2', '3']);
  await upgraded.close();
  expect([await older.send('mixed', name), await older.send('old')]).toEqual([
    ['1', '2', '3'],
    ['1', '2', '3'],
  ]);
  await expect(older.call('large', { padding: 300_000 })).rejects.toThrow('already applied');
  expect([await older.call('after', {}), await older.call('new', {})]).toEqual(['5', '6']);
});
