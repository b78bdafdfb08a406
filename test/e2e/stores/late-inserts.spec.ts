// A statement that has timed out doesn't insert its row when it finally reaches the database (guarantee P15).
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { Redis } from 'ioredis';
import { Pool } from 'pg';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { DatabaseClock } from '../../../lib/stores/backend/insert-deadline.js';
import { StatementTimeoutError } from '../../../lib/stores/backend/store.error.js';
import { ROSTER_CLUSTER_PREFIX, STATEMENT_TIMEOUT_MS, type StateStore } from '../../../lib/stores/index.js';
import { MongoCommands } from '../../../lib/stores/mongodb/mongo-commands.js';
import { mongoStore, mysqlStore, postgresStore, redisStore } from '../../support/all-stores.js';
import { DatabaseServer, whyNoServer } from './support/database-server.js';
import { newClient } from './support/mongo-clients.js';
import { newPool, urlOf } from './support/mysql-clients.js';
import { firstClaim, type NodeStore, nodeStore, TIMEOUT_MS } from './support/node-store.js';

const HOUR_MS = 3_600_000;

type Address = Pick<DatabaseServer, 'host' | 'port'>;

/** Starts a proxy that holds up the first packet with `text`, and delivers it even if its client has disconnected since. */
async function delayingProxy({ host, port }: Address, text: string) {
  const sockets: Socket[] = [];
  let held: { readonly upstream: Socket; readonly packet: Buffer } | undefined;
  const server = createServer((client) => {
    const upstream = connect(port, host).on('error', () => undefined);
    sockets.push(client, upstream);
    upstream.on('data', (packet) => client.write(packet));
    client
      .on('error', () => undefined)
      .on('data', (packet: Buffer) => {
        if (!held && packet.includes(text)) held = { upstream, packet };
        if (held?.upstream !== upstream) upstream.write(packet);
      });
  }).listen(0, host);
  await once(server, 'listening');
  return {
    host,
    port: (server.address() as AddressInfo).port,
    /** Resolves once the database has replied to the packet. */
    async deliver(): Promise<void> {
      const { upstream, packet } = held!;
      upstream.write(packet);
      await once(upstream, 'data');
    },
    close(): void {
      for (const socket of sockets) socket.destroy();
      server.close();
    },
  };
}

const insert = async (node: NodeStore, name: string) => (await node.claim([firstClaim(name)], TIMEOUT_MS))[0];
const rowOf = async (node: NodeStore, name: string) => (await node.find([name], TIMEOUT_MS))[0];

/** Lets an insert time out, and then creates and deletes its name on another node. */
async function timeOutAndDelete(slow: NodeStore, other: NodeStore, name: string): Promise<void> {
  await expect(slow.claim([firstClaim(name)], STATEMENT_TIMEOUT_MS)).rejects.toThrow('could not claim');
  await insert(other, name);
  expect(await other.remove([{ name, fence: 1, node: 'a' }], TIMEOUT_MS)).toEqual([{ isDone: true }]);
}

const STORES = {
  postgres({ host, port }: Address): StateStore {
    const pool = new Pool({ host, port, user: 'postgres' }).on('error', () => undefined);
    onTestFinished(() => pool.end());
    return postgresStore(pool);
  },
  redis({ host, port }: Address, username?: string): StateStore {
    const client = new Redis({ host, port, ...(username && { username, password: 'secret' }) });
    onTestFinished(() => client.disconnect());
    return redisStore(client);
  },
  mongodb({ host, port }: Address): StateStore {
    const client = newClient(`mongodb://${host}:${port}/app`);
    onTestFinished(() => client.close());
    return mongoStore(client.db());
  },
};

afterEach(() => void vi.restoreAllMocks());

