// Runs the manual's code blocks that no spec of their own page covers, and the inline examples for databases.
// package.spec.ts checks the blocks' types.
import { type EventEmitter, once } from 'node:events';
import { mkdir, rm, symlink } from 'node:fs/promises';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Controller, type DynamicModule, Get, Logger, type Type, UseFilters } from '@nestjs/common';
import {
  MailboxFullError,
  type StateStore,
  SwarmCluster,
  SwarmGroups,
  SwarmJobs,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
} from 'nestjs-swarm';
import { mongoStore } from 'nestjs-swarm/mongodb';
import { mysqlStore } from 'nestjs-swarm/mysql';
import { postgresStore } from 'nestjs-swarm/postgres';
import { redisStore } from 'nestjs-swarm/redis';
import { Client, Pool } from 'pg';
import postgres from 'postgres';
import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { DatabaseServer, whyNoServer } from '../e2e/stores/support/database-server.js';
import { hasClients, requireClient } from '../e2e/support/clients.js';
import { startDatabase, startServer } from '../e2e/support/databases.js';
import { PATIENCE_MS } from '../e2e/support/patience.js';
import { codeBelow, READINGS_SERVICE } from './support/pages.js';
import { root } from './support/run.js';
import { setEnv, startApp, startCluster, startWorker } from './support/start.js';
import { transpilePages } from './support/transpiled-pages.js';

const PAGES = [
  'operate/capacity',
  'operate/dashboard',
  ...['mongodb', 'mysql', 'redis', 'sqlite'].map((name) => `databases/${name}`),
  'operate/deploy',
  'operate/monitoring',
  'reference/comparison',
  'reference/guarantees',
  'reference/without-a-store',
  ...['device', 'history', 'queue'].map((name) => `recipes/${name}`),
  'guides/calls',
  'guides/groups',
  'guides/lifecycle',
  'guides/migrations',
  'guides/reminders',
  'guides/jobs',
  'guides/state',
  'guides/stores',
  'guides/users',
  'guides/workers',
];

let folder: string;

beforeAll(async () => {
  const pages = ['README.md', ...PAGES.map((page) => `docs/${page}.md`)];
  ({ folder } = await transpilePages(pages, { 'src/readings.service.ts': READINGS_SERVICE }));
  await mkdir(join(folder, 'node_modules'));
  const link = (name: string, target: string) =>
    symlink(root + target, join(folder, 'node_modules', name), 'junction');
  // better-sqlite3 needs Node.js 22, and libsql has the same API.
  const isOldNode = Number.parseInt(process.versions.node, 10) < 22;
  await link(
    'better-sqlite3',
    isOldNode ? 'node_modules/libsql' : 'build/clients/node_modules/better-sqlite3',
  );
});
afterAll(() => rm(folder, { recursive: true, force: true }));

/** Returns an export from the code block of `src/<file>.ts`. */
async function documented<T = Type<object>>(file: string, name: string): Promise<T> {
  const exported = (await import(pathToFileURL(join(folder, `src/${file}.js`)).href)) as Record<string, T>;
  return exported[name]!;
}

async function addToCart(swarmModule: Type | DynamicModule): Promise<unknown> {
  const { app, close } = await startApp({
    imports: [swarmModule],
    providers: [await documented('carts/cart.worker', 'Cart')],
  });
  const count = await app.get(SwarmRegistry).ref('cart-1', 'Cart').call('add', 'tea');
  await close();
  return count;
}

const addWith = (store: StateStore) => addToCart(SwarmModule.forRoot({ cluster: 'shop', store }));

it("tips once with the README's service, although both nodes send the request", async () => {
  const Service = await documented<Type<{ tip(...args: string[]): Promise<number> }>>(
    'wallets',
    'TipsService',
  );
  const cluster = await startCluster([await documented('wallets', 'Wallet'), Service]);
  for (const node of [0, 1]) expect(await cluster.app(node).get(Service).tip('ann', 'bob', 'key')).toBe(90);
  await cluster.advance(0);
  expect(await cluster.app(0).get(SwarmRegistry).call('wallet:bob', 'receive', 0)).toBe(110);
});

