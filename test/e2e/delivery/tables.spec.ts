// Type-checks the pages about workers and tables against the real packages, and runs them on PostgreSQL.
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Type } from '@nestjs/common';
import { SwarmModule, SwarmRegistry } from 'nestjs-swarm';
import { postgresStore } from 'nestjs-swarm/postgres';
import { Pool } from 'pg';
import { DataSource } from 'typeorm';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { compileFiles } from '../../package/support/compiled-page.js';
import { codeFiles, PRISMA_SERVICE, TABLE_PAGES, textOf } from '../../package/support/pages.js';
import { bootServer } from '../../support/boot-app.js';
import { eventually } from '../../support/eventually.js';
import { DatabaseServer, whyNoServer } from '../stores/support/database-server.js';
import { hasClients, requireClient } from '../support/clients.js';
import { PATIENT } from '../support/patience.js';

describe.skipIf(whyNoServer('postgres') !== undefined || !hasClients)('the pages about tables', () => {
  const page: Record<string, Type> = {};
  let folder: string;
  let server: DatabaseServer;
  let pool: Pool;
  let db: DataSource;
  let prisma: { $disconnect(): Promise<void> };
  const rows = async (text: string) => (await pool.query({ text, rowMode: 'array' })).rows;

  beforeAll(async () => {
    const files = codeFiles(TABLE_PAGES).set('src/projections/prisma.service.ts', PRISMA_SERVICE);
    files.delete('src/other-packages.d.ts');
    folder = await compileFiles('tables', files, 'typescript-7');
    for (const file of files.keys())
      Object.assign(page, await import(pathToFileURL(join(folder, file.replace(/ts$/, 'js'))).href));
    server = await DatabaseServer.postgres();
    const connectionString = `postgres://postgres@${server.host}:${server.port}/postgres`;
    pool = new Pool({ connectionString }).on('error', () => undefined);
    db = await new DataSource({
      type: 'postgres',
      url: connectionString,
      entities: [page['OrderRow']!],
    }).initialize();
    prisma = new page['PrismaService']!({
      adapter: new (requireClient('@prisma/adapter-pg').PrismaPg)({ connectionString }),
    });
    for (const [, sql] of TABLE_PAGES.map(textOf)
      .join('')
      .matchAll(/^```sql\n(.*?)^```$/gms))
      await pool.query(sql!);
  });
  afterAll(async () => {
    await Promise.all([prisma?.$disconnect(), db?.destroy(), pool?.end()]);
    await server?.end();
    if (folder) await rm(folder, { recursive: true });
  });

  async function start(table = 'OrderTable') {
    const app = await bootServer({
      imports: [SwarmModule.forRoot({ ...PATIENT, discovery: [], store: postgresStore(pool) })],
      controllers: [page['SeatsController']!],
      providers: [
        ...['Seats', 'Order', 'OrdersService', 'Cart', 'Account', 'Deposits'].map((name) => page[name]!),
        { provide: page['OrderTable']!, useClass: page[table]! },
        { provide: Pool, useValue: pool },
        { provide: DataSource, useValue: db },
        { provide: page['PrismaService']!, useValue: prisma },
      ],
    });
    return { app, swarm: app.get(SwarmRegistry), get: (name: string) => app.get(page[name]!) };
  }

  it.each(['OrderTable', 'TypeOrmOrderTable', 'PrismaOrderTable'])(
    'writes, rebuilds, and erases a row with %s',
    async (table) => {
      const { swarm, get } = await start(table);
      const orders = () => rows('select name, status from orders');
      await get('OrdersService').pay(1);
      expect(await orders()).toEqual([['order:1', 'paid']]);
      await pool.query('truncate orders');
      await get('OrdersService').backfill(true);
      expect(await orders()).toEqual([['order:1', 'paid']]);
      const version = Number(await rows('select version from orders'));
      await swarm.unregister('order:1');
      await get('OrderTable').apply({ name: 'order:1', version, value: { status: 'late' } });
      expect(await orders()).toEqual([['order:1', null]]);
    },
  );

  it("repairs a restored table, past a failing row and including a deleted worker's", async () => {
    const { swarm, get } = await start();
    for (const id of [1, 2]) await get('OrdersService').pay(id);
    await pool.query(`truncate orders; insert into orders values ('order:3', 1, 'paid')`);
    vi.spyOn(swarm, 'projected').mockRejectedValueOnce('failing');
    expect([...(await get('OrdersService').backfill(true))]).toEqual([['order:1', 'failing']]);
    await Reflect.apply(page['clearDeleted']!, undefined, [pool, swarm]);
    expect(await rows('select name from orders where status is not null')).toEqual([['order:2']]);
  });

  it('keeps a row for each entry', async () => {
    const { swarm } = await start();
    const cart = swarm.ref('cart', 'Cart');
    for (const item of ['tea\0', '\ud800'])
      await expect(cart.call('set', { item, count: 1 })).rejects.toThrow('Invalid');
    for (const [item, count] of [
      ['tea', 1],
      ['cup', 2],
      ['tea', 0],
      ['cup', 3],
    ]) {
      await cart.call('set', { item, count });
      await swarm.projected(cart);
    }
    expect(await rows('select item, count from cart_lines')).toEqual([['cup', 3]]);
    await swarm.unregister(cart);
    await Reflect.apply(page['writeCart']!, undefined, [
      db,
      { name: 'cart', version: 1, value: 1, entries: [['late', 1]], removed: [], removeBelow: 0 },
    ]);
    expect(await rows('select * from cart_lines')).toEqual([]);
  });

  it("sells a seat once, whatever the ID's spelling, and at the current price", async () => {
    const { app } = await start();
    const buy = async (id: string, ...seats: string[]): Promise<unknown> => {
      const response = await fetch(`${await app.getUrl()}/events/${id}/seats`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ seats }),
      });
      return response.ok ? response.json() : response.status;
    };
    await pool.query('create table events as select 1 as id, 100 as cents');
    expect([await buy('1', 'A1'), await buy('01', 'B1', 'A1'), await buy('2', 'A1')]).toEqual([
      { total: 100 },
      409,
      404,
    ]);
    await pool.query('update events set cents = 150');
    expect(await buy('1', 'a1')).toBe(400);
    expect(await buy('1', 'B1')).toEqual({ total: 150 });
  });

  it('deposits a committed row once, and transfers the money', async () => {
    const { swarm, get } = await start();
    const isSent = () =>
      eventually(async () => expect(await rows('select * from deposits_to_send')).toEqual([]));
    const tx = await pool.connect();
    for (const end of ['rollback', 'commit']) {
      await tx.query('begin');
      await get('Deposits').add(tx, 1, 100);
      await tx.query(`create table undeleted as table deposits_to_send; ${end}`);
    }
    tx.release();
    await isSent();
    await pool.query('insert into deposits_to_send table undeleted');
    await isSent();
    await swarm.call('account:1', 'transfer', { to: 2, cents: 30 });
    await expect(swarm.call('account:1', 'transfer', { to: 2, cents: 71 })).rejects.toThrow('Insufficient');
    await expect(swarm.call('account:1', 'transfer', { cents: 1 })).rejects.toThrow('Invalid account');
    await expect(swarm.call('account:1', 'deposit', '5')).rejects.toThrow('Invalid amount');
    const balances = () => Promise.all([1, 2].map((id) => swarm.call(`account:${id}`, 'deposit', 0)));
    await eventually(async () => expect(await balances()).toEqual([70, 30]));
  });
});
