// Tests what the CLI and the JSON routes say while calls fail, with a real PostgreSQL server.
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { Pool } from 'pg';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import type { ActivityView } from '../../../lib/dashboard/activity-view.interface.js';
import { SwarmRegistry } from '../../../lib/index.js';
import { postgresStore } from '../../../lib/stores/postgres/postgres-store.js';
import { DatabaseServer, whyNoServer } from '../stores/support/database-server.js';
import { Cart, gates, Order, type Shop, startShop } from './support/shop.app.js';

const COMMAND = fileURLToPath(new URL('../../../dist/dashboard/cli/main.js', import.meta.url));
const WITHIN = { timeout: 60_000, interval: 200 };
const NAMES = Array.from({ length: 15 }, (_, index) => `order-${index}`);

describe.skipIf(whyNoServer('postgres') !== undefined)('the dashboard while calls fail', () => {
  let server: DatabaseServer;
  let pool: Pool;
  let shop: Shop;
  let registry: SwarmRegistry;
  let clusters = 0;

  const run = (...args: string[]) =>
    new Promise<{ code: number; text: string }>((resolve) => {
      execFile(process.execPath, [COMMAND, ...args, '--url', shop.url], (error, stdout, stderr) =>
        resolve({ code: Number(error?.code ?? 0), text: stdout + stderr }),
      );
    });

  beforeAll(async () => {
    server = await DatabaseServer.postgres();
    pool = new Pool({ host: server.host, port: server.port, user: 'postgres' });
    // Idle connections break when a test kills the server.
    pool.on('error', () => undefined);
  });
  beforeEach(async () => {
    shop = await startShop({ cluster: `shop-${++clusters}`, store: postgresStore(pool) });
    registry = shop.app.get(SwarmRegistry);
    await Promise.all(NAMES.map((name) => registry.register(name, Order)));
  });
  afterEach(() => shop.app.close());
  afterAll(async () => {
    await pool?.end();
    await server?.end();
  });

  it.each([
    ['throws a 404', 'invoice', 0, 'The cluster is healthy'],
    ['throws', 'pay', 1, 'Critical: 100 % of calls to Order failed'],
    ['hangs', 'wait', 1, 'Critical: 100 % of calls to Order failed'],
  ] as const)('sets the exit code of status if a handler %s', async (_, pattern, code, text) => {
    let release = (): void => undefined;
    gates.set('test', new Promise<void>((resolve) => (release = resolve)));
    const options = pattern === 'wait' ? { timeoutMs: 100 } : {};
    const calls = NAMES.map((name) => registry.call(name, pattern, 'test', options));
    await Promise.all(calls.map((call) => expect(call).rejects.toThrow()));
    release();
    await vi.waitFor(async () => {
      expect((await shop.ask<ActivityView>('activity?type=Order')).handlers).toMatchObject([
        { pattern, calls: 15 },
      ]);
    }, WITHIN);
    expect(await run('status')).toEqual({ code, text: expect.stringContaining(text) });
  });

  it('reports an outage of the store, and does not deny that a sleeping worker exists', async () => {
    await registry.ref('cart-7', Cart).call('add', 'jam');
    const isAsleep = async () =>
      expect(await shop.ask('name?name=cart-7')).toMatchObject({ status: 'asleep' });
    await vi.waitFor(isAsleep, WITHIN);

    await server.kill();
    await vi.waitFor(async () => {
      expect(await shop.ask('overview')).toMatchObject({
        findings: [{ title: 'The store is unavailable' }],
        sleeping: null,
      });
    }, WITHIN);
    expect(await Promise.all([run('status'), run('where', 'cart-7'), run('where', 'order-1')])).toEqual([
      {
        code: 1,
        text: expect.stringMatching(/^Critical: The store is unavailable\n.*PostgreSQL is unavailable/),
      },
      {
        code: 4,
        text: expect.stringContaining('cannot tell whether it is asleep: PostgreSQL is unavailable'),
      },
      { code: 0, text: expect.stringContaining('@') },
    ]);

    await server.start();
    await vi.waitFor(isAsleep, WITHIN);
    await vi.waitFor(async () => expect(await shop.ask('overview')).toMatchObject({ findings: [] }), WITHIN);
  });
});