it("raises the README's lights, and runs the hook of one that moves", async () => {
  const log = vi.spyOn(console, 'log').mockReturnValue();
  onTestFinished(() => log.mockRestore());
  const lightHall = await documented<(...services: object[]) => Promise<number[]>>('lights', 'lightHall');
  const cluster = await startCluster([await documented('lights', 'Light')]);
  const swarm = cluster.app(0).get(SwarmRegistry);
  expect(await lightHall(swarm, cluster.app(0).get(SwarmGroups))).toEqual([15, 15]);
  await cluster.stop(swarm.whereis('light:1')?.node === cluster.app(0).get(SwarmCluster).self.id ? 0 : 1);
  expect(log).toHaveBeenCalledWith('Moving at level 15');
});

describe('timers', () => {
  it('polls a meter every second', async () => {
    const cluster = await startCluster([await documented('meters/meter.worker', 'Meter')]);
    const meter = await cluster.app(0).get(SwarmRegistry).register('meter', 'Meter');
    await cluster.advance(60_000);
    expect(await meter.call('count')).toBeGreaterThanOrEqual(60);
  });

  it("adds a listener's trades, and removes the listener", async () => {
    const trades = await documented<EventEmitter>('meters/ticker.worker', 'trades');
    const cluster = await startCluster([await documented('meters/ticker.worker', 'Ticker')]);
    const swarm = cluster.app(0).get(SwarmRegistry);
    const ticker = await swarm.register('ACME', 'Ticker');
    trades.emit('ACME', 5);
    await expect.poll(() => ticker.call('add', 0)).toBe(5);
    await swarm.unregister('ACME');
    expect(trades.listenerCount('ACME')).toBe(0);
  });

  it("keeps the delay of swarm's greeter through a move", async () => {
    const log = vi.spyOn(Logger, 'log').mockReturnValue();
    onTestFinished(() => log.mockRestore());
    const greetings = () =>
      log.mock.calls.flatMap(([text]) => (String(text).includes('says hi') ? text : []));
    const cluster = await startCluster([await documented('greeter.worker', 'Greeter')]);
    const { node } = await cluster.app(0).get(SwarmRegistry).register('greeter:1', 'Greeter');
    await cluster.advance(10_000);
    await cluster.stop(node === cluster.app(0).get(SwarmCluster).self.id ? 0 : 1);
    const { length } = greetings();
    await cluster.advance(10_000);
    expect([length > 1, greetings().length > length + 1, new Set(greetings()).size]).toEqual([true, true, 1]);
  });
});