for (const kind of ['postgres', 'redis', 'mongodb'] as const)
  describe.skipIf(whyNoServer(kind) !== undefined)(`an insert into ${kind}`, () => {
    let server: DatabaseServer;
    const open = (address: Address = server) => nodeStore(STORES[kind](address));
    beforeAll(async () => void (server = await DatabaseServer[kind]()));
    afterAll(() => server?.end());

    it.each([
      ['the same', 0],
      ['ahead', HOUR_MS],
      ['behind', -HOUR_MS],
    ])("doesn't restore a deleted name if the node's clock is %s", async (clock, aheadMs) => {
      const name = `late-${aheadMs}`;
      // Only an insert has the start arguments.
      const proxy = await delayingProxy(server, kind === 'mongodb' ? `${name}\0\0\x04groups` : `"${name}"`);
      onTestFinished(() => proxy.close());
      const other = open();
      const timeOrigin = performance.timeOrigin + aheadMs;
      vi.spyOn(performance, 'timeOrigin', 'get').mockReturnValue(timeOrigin);
      const slow = open(proxy);
      expect(await insert(slow, clock)).toMatchObject({ isDone: true });
      await timeOutAndDelete(slow, other, name);
      await proxy.deliver();
      expect(await rowOf(other, name)).toBeUndefined();
    });

    it("succeeds after the database's clock has jumped ahead", async () => {
      const node = open();
      await insert(node, 'before');
      const timeOf = vi.spyOn(DatabaseClock.prototype, 'timeOf').mockReturnValueOnce(Date.now() - HOUR_MS);
      const observe = vi.spyOn(DatabaseClock.prototype, 'observe');
      expect(await insert(node, 'after')).toMatchObject({ isDone: true });
      expect(timeOf).toHaveBeenCalledTimes(2);
      expect(observe.mock.invocationCallOrder[0]).toBeLessThan(timeOf.mock.invocationCallOrder[1]!);
    });

    it.runIf(kind === 'postgres')('repeats a batch that was refused too early as one batch', async () => {
      const node = open();
      await insert(node, 'batch-1');
      const timeOf = vi.spyOn(DatabaseClock.prototype, 'timeOf').mockReturnValueOnce(Date.now() - HOUR_MS);
      const names = ['batch-0', 'batch-1', 'batch-2', 'batch-3'];
      const results = await node.claim(
        names.map((name) => firstClaim(name)),
        TIMEOUT_MS,
      );
      expect(results).toMatchObject(names.map((name) => ({ isDone: true, worker: { name } })));
      expect(timeOf).toHaveBeenCalledTimes(2);
    });

    it('ignores fake timers', async () => {
      vi.useFakeTimers({ toFake: ['performance'] });
      onTestFinished(() => void vi.useRealTimers());
      const node = open();
      const timeOf = vi.spyOn(DatabaseClock.prototype, 'timeOf').mockImplementationOnce(() => {
        vi.advanceTimersByTime(HOUR_MS);
        return 0;
      });
      expect(await insert(node, 'faked')).toMatchObject({ isDone: true });
      expect(timeOf).toHaveBeenCalledTimes(2);
    });

    it.runIf(kind === 'mongodb')("doesn't check the server again after it has expired", async () => {
      const node = open();
      vi.spyOn(DatabaseClock.prototype, 'timeOf').mockThrowOnce(new StatementTimeoutError('expired'));
      await expect(insert(node, 'expired')).rejects.toThrow('could not claim');
      const detectServer = vi.spyOn(MongoCommands.prototype, 'detectServer');
      expect(await insert(node, 'expired')).toMatchObject({ isDone: true });
      expect(detectServer).not.toHaveBeenCalled();
    });

    it.runIf(kind === 'mongodb')("doesn't expire for the roster and deletion marks", async () => {
      vi.spyOn(DatabaseClock.prototype, 'timeOf').mockReturnValue(0);
      const node = nodeStore(STORES.mongodb(server), `${ROSTER_CLUSTER_PREFIX}shop`);
      expect(await insert(node, 'roster')).toMatchObject({ isDone: true });
    });

    it.runIf(kind === 'redis')('succeeds without permission for TIME', async () => {
      const admin = new Redis(server.port, server.host);
      onTestFinished(() => admin.disconnect());
      await admin.acl('SETUSER', 'no-time', 'on', '>secret', '~*', '+@all', '-time');
      expect(await insert(nodeStore(STORES.redis(server, 'no-time')), 'untimed')).toMatchObject({
        isDone: true,
      });
    });

    it.runIf(kind === 'redis')("doesn't fill the ACL log without permission for TIME", async () => {
      const admin = new Redis(server.port, server.host);
      onTestFinished(() => admin.disconnect());
      await admin.acl('SETUSER', 'audited', 'on', '>secret', '~*', '+@all', '-time');
      await admin.acl('LOG', 'RESET');
      const node = nodeStore(STORES.redis(server, 'audited'));
      for (const name of ['audited-1', 'audited-2']) await insert(node, name);
      const counts = ((await admin.acl('LOG')) as unknown[][]).map(([, count]) => count);
      // Before Redis 7, a script has to try a command to learn that it's forbidden.
      const canCheck = await admin.eval('return redis.acl_check_cmd ~= nil', 0);
      expect(counts).toEqual(canCheck ? [] : [1]);
    });

    it.runIf(kind === 'redis')('tries TIME only once if the server has disabled it', async () => {
      const restricted = await DatabaseServer.redis(undefined, ['--rename-command', 'TIME', '']);
      onTestFinished(() => restricted.end());
      const node = open(restricted);
      const timeOf = vi.spyOn(DatabaseClock.prototype, 'timeOf');
      for (const name of ['first', 'second'])
        expect(await insert(node, name)).toMatchObject({ isDone: true });
      expect(timeOf).toHaveBeenCalledOnce();
    });
  });

describe.skipIf(whyNoServer('mysql') !== undefined)('an insert into mysql', () => {
  let server: DatabaseServer;
  function open(address: Address = server) {
    const pool = newPool(urlOf(address), { connectionLimit: 1 });
    onTestFinished(() => pool.end().catch(() => undefined));
    return { pool, node: nodeStore(mysqlStore(pool)) };
  }
  beforeAll(async () => void (server = await DatabaseServer.mysql('mysql')));
  afterAll(() => server?.end());

  it("doesn't restore a deleted name after waiting for a connection", async () => {
    const { pool, node } = open();
    const connection = await pool.getConnection();
    await timeOutAndDelete(node, open().node, 'queued');
    connection.release();
    // This waits for the same connection.
    expect(await rowOf(node, 'queued')).toBeUndefined();
  });

  it('keeps other nodes from creating the name while its commit is delayed', async () => {
    const proxy = await delayingProxy(server, '*/ commit');
    onTestFinished(() => proxy.close());
    const inserted = insert(open(proxy).node, 'locked');
    const { pool, node } = open();
    const uncommitted = 'select 1 from information_schema.innodb_trx where trx_rows_modified > 0';
    await expect.poll(async () => (await pool.query(uncommitted))[0], { interval: 200 }).toHaveLength(1);
    expect(await insert(node, 'locked')).toMatchObject({ failure: 'locked' });
    proxy.close();
    await expect(inserted).rejects.toThrow('could not claim');
  });
});
