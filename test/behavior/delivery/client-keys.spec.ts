import { Module } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import {
  type StateStore,
  SwarmModule,
  type SwarmModuleOptions,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
  type SwarmWorkerOptions,
} from '../../../lib/index.js';
import { ClientAccess } from '../../../lib/nest/services/client-access.js';
import { KernelHolder } from '../../../lib/nest/services/kernel-holder.js';
import { SwarmTestCluster } from '../../../lib/testing/index.js';
import { openSqlite } from '../../e2e/stores/support/open-sqlite.mjs';
import { sqliteStore } from '../../support/all-stores.js';

const MINUTE = 60_000;

async function start(store: StateStore, worker: SwarmWorkerOptions = {}, more: SwarmModuleOptions = {}) {
  @SwarmWorker({ type: 'Poll', ...worker })
  class Poll {
    @SwarmState() private votes = 0;
    @SwarmState() protected notes = '';

    @MessagePattern('vote')
    vote() {
      return ++this.votes;
    }

    @MessagePattern('note')
    note(length: number) {
      return (this.notes = 'x'.repeat(length)).length;
    }
  }
  const cluster = await SwarmTestCluster.create({
    nodes: 1,
    module(options) {
      @Module({ imports: [SwarmModule.forRoot({ ...options, ...more, store })], providers: [Poll] })
      class AppModule {}
      return AppModule;
    },
  });
  onTestFinished(() => cluster.close());
  const registry = cluster.app(0).get(SwarmRegistry);
  const access = new ClientAccess(cluster.app(0).get(KernelHolder));
  const poll = registry.ref('poll', Poll);
  const client = access.refFor(poll, access.identify({ id: 'ada' }));
  const vote = (idempotencyKey: string) => client.call('vote', undefined, { idempotencyKey });
  return { cluster, registry, poll, vote };
}

async function newDatabase() {
  const database = await openSqlite(':memory:');
  onTestFinished(() => database.close());
  const column = (query: string): unknown[] =>
    (database.prepare(query).all() as Array<{ value: unknown }>).map(({ value }) => value);
  return {
    store: sqliteStore(database, { acceptDataLoss: true }),
    keyCount: () => column('select id as value from swarm_workers_entries').length,
    format: () => column("select format as value from swarm_workers where name = 'poll'")[0],
  };
}

it("keeps clients' keys through sleep and a migration, and then leaves no trace of them", async () => {
  const { store, keyCount, format } = await newDatabase();
  const first = await start(store, { idleMs: 1_000 });
  expect([await first.vote('a'), await first.vote('b')]).toEqual([1, 2]);
  await first.cluster.advance(5_000);
  expect([first.registry.count(), keyCount(), await first.vote('a')]).toEqual([0, 2, 1]);
  await first.cluster.close();

  const up = (state: Record<string, unknown>): void => {
    expect(Object.keys(state)).toEqual(['votes', 'notes']);
    state['votes'] = 10;
  };
  const { cluster, poll, vote } = await start(store, { idleMs: 1_000, migrations: [{ up }] });
  expect([await vote('b'), await vote('c'), keyCount()]).toEqual([2, 11, 3]);
  for (const votes of [12, 13]) {
    await cluster.advance(3 * MINUTE);
    expect(await poll.call('vote')).toBe(votes);
  }
  expect([keyCount(), format()]).toEqual([0, 1]);
});

it("deletes clients' keys when they expire, and with their worker", async () => {
  const { store, keyCount } = await newDatabase();
  const { cluster, registry, vote } = await start(store);
  await vote('a');
  await cluster.advance(3 * MINUTE);
  expect([keyCount(), await vote('b'), keyCount()]).toEqual([0, 2, 1]);
  await registry.unregister('poll');
  expect([keyCount(), await vote('b')]).toEqual([0, 1]);
});

it('rejects only new calls while the state leaves no room for their keys', async () => {
  const { store } = await newDatabase();
  const maxPayloadBytes = 64 * 1024;
  const { cluster, poll, vote } = await start(store, {}, { maxPayloadBytes });
  for (const key of 'abcde') await vote(key);
  await poll.call('note', maxPayloadBytes - 500);
  await expect(vote('f')).rejects.toMatchObject({ status: 503 });
  expect([await vote('a'), await poll.call('vote')]).toEqual([1, 6]);
  await cluster.advance(2 * MINUTE + 1_000);
  expect(await vote('f')).toBe(7);
});