describe('workers', () => {
  it('books a seat once, and hides its margin', async () => {
    const Seats = await documented<Type<{ book(id: string, request: object): Promise<unknown> }>>(
      'seats/seats',
      'SeatsController',
    );
    const { worker } = await startWorker(await documented('seats/seats', 'Seat'));
    const book = () => new Seats(worker.registry).book('a', { user: { id: 7 } });
    expect(await book()).toEqual({ holder: '7' });
    await expect(book()).rejects.toMatchObject({ status: 409 });
  });

  it("adds up a device's readings until its group is reset", async () => {
    const cluster = await startCluster([
      await documented('device.worker', 'DeviceWorker'),
      await documented('readings.service', 'ReadingsService'),
    ]);
    const lamp = cluster.app(0).get(SwarmRegistry).ref('device:lamp', 'DeviceWorker', { model: 'L1' });
    const Devices = await documented<Type<{ record(id: string, value: number): Promise<number> }>>(
      'devices.service',
      'DevicesService',
    );
    expect(await new Devices(cluster.app(1).get(SwarmRegistry)).record('fan', 4)).toBe(4);
    await lamp.call('record', 2);
    expect(await lamp.call('record', 3)).toBe(5);
    await cluster.app(0).get(SwarmGroups).multiCall('model:L1', 'record', 1);
    cluster.app(0).get(SwarmGroups).publish('model:L1', 'reset');
    expect(await lamp.call('record', 1)).toBe(1);
  });

  it('switches off the lamps of one floor', async () => {
    const cluster = await startCluster([await documented('lamp.worker', 'Lamp')]);
    const Floors = await documented<Type<Record<'switchOff' | 'usage', (floor: number) => unknown>>>(
      'floors.service',
      'FloorsService',
    );
    const floors = new Floors(cluster.app(0).get(SwarmGroups));
    for (const [at, floor] of [1, 2, 2].entries())
      await cluster.app(0).get(SwarmRegistry).ref(`lamp-${at}`, 'Lamp', { floor }).call('dim', 1);
    floors.switchOff(1);
    expect(await floors.usage(1)).toEqual({ watts: 0, unreachable: [] });
    expect(await floors.usage(2)).toEqual({ watts: 18, unreachable: [] });
  });

  it('adds a registered lamp to the group of its floor', async () => {
    const Lamp = await documented<Type>('lamp.worker', 'Lamp');
    const app = (await startCluster([Lamp])).app(0);
    await app.get(SwarmRegistry).register('lamp:1', Lamp, { floor: 3 });
    expect(await app.get(SwarmGroups).multiCall('floor:3', 'watts')).toEqual([0]);
  });

  it("restores a cart's packed sum", async () => {
    const { worker, call } = await startWorker(await documented('cart.worker', 'Cart'));
    await call('add', { item: 'tea', cents: 450 });
    await worker.restart();
    await call('add', { item: 'milk', cents: 100 });
    expect(worker.instance).toMatchObject({ items: ['tea', 'milk'], sum: { cents: 550 } });
  });

  it("renews a plan's credits", async () => {
    const { worker, call } = await startWorker(await documented('plans/plan.worker', 'Plan'));
    await call('spend');
    await worker.advance(32 * 86_400_000);
    expect(await call('spend')).toBe(99);
  });

  it("keeps a spend that overtakes the plan's renewal", async () => {
    const state = { credits: 5, month: '2000-01' };
    const { call } = await startWorker(await documented('plans/plan.worker', 'Plan'), { state });
    await call('spend');
    await call('renew');
    expect(await call('spend')).toBe(98);
  });

  it("rejects a payment that overtakes the order's expiry", async () => {
    const state = { deadline: 1 };
    const { call } = await startWorker(await documented('orders/order.worker', 'Order'), { state });
    await expect(call('pay')).rejects.toThrow('The order has expired');
  });

  it("rolls a board's migration back", async () => {
    const Board = await documented('boards/first-release/board.worker', 'Board');
    const { worker } = await startWorker(Board, { version: 1, state: { scores: new Map([['ann', 3]]) } });
    expect(worker.instance).toMatchObject({ scores: { ann: 3 } });
  });

  it('deletes a draft', async () => {
    const Drafts = await documented<Type<{ delete(id: number): Promise<void> }>>(
      'drafts/drafts.service',
      'DraftsService',
    );
    const { worker } = await startWorker(await documented('cart.worker', 'Cart'), { name: 'draft:7' });
    await new Drafts(worker.registry).delete(7);
    expect(await worker.registry.locate('draft:7')).toBeUndefined();
  });

  it("passes a sensor's samples along in a move", async () => {
    const cluster = await startCluster([await documented('sensors/sensor.worker', 'Sensor')]);
    const swarm = cluster.app(0).get(SwarmRegistry);
    const { node } = await swarm.register('sensor', 'Sensor');
    const host = node === cluster.app(0).get(SwarmCluster).self.id ? 0 : 1;
    await swarm.call('sensor', 'sample', 2);
    await cluster.app(host).get(SwarmCluster).drain();
    expect(
      await cluster
        .app(1 - host)
        .get(SwarmRegistry)
        .call('sensor', 'sample', 4),
    ).toBe(3);
  });

  it('wakes a sleeping cart with its items', async () => {
    const { worker, call } = await startWorker(await documented('carts/cart.worker', 'Cart'));
    await call('add', 'tea');
    await worker.advance(11 * 60_000);
    expect(worker.instance).toBeUndefined();
    expect(await call('add', 'milk')).toBe(2);
  });

  it("keeps a room's lines through a crash", async () => {
    const { worker, call } = await startWorker(await documented('room.worker', 'Room'));
    const lines = ['hello', 'again'].map((text) => ({ from: 'ann', text }));
    for (const line of lines) await call('post', line);
    await worker.restart();
    expect(await call('latest')).toEqual(lines);
  });

  it('merges the visitors of two activations', async () => {
    const Visits = await documented('visits.worker', 'Visits');
    const { worker } = await startWorker(Visits, { state: { visitors: new Set(['ann', 'ben']) } });
    (worker.instance as { merge(other: object): void }).merge({ visitors: new Set(['ben', 'cy']) });
    expect(worker.instance).toHaveProperty('visitors', new Set(['ann', 'ben', 'cy']));
  });

  it('reconnects to a device after a dropped connection and after a move', async () => {
    const sockets: Socket[] = [];
    const received: string[] = [];
    const device = createServer((socket) => {
      const index = sockets.push(socket) - 1;
      socket.on('data', (data) => received.push(`${index}: ${String(data)}`));
    }).listen(0, '127.0.0.1');
    onTestFinished(() => void device.close());
    await once(device, 'listening');
    const cluster = await startCluster([await documented('device-link.worker', 'DeviceLink')]);
    const address = { host: '127.0.0.1', port: (device.address() as AddressInfo).port };
    const linkAt = (node: number) =>
      cluster.app(node).get(SwarmRegistry).ref('device', 'DeviceLink', address);

    await linkAt(0).call('send', 'first');
    await expect.poll(() => received).toEqual(['0: first']);
    sockets[0]!.end('unread');
    await expect.poll(() => sockets).toHaveLength(2);
    const host = linkAt(0).node === cluster.app(0).get(SwarmCluster).self.id ? 0 : 1;
    await cluster.stop(host);
    await linkAt(1 - host).call('send', 'moved');
    await expect.poll(() => received).toEqual(['0: first', '2: moved']);
    await expect.poll(() => sockets[1]!.closed).toBe(true);
    device.close();
    const offline = cluster
      .app(1 - host)
      .get(SwarmRegistry)
      .ref('offline', 'DeviceLink', address);
    await expect(offline.call('send', 'lost')).rejects.toThrow(/ECONNREFUSED|not connected/);
  });
});

