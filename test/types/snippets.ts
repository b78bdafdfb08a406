// The manual's inline examples, verbatim, so that the compiler checks them. test/package/docs.spec.ts reports missing ones.
import type { AsyncLocalStorage } from 'node:async_hooks';
import { type INestApplication, ValidationPipe } from '@nestjs/common';
import { MessagePattern, Payload } from '@nestjs/microservices';
import type { HealthCheckService } from '@nestjs/terminus';
import type { Redis } from 'ioredis';
import { dns, DurableTask, kubernetes, OnHandoff, SwarmState, SwarmTask, SwarmWorker } from 'nestjs-swarm';
import { staticPeers, staticQuorumRing } from 'nestjs-swarm';
import type { SwarmCluster, SwarmMap, SwarmMigration, SwarmModuleOptions } from 'nestjs-swarm';
import type { SwarmRegistry, WorkerContext } from 'nestjs-swarm';
import { mongoStore } from 'nestjs-swarm/mongodb';
import { mysqlStore } from 'nestjs-swarm/mysql';
import { postgresStore } from 'nestjs-swarm/postgres';
import { redisStore } from 'nestjs-swarm/redis';
import { createTestWorker } from 'nestjs-swarm/testing';
import type { Sql } from 'postgres';
import { vi } from 'vitest';

declare const app: INestApplication;
declare const config: { get(name: string, fallback?: number): string };
declare const currentUser: AsyncLocalStorage<string>;
declare const migrations: SwarmMigration[];
declare const swarm: SwarmRegistry;

@SwarmWorker({ type: 'Cart' })
@SwarmWorker({ type: 'Counter' })
@SwarmWorker({ type: 'OldName' })
@SwarmWorker({ removedFields: ['coupon'] })
@SwarmWorker({ migrations, version: 0 })
@SwarmWorker({ idleMs: 60_000, expireAfterMs: 30 * 24 * 3_600_000 })
@SwarmWorker({ idempotency: { scope: () => currentUser.getStore() } })
export class Room {
  @SwarmState({ name: 'items' }) private lines: string[] = [];
  @SwarmTask({ version: 2 }) readonly changed = new DurableTask(async () => {});
  @SwarmTask({ name: 'old' }) readonly renamed = new DurableTask(async () => {});

  @MessagePattern(['old', 'new'])
  @MessagePattern(['new', 'old'])
  add(@Payload('field') line: string): void {
    this.lines.push(line);
  }

  @OnHandoff('begin')
  @OnHandoff('end')
  @OnHandoff('stay')
  @OnHandoff('conflict')
  @OnHandoff('sleep')
  @OnHandoff('die')
  tick(): void {}

  confirm(): void {}
}

declare class DeviceWorker {
  onWorkerStart(worker: WorkerContext, args: { model: string }): void;
}
declare class DeviceLink {
  onWorkerStart(worker: WorkerContext, args: { host: string; port: number }): void;
}

export async function calls(host: string, port: number, idempotencyKey: string): Promise<void> {
  swarm.ref('lamp', DeviceWorker, { model: 'L1' });
  swarm.ref('device-7', DeviceLink, { host, port });
  await swarm.ref('room', Room).call('tick', undefined, { idempotencyKey });
  await swarm.ref('room', Room).call('confirm', undefined, { idempotencyKey });
}

export function handlers(worker: WorkerContext, renewalDate: Date, map: SwarmMap<string, object>): void {
  const [key, patch, merge] = ['key', {}, Object.assign];
  worker.remind('charge', { at: renewalDate }, { cents: 900 });
  map.update(key, (value) => {
    merge(value, patch);
  });
}

export const options: SwarmModuleOptions[] = [
  { strategy: staticQuorumRing({ size: 2 }) },
  { jobs: { reports: { expression: config.get('REPORTS_CRON') } } },
  { node: { port: Number(config.get('SWARM_PORT', 7946)) } },
  {
    discovery: [
      dns({ name: 'api' }),
      dns({ name: '_swarm._tcp.api-headless.shop.svc', type: 'SRV' }),
      dns({ name: 'api.shop.local', type: 'SRV' }),
      dns({ name: 'api.service.consul', type: 'SRV' }),
      kubernetes({ service: 'api-headless' }),
      staticPeers(['10.0.0.5:7946', '10.0.0.6:7946']),
      staticPeers({ file: '/etc/swarm/peers' }),
    ],
  },
];

// Prisma, Kysely, mysql2, and mongodb aren't installed here, so their types are stand-ins.
export function sqlStores(
  pool: Parameters<typeof mysqlStore>[0],
  prisma: { $queryRawUnsafe<T = unknown>(text: string, ...values: unknown[]): Promise<T> },
  db: { executeQuery<R>(query: object): Promise<{ rows: R[] }> },
  CompiledQuery: { raw(text: string, values: unknown[]): object },
  sql: Sql,
): void {
  mysqlStore(pool, { table: 'swarm.workers' });
  postgresStore({ query: (text, values) => prisma.$queryRawUnsafe(text, ...values) });
  postgresStore({ query: (text, values) => db.executeQuery(CompiledQuery.raw(text, values)) });
  postgresStore({ query: (text, values) => sql.unsafe(text, values as string[]) });
}

export function mongoStores(
  db: Parameters<typeof mongoStore>[0],
  client: { db(name: string): typeof db },
): void {
  mongoStore(client.db('shop'));
  mongoStore(db, { collection: 'workers' });
}

export const prefixed = (client: Redis) => redisStore(client, { prefix: 'app:swarm:' });

export function bootstrap(): void {
  app.useGlobalPipes(new ValidationPipe({ transform: true }));
  process.on('message', (message) => message === 'shutdown' && app.close().finally(() => process.exit()));
}

export class Readiness {
  constructor(
    private readonly health: HealthCheckService,
    private readonly cluster: SwarmCluster,
  ) {}

  ready() {
    return this.health.check([() => this.cluster.isHealthy()]);
  }
}

export async function tests(line: string, worker: WorkerContext): Promise<void> {
  vi.useFakeTimers({ now: new Date('2030-01-01T12:00Z') });
  worker.remind('tick', { at: new Date(Date.now() + 1000) });
  const room = await createTestWorker(Room, { state: { lines: [line] } });
  await room.advance(0);
  room.as({ id: 'ada' });
}
