// A node for the overload soak test. Hosts run append-only lists, and a client-only node offers them load.
import 'reflect-metadata';
import { setTimeout as passed } from 'node:timers/promises';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { SwarmCluster, SwarmList, SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from 'nestjs-swarm';
import { postgresStore } from 'nestjs-swarm/postgres';
import { Pool } from 'pg';
import { EMPTY, type Version, withItem } from './history/version.js';
import { Loads, type LoadSpec } from './overload-soak/loads.js';
import { inParallel } from './support/in-parallel.js';
import { serve } from './support/operations.js';
import { swarmOptions } from './support/swarm-options.js';

@SwarmWorker({ durability: 'store', retryCalls: true })
class StoredList {
  @SwarmState() private items = new SwarmList<number>();
  @SwarmState() private version = EMPTY;

  @MessagePattern('append')
  append(@Payload() item: number): Version {
    this.items.push(item);
    this.version = withItem(this.version, item);
    return this.version;
  }

  /** A worker can handle 20 of these a second. */
  @MessagePattern('waitAndAppend')
  async waitAndAppend(@Payload() item: number): Promise<Version> {
    await passed(50);
    return this.append(item);
  }

  /** A node can handle 50 of these a second, however fast its machine is. */
  @MessagePattern('computeAndAppend')
  computeAndAppend(@Payload() item: number): Version {
    for (const until = performance.now() + 20; performance.now() < until;);
    return this.append(item);
  }

  @MessagePattern('dump')
  dump(): number[] {
    return [...this.items];
  }
}

@SwarmWorker({ durability: 'backup', retryCalls: true })
class ReplicatedList extends StoredList {}

const pool = new Pool({ host: '127.0.0.1', port: Number(process.env['DATABASE']), user: 'postgres' });
// The store retries failed requests.
pool.on('error', () => undefined);
let msPerRow = 0;
let freeAt = 0;

/** Writes rows one after another, like a database whose disk is the bottleneck. */
async function query(text: string, values?: unknown[]) {
  if (msPerRow > 0 && text.includes('update')) {
    const rows = new Set(JSON.stringify(values).match(/stored-\d+/g)).size;
    freeAt = Math.max(freeAt, performance.now()) + rows * msPerRow;
    if (rows > 0) await passed(freeAt - performance.now());
  }
  return pool.query(text, values);
}

@Module({
  imports: [
    SwarmModule.forRoot({ ...swarmOptions(), callTimeoutMs: 5_000, store: postgresStore({ query }) }),
  ],
  providers: [StoredList, ReplicatedList],
})
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn', 'log'] });
app.enableShutdownHooks();
const registry = app.get(SwarmRegistry);
const cluster = app.get(SwarmCluster);
const loads = new Loads(cluster.self.id, (name, pattern, item, idempotencyKey) =>
  registry.call(name, pattern, item, { idempotencyKey }),
);
// Printed, so that the test also gets those of a process that has exited.
cluster.events$.subscribe((event) => {
  if (event.type === 'node-down' || event.type === 'state-lost')
    console.log(`event ${JSON.stringify(event)}`);
});
// Exit if the test runner is killed, so that this process isn't orphaned.
process.once('disconnect', () => process.exit(1));

const PATIENT = { timeoutMs: 30_000 };

async function forAll<T>(names: string[], work: (name: string) => Promise<T>): Promise<Record<string, T>> {
  const results: Record<string, T> = {};
  await inParallel(names.length, 100, async (index) => {
    const name = names[index]!;
    results[name] = await work(name);
  });
  return results;
}

serve(
  {
    ready: (nodes: number) => cluster.ready({ nodes, ...PATIENT }),
    settled: () => cluster.settled({ timeoutMs: 2 * PATIENT.timeoutMs }),
    /** Returns each worker's node. */
    register: (names: string[]) =>
      forAll(names, async (name) => {
        const type = name.startsWith('stored-') ? StoredList.name : ReplicatedList.name;
        return (await registry.register(name, type, undefined, PATIENT)).node;
      }),
    slowDatabase: (ms: number) => void (msPerRow = ms),
    startLoad: (label: string, spec: LoadSpec) => loads.start(label, spec),
    stopLoad: (label: string) => loads.stop(label),
    streakOf: (label: string) => loads.streakOf(label),
    finals: (names: string[]) => forAll(names, (name) => registry.call(name, 'dump', undefined, PATIENT)),
  },
  cluster.self.id,
);