describe('jobs', () => {
  it('sends each customer one report per run', async () => {
    const sent: string[] = [];
    const mailer = { customers: async () => ['ann', 'ben'], sendOnce: async (key: string) => sent.push(key) };
    const cluster = await startCluster([
      await documented('reports.service', 'ReportsService'),
      { provide: await documented('reports.service', 'Mailer'), useValue: mailer },
    ]);
    await expect.poll(async () => (await cluster.app(0).get(SwarmJobs).list())[0]?.nextAt).toBeDefined();
    const [{ nextAt } = {}] = await cluster.app(0).get(SwarmJobs).list();
    await cluster.advance(nextAt!.getTime() - Date.now() + 60_000, { timeoutMs: PATIENCE_MS });
    expect(sent).toEqual(['ann', 'ben'].map((customer) => `report:${nextAt!.toISOString()}:${customer}`));
  });

  it('opens the price stream again after it has ended', async () => {
    const recorded: number[] = [];
    let streams = 0;
    const exchange = {
      async *prices(signal: AbortSignal) {
        yield ++streams;
        if (streams > 1 && !signal.aborted) await once(signal, 'abort');
      },
      record: async (price: number) => recorded.push(price),
    };
    const { app } = await startApp({
      imports: [SwarmModule.forRoot()],
      providers: [
        await documented('price-feed.service', 'PriceFeedService'),
        { provide: await documented('price-feed.service', 'Exchange'), useValue: exchange },
      ],
    });
    await expect.poll(() => recorded).toEqual([1, 2]);
    expect(await app.get(SwarmJobs).list()).toMatchObject([{ name: 'price-feed', running: true }]);
  });
});

