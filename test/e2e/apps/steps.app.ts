// Workers whose tasks run long steps back to back. Each attempt appends its idempotency key to the file RUNS.
import 'reflect-metadata';
import { appendFileSync } from 'node:fs';
import { setTimeout as passed } from 'node:timers/promises';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern } from '@nestjs/microservices';
import {
  DurableTask,
  ReadOnly,
  SwarmCluster,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmTask,
  SwarmWorker,
} from 'nestjs-swarm';
import { serve } from './support/operations.js';
import { storeOfTest } from './support/store.js';
import { swarmOptions } from './support/swarm-options.js';

const [SHORTEST_MS, LONGEST_MS] = [2_000, 6_000];

/** It has no `retryCalls`, so that a retry can't hide a failed call. */
@SwarmWorker()
class Stepper {
  @SwarmState() private steps = 0;
  @SwarmState() private isWanted = true;

  @SwarmTask() private readonly work = new DurableTask(async (task) => {
    do {
      await task.step('work', ({ idempotencyKey, signal }) => {
        appendFileSync(process.env['RUNS']!, `${idempotencyKey}\n`);
        return passed(SHORTEST_MS + (LONGEST_MS - SHORTEST_MS) * Math.random(), undefined, { signal });
      });
    } while (await task.update('count', () => ++this.steps > 0 && this.isWanted));
  });

  @MessagePattern('begin')
  begin(): void {
    this.work.start();
    this.work.start();
  }

  @MessagePattern('want')
  want(isWanted: boolean): void {
    this.isWanted = isWanted;
  }

  @ReadOnly()
  @MessagePattern('read')
  read() {
    return { steps: this.steps, isRunning: this.work.has() };
  }
}

@Module({ imports: [SwarmModule.forRoot({ ...swarmOptions(), store: storeOfTest() })], providers: [Stepper] })
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn', 'log'] });
app.enableShutdownHooks();
const cluster = app.get(SwarmCluster);
const swarm = app.get(SwarmRegistry);

serve(
  {
    ready: (nodes: number) => cluster.ready({ nodes }),
    callAll: (names: string[], pattern: string, data: unknown) =>
      Promise.all(names.map((name) => swarm.ref(name, 'Stepper').call(pattern, data))),
  },
  cluster.self.id,
);
