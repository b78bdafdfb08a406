// Written against 0.2.0. Never changed: see the README of the folder above.
import { Cluster, Redis } from 'ioredis';
import { StateStore, SwarmModule } from 'nestjs-swarm';
import { type PostgresClient, postgresStore } from 'nestjs-swarm/postgres';
import { type RedisClient, redisStore } from 'nestjs-swarm/redis';
import { type SqliteDatabase, sqliteStore } from 'nestjs-swarm/sqlite';
import { memoryStore } from 'nestjs-swarm/testing';
import { Client, Pool } from 'pg';
import { createClient } from 'redis';
import type { DataSource } from 'typeorm';

export function postgresStores(
  source: DataSource,
  raw: (text: string, ...values: unknown[]) => Promise<object[]>,
): StateStore[] {
  const withRows: PostgresClient = { query: async (text, values) => ({ rows: await raw(text, ...values) }) };
  return [
    postgresStore(new Pool()),
    postgresStore(new Client(), {}),
    postgresStore(source, { table: 'app.workers' }),
    postgresStore({ query: (text, values) => raw(text, ...values) }),
    postgresStore(withRows, { table: undefined }),
  ];
}

export async function rowsOf(client: PostgresClient): Promise<unknown[]> {
  const result = await client.query('select 1', []);
  return Array.isArray(result) ? result : result.rows;
}

export function redisStores(send: (command: string[]) => Promise<unknown>): StateStore[] {
  return [
    redisStore(new Redis()),
    redisStore(new Cluster([]), { prefix: 'app:' }),
    redisStore(createClient(), { prefix: undefined }),
    redisStore({ call: (command, ...args) => send([command, ...args]) }),
    redisStore({ sendCommand: (command) => send(command) }),
  ];
}

export async function checkedRedisStore(client: RedisClient): Promise<StateStore> {
  await ('call' in client ? client.call('PING') : client.sendCommand(['PING']));
  return redisStore(client);
}

export function loggedSqliteStore(database: SqliteDatabase, log: (sql: string) => void): StateStore[] {
  const logged: SqliteDatabase = {
    exec: (sql) => database.exec(sql),
    prepare(sql) {
      log(sql);
      const statement = database.prepare(sql);
      return { all: (...values) => statement.all(...values), run: (...values) => statement.run(...values) };
    },
  };
  return [sqliteStore(database), sqliteStore(logged, { table: 'workers' })];
}

export const provider = { provide: StateStore, useValue: memoryStore() };

export const modules = [
  SwarmModule.forRoot({ store: memoryStore() }),
  SwarmModule.forRoot({ store: undefined }),
  SwarmModule.forRootAsync({ inject: [StateStore], useFactory: (store: StateStore) => ({ store }) }),
];