describe('routes', () => {
  it('serves metrics, and is ready until the node drains', async () => {
    const { app, get } = await startApp({
      imports: [SwarmModule.forRoot()],
      controllers: [
        await documented('health.controller', 'HealthController'),
        await documented('metrics.controller', 'MetricsController'),
      ],
    });
    expect(await (await get('metrics')).text()).toContain('nestjs_swarm_info');
    expect((await get('health/ready')).status).toBe(200);
    await app.get(SwarmCluster).drain();
    expect((await get('health/ready')).status).toBe(503);
  });

  it('passes the delay of a refused call on in Retry-After', async () => {
    @Controller()
    @UseFilters(await documented('retry-after.filter', 'RetryAfterFilter'))
    class Busy {
      @Get()
      read(): never {
        throw new MailboxFullError('cart', 1, undefined, 2_500);
      }
    }
    const { status, headers } = await (await startApp({ controllers: [Busy] })).get('');
    expect([status, headers.get('retry-after')]).toEqual([429, '3']);
  });

  it('opens the dashboard only with the password', async () => {
    setEnv('OPS_PASSWORD', 'sesame');
    const { get } = await startApp({
      imports: [SwarmModule.forRoot(), await documented('ops/ops.module', 'OpsModule')],
    });
    const statuses = ['', 'Bearer wrong', 'Bearer sesame', `Basic ${btoa('ops:sesame')}`].map(
      async (authorization) => (await get('ops', { authorization })).status,
    );
    expect(await Promise.all(statuses)).toEqual([401, 401, 200, 200]);
  });
});

describe.skipIf(whyNoServer('postgres') !== undefined)('PostgreSQL', () => {
  async function connect() {
    const { host, port } = await startServer('postgres');
    const url = `postgres://postgres@${host}:${port}/postgres`;
    setEnv('DATABASE_URL', url);
    const client = new Client(url);
    await client.connect();
    onTestFinished(() => client.end());
    return async (sql: string, values?: unknown[]) => client.query(sql, values);
  }

  const statementsBelow = (page: string, heading: string): string[] =>
    codeBelow(page, heading).flatMap(({ code }) => code.split(';\n').slice(0, -1));

  it('keeps each line of a history once, although its inserts are repeated', async () => {
    const query = await connect();
    const [schema] = codeBelow('docs/recipes/history.md', '# A history that outgrows memory');
    await query(schema!.code);
    const [Account, History] = await Promise.all(
      ['Account', 'History'].map((name) => documented('history/account.worker', name)),
    );
    const providers = [History!, { provide: Pool, useValue: { query } }];
    const { worker, call } = await startWorker(Account!, { providers, interruptOnce: true });
    for (let line = 0; line < 120; line++) await call('book', 1);
    await worker.advance(60_000);
    expect(await call('recent')).toHaveLength(100);
    expect((await query('select count(*)::int from account_lines')).rows).toEqual([{ count: 120 }]);
  });

  it('answers the queries of docs/reference/tables.md', async () => {
    @SwarmWorker()
    class Cart {
      @SwarmState() total = 0;

      onWorkerStart() {
        this.total = 450;
      }
    }
    @SwarmWorker()
    class Order {
      @SwarmState() status = 'open';
      @SwarmState() createdAt?: Date;

      onWorkerStart() {
        this.createdAt = new Date();
      }
    }
    const query = await connect();
    const { app } = await startApp({
      imports: [await documented('stored-swarm.module', 'StoredSwarmModule')],
      providers: [Cart, Order, await documented('room.worker', 'Room')],
    });
    const swarm = app.get(SwarmRegistry);
    await swarm.register('cart-1', Cart);
    await swarm.register('order-1', Order);
    await swarm.ref('room-1', 'Room').call('post', { from: 'ann', text: 'hello' });

    const results: unknown[] = [];
    for (const heading of ['## Columns', '## Collections', '## Indexing a query'])
      for (const sql of statementsBelow('docs/reference/tables.md', heading))
        results.push((await query(sql)).rows);
    expect(results).toEqual([
      [{ name: 'cart-1', total: '450' }],
      [{ version: '0', count: '1' }],
      [{ text: 'hello' }],
      [],
      [{ name: 'order-1' }],
    ]);
  });

  it.skipIf(!hasClients)('stores a cart through each query function', async () => {
    const query = await connect();
    const url = process.env['DATABASE_URL']!;
    const { PrismaPg } = requireClient('@prisma/adapter-pg');
    const { PrismaClient } = requireClient('./prisma-client');
    const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }) });
    onTestFinished(() => prisma.$disconnect());
    const sql = postgres(url, { onnotice() {} });
    onTestFinished(() => sql.end());
    // Kysely isn't installed, so these two stand in for it.
    const CompiledQuery = { raw: (text: string, values: unknown[]) => ({ text, values }) };
    const db = {
      executeQuery: ({ text, values }: { text: string; values: unknown[] }) => query(text, values),
    };
    const stores = [
      postgresStore({ query: (text, values) => prisma.$queryRawUnsafe(text, ...values) }),
      postgresStore({ query: (text, values) => db.executeQuery(CompiledQuery.raw(text, values)) }),
      postgresStore({ query: (text, values) => sql.unsafe(text, values as string[]) }),
    ];
    for (const [index, store] of stores.entries()) expect(await addWith(store)).toBe(index + 1);
  });

  it('rejects the reads and writes of a lower fencing token', async () => {
    const query = await connect();
    const [create = '', load = '', write = ''] = statementsBelow(
      'docs/reference/guarantees.md',
      '## Guarding a database',
    );
    await query(create);
    await query(load, ['a', 1]);
    await query(write, ['a', 7, 1]);
    expect((await query(load, ['a', 2])).rows).toEqual([{ total: 7 }]);
    expect((await query(write, ['a', 8, 1])).rowCount).toBe(0);
    expect((await query(load, ['a', 1])).rows).toEqual([]);
  });
});

