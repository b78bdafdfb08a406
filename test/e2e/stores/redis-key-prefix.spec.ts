// ioredis applies `keyPrefix` to the store's commands only since 5.9, so the real 0.2.0 package writes to either of two keyspaces.
import { Redis } from 'ioredis';
import { Redis as OldRedis } from 'ioredis-5.8';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { NodeRuntime } from '../../../lib/common/runtime/node-runtime.js';
import { redisStore } from '../../../lib/stores/redis/redis-store.js';
import { releasedModule } from '../../released/released-build.js';
import { encoded, type NodeStore, nodeStore, remindersOf, TIMEOUT_MS } from './support/contract.js';
import { DatabaseServer, whyNoServer } from './support/database-server.js';
import { expectEntries } from './support/entry-contract.js';
import { firstSave, stateOf, stateWithReminder, warningsOf } from './support/requests.js';
import { scanned } from './support/scan-contract.js';
import { dueNames } from './support/node-store.js';
import type { DueRow, StoreBackend } from '../../../lib/stores/index.js';

const released = await releasedModule<typeof import('../../support/all-stores.js')>('0.2.0', 'stores/index');

const IOREDIS = { '5.8': OldRedis, '5.11': Redis };
type Version = keyof typeof IOREDIS;

describe.skipIf(whyNoServer('redis') !== undefined)('Redis with the ioredis keyPrefix option', () => {
  let server: DatabaseServer;
  let admin: Redis;
  beforeAll(async () => {
    server = await DatabaseServer.redis();
    admin = new Redis(server.port, server.host);
  });
  beforeEach(async () => void (await admin.flushall()));
  afterAll(async () => {
    admin.disconnect();
    await server.end();
  });

  function clientOf(version: Version, options: object = {}): Redis | OldRedis {
    const client = new IOREDIS[version]({
      host: server.host,
      port: server.port,
      keyPrefix: 'app:',
      ...options,
    });
    onTestFinished(() => client.disconnect());
    return client;
  }

  const currentNode = (version: Version, options?: object) =>
    nodeStore(redisStore(clientOf(version, options)));
  const releasedNode = (version: Version) =>
    new released.WorkerStore(released.redisStore(clientOf(version)), 'shop', new NodeRuntime()) as NodeStore;
  const due = (node: NodeStore) => dueNames(node, Date.now());

  async function takeOver(node: NodeStore, name: string, fence: number, state: unknown): Promise<void> {
    const claim = { name, fence, node: 'b' };
    await node.claim([claim], TIMEOUT_MS);
    const saved = await node.save([{ ...claim, revision: fence, state: encoded(state) }], TIMEOUT_MS);
    expect(saved).toEqual([{ isDone: true }]);
  }

  describe.each([
    ['5.8', '5.8'],
    ['5.8', '5.11'],
    ['5.11', '5.8'],
    ['5.11', '5.11'],
  ] as const)('a row that 0.2.0 wrote with ioredis %s, read with %s', (before, after) => {
    it('keeps its state and its due reminder', async () => {
      const state = { total: 3, ...stateWithReminder(new Date(5)) };
      await firstSave(releasedNode(before), 'cart', state);
      const node = currentNode(after, { enableAutoPipelining: true });
      expect(await due(node)).toEqual(['cart']);
      expect(await scanned(node, { limit: 1 })).toEqual(['cart']);
      expect(await remindersOf(node, ['cart'])).toMatchObject([[{ due: new Date(5) }]]);
      expect(await stateOf(node, 'cart')).toEqual(state);
    });

    it('gets its entries in the same hash', async () => {
      await firstSave(releasedNode(before), 'cart', { total: 3 });
      await expectEntries(currentNode(after), 'cart', 2);
      expect(await admin.dbsize()).toBe(1);
    });

    it('is updated in place', async () => {
      await firstSave(releasedNode(before), 'cart', { total: 3 });
      const keys = await admin.keys('*');
      const state = { total: 4, ...stateWithReminder(new Date(5)) };
      await takeOver(currentNode(after), 'cart', 2, state);
      const node = currentNode(before);
      expect([await stateOf(node, 'cart'), await due(node)]).toEqual([state, ['cart']]);
      expect(await admin.keys('*cart')).toEqual(keys);
      expect(await admin.dbsize()).toBe(2);
    });
  });

  it('keeps using the row that 0.2.0 used if each keyspace has its own registration', async () => {
    for (const version of ['5.8', '5.11'] as const) await firstSave(releasedNode(version), 'cart', version);
    await admin.hset('swarm:{shop}:cart', { registration: 'another', fence: 9 });
    for (const version of ['5.8', '5.11'] as const)
      expect(await stateOf(currentNode(version), 'cart')).toBe(version);
  });

  it('uses the later claim if one registration is in both keyspaces, and ignores the stale reminder', async () => {
    await firstSave(releasedNode('5.11'), 'cart', stateWithReminder(new Date(5)));
    // The worker moves to a node with the other ioredis, which doesn't see the row and inserts its own.
    await firstSave(releasedNode('5.8'), 'cart', 'moved');
    await takeOver(releasedNode('5.8'), 'cart', 2, 'changed');
    const node = currentNode('5.11');
    expect([await stateOf(node, 'cart'), await due(node)]).toEqual(['changed', []]);
  });

  it('removes a name from both keyspaces', async () => {
    for (const version of ['5.8', '5.11'] as const)
      await firstSave(releasedNode(version), 'cart', stateWithReminder(new Date(5)));
    await currentNode('5.11').remove([{ name: 'cart', fence: 1, node: 'a' }], TIMEOUT_MS);
    expect(await admin.keys('*')).toEqual([]);
  });

  it('pages through the due names of both keyspaces', async () => {
    const names = ['a', 'b', 'c', 'd'];
    for (const [index, name] of names.entries())
      await firstSave(releasedNode(index % 2 ? '5.11' : '5.8'), name, stateWithReminder(new Date(index)));
    const store = redisStore(clientOf('5.11')) as StoreBackend;
    let after: DueRow | undefined;
    for (let first = 0; first <= names.length; first++) {
      const rows = await store.due('shop', { at: new Date(), after, limit: 2 });
      expect(rows).toMatchObject(names.slice(first, first + 2).map((name) => ({ name, type: 'Cart' })));
      [after] = rows;
    }
  });

  it('isolates applications that use different prefixes', async () => {
    await firstSave(currentNode('5.11'), 'cart', 'mine');
    expect(await stateOf(currentNode('5.11', { keyPrefix: 'other:' }), 'cart')).toBeUndefined();
  });

  it('warns only if ioredis ignores the prefix', async () => {
    expect(await warningsOf(redisStore(clientOf('5.11')))).toEqual([]);
    expect(await warningsOf(redisStore(clientOf('5.8')))).toEqual([
      expect.stringContaining('ignores keyPrefix'),
    ]);
  });

  it('works with a warning if an ACL allows only the prefixed keys', async () => {
    await admin.acl('SETUSER', 'app', 'on', '>secret', '~app:*', '+@all');
    const store = redisStore(clientOf('5.11', { username: 'app', password: 'secret' }));
    await firstSave(nodeStore(store), 'cart', stateWithReminder(new Date(5)));
    expect(await due(nodeStore(store))).toEqual(['cart']);
    expect(await warningsOf(store)).toEqual([expect.stringContaining('"swarm:{shop}"')]);
  });
});
