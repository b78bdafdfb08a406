import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern } from '@nestjs/microservices';
import { SwarmCluster, SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from 'nestjs-swarm';
import { serve } from './support/operations.js';
import { storeOfTest } from './support/store.js';
import { swarmOptions } from './support/swarm-options.js';

/** Returns 2 MB of heap. */
const allocate = (): number[] => Array.from<number>({ length: 250_000 }).fill(0.5);

@SwarmWorker({ idleMs: Infinity })
class Document {
  @SwarmState() private edits = 0;
  readonly index = allocate();

  @MessagePattern('edit')
  edit(): number {
    return ++this.edits;
  }
}

@SwarmWorker({ idleMs: 600_000 })
class SleepyDocument extends Document {}

@Module({
  imports: [SwarmModule.forRoot({ ...swarmOptions(), store: storeOfTest() })],
  providers: [Document, SleepyDocument],
})
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn'] });
const registry = app.get(SwarmRegistry);
const cluster = app.get(SwarmCluster);
const recent: number[][] = [];

serve(
  {
    ready: (nodes: number) => cluster.ready({ nodes }),
    edit: (name: string, type: string) => registry.ref(name, type).call('edit'),
    unregister: (name: string) => registry.unregister(name),
    /** Allocates memory that lives long enough to leave the young generation, and returns how many blocks are kept. */
    churn(blocks: number): number {
      for (let index = 0; index < blocks; index++) recent[index % 10] = allocate();
      return recent.splice(0).length;
    },
    metrics: () => cluster.metrics(),
  },
  cluster.self.id,
);