describe.skipIf(whyNoServer('redis') !== undefined)('Redis', () => {
  async function startRedis(): Promise<string> {
    const { host, port } = await startServer('redis');
    return `redis://${host}:${port}`;
  }

  it('stores a cart through ioredis', async () => {
    setEnv('REDIS_URL', await startRedis());
    expect(await addToCart(await documented('redis-swarm.module', 'RedisSwarmModule'))).toBe(1);
  });

  it('stores a cart through node-redis', async () => {
    const client = await createClient({ url: await startRedis() }).connect();
    onTestFinished(() => client.destroy());
    const storeOf = await documented<(client: object) => StateStore>(
      'reconnecting-redis.store',
      'reconnectingRedisStore',
    );
    expect(await addWith(storeOf(client))).toBe(1);
    expect(await addWith(redisStore(client, { prefix: 'app:swarm:' }))).toBe(1);
    expect(await client.exists('app:swarm:{shop}:cart-1')).toBe(1);
  });

  it('stores a cart in a cache only with acceptDataLoss', async () => {
    const client = await createClient({ url: await startRedis() }).connect();
    onTestFinished(() => client.destroy());
    await client.configSet('maxmemory-policy', 'allkeys-lru');
    await expect(addWith(redisStore(client))).rejects.toThrow('maxmemory-policy is allkeys-lru');
    expect(await addWith(redisStore(client, { acceptDataLoss: true }))).toBe(1);
  });
});

it.skipIf(whyNoServer('mariadb') !== undefined)('stores a cart in MariaDB', async () => {
  const uri = await startDatabase('mariadb');
  setEnv('DATABASE_URL', uri);
  expect(await addToCart(await documented('mysql-swarm.module', 'MysqlSwarmModule'))).toBe(1);
  const pool = requireClient('mysql2/promise').createPool({ uri });
  onTestFinished(() => pool.end());
  await pool.query('create database swarm');
  expect(await addWith(mysqlStore(pool, { table: 'swarm.workers' }))).toBe(1);
});

it.skipIf(whyNoServer('mongodb') !== undefined)('stores a cart in MongoDB', async () => {
  const server = await DatabaseServer.mongodb();
  onTestFinished(() => server.end());
  const client = new (requireClient('mongodb').MongoClient)(`mongodb://${server.host}:${server.port}`);
  onTestFinished(() => client.close());
  const db = client.db('shop');
  expect(await addWith(mongoStore(client.db('shop')))).toBe(1);
  expect(await addWith(mongoStore(db, { collection: 'workers' }))).toBe(1);
});

it.skipIf(!hasClients)('stores a cart in SQLite', async () => {
  // The module opens a file in the working directory.
  process.chdir(folder);
  onTestFinished(() => process.chdir(root));
  expect(await addToCart(await documented('sqlite-swarm.module', 'SqliteSwarmModule'))).toBe(1);
});
