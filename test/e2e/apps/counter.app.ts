import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern, Payload } from '@nestjs/microservices';
import {
  OnHandoff,
  SwarmCluster,
  SwarmError,
  SwarmModule,
  SwarmRegistry,
  SwarmWorker,
  type OnWorkerStart,
  type WorkerContext,
} from 'nestjs-swarm';
import { fingerprint } from './support/fingerprint.js';
import { inParallel } from './support/in-parallel.js';
import { serve } from './support/operations.js';
import { swarmOptions } from './support/swarm-options.js';

/** The workers running in this process, tracked independently of the registry. */
const hosted = new Set<string>();
/** Workers don't finish starting until this resolves. */
let heldStarts: Promise<void> | undefined;
let releaseStarts = (): void => undefined;

/** A counter without saved state, so its total is lost if its node crashes. */
@SwarmWorker()
class CounterWorker implements OnWorkerStart {
  private total = 0;
  private name = '';

  onWorkerStart(context: WorkerContext): Promise<void> | undefined {
    this.name = context.name;
    hosted.add(this.name);
    return heldStarts;
  }

  @MessagePattern('add')
  add(@Payload() value: number): number {
    return (this.total += value);
  }

  @OnHandoff('die')
  close(): void {
    hosted.delete(this.name);
  }
}

/** A plain object for `registerLocal`. */
class LocalObject {
  @MessagePattern('whoami')
  whoami(): number {
    return process.pid;
  }
}

@Module({
  imports: [SwarmModule.forRoot(swarmOptions())],
  providers: [CounterWorker],
})
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn', 'log'] });
const registry = app.get(SwarmRegistry);
const cluster = app.get(SwarmCluster);
const nodeEvents: unknown[] = [];
cluster.events$.subscribe((event) => {
  if (event.type.startsWith('node-')) nodeEvents.push(event);
});

/** Calls a worker, retrying if its node crashes during the call. */
async function reach(name: string): Promise<void> {
  for (;;) {
    try {
      await registry.call(name, 'add', 1);
      return;
    } catch (error) {
      if (!(error instanceof SwarmError) || error.code !== 'ERR_SWARM_NODE_UNAVAILABLE') throw error;
    }
  }
}

const operations = {
  register: async (name: string) => (await registry.register(name, CounterWorker)).toJSON(),
  registerLocal: async (name: string) => (await registry.registerLocal(name, new LocalObject())).toJSON(),
  registerMany: (prefix: string, from: number, to: number) =>
    inParallel(to - from, 256, (index) => registry.register(`${prefix}${from + index}`, CounterWorker)),
  call: (name: string, pattern: string, data: unknown) => registry.call(name, pattern, data),
  /** Calls every worker once, and rejects if any call fails. */
  callAll: (prefix: string, count: number) =>
    inParallel(count, 64, (index) => registry.call(`${prefix}${index}`, 'add', 1)),
  /** Resolves when every worker has replied. */
  reachAll: (prefix: string, count: number) => inParallel(count, 512, (index) => reach(`${prefix}${index}`)),
  ready: (nodes: number) => cluster.ready({ nodes }),
  nodes: () => cluster.nodes().map(({ id, status }) => `${id} ${status}`),
  nodeEvents: () => nodeEvents,
  count: () => registry.count(),
  hosted: () => [...hosted],
  holdStarts: () => void (heldStarts = new Promise((resolve) => (releaseStarts = resolve))),
  releaseStarts: () => releaseStarts(),
  fingerprint: () => fingerprint(registry),
  heapUsed: () => {
    globalThis.gc?.();
    return process.memoryUsage().heapUsed;
  },
  /** Returns the bytes that this process retains after a garbage collection. */
  held: () => {
    globalThis.gc?.();
    const { heapUsed, external } = process.memoryUsage();
    return heapUsed + external;
  },
  inspect: () => cluster.inspect(),
  /** Casts `count` messages as fast as possible, and returns how many weren't dropped. */
  flood: async (name: string, count: number) => {
    const dropped = (): number => cluster.inspect().counters['message-dropped'] ?? 0;
    const before = dropped();
    for (let sent = 0; sent < count; sent++) {
      registry.cast(name, 'add', 0);
      if (sent % 1_000 === 0) await new Promise((resolve) => setImmediate(resolve));
    }
    return count - (dropped() - before);
  },
  close: () => app.close(),
  resources: () => process.getActiveResourcesInfo(),
};

serve(operations, cluster.self.id);
