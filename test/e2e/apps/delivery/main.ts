// Runs the code of docs/delivery.md and docs/tasks.md, and kills its own process after a chosen handler or step.
// The test bundles it
// with the page's code.
import 'reflect-metadata';
import { writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { Module, type NestInterceptor } from '@nestjs/common';
import { APP_INTERCEPTOR, NestFactory } from '@nestjs/core';
import { SwarmCluster, SwarmModule, SwarmRegistry } from 'nestjs-swarm';
import { tap } from 'rxjs';
import { serve } from '../support/operations.js';
import { storeOfTest } from '../support/store.js';
import { swarmOptions } from '../support/swarm-options.js';
import { afterEachStep, loadRecipes, type TransferOrder } from './recipes.js';

/** A crash after some runs of a handler, before the last run's changes are saved. */
export interface Crash {
  /** The class and its method or step, such as `Account.deposit`. */
  readonly handler: string;
  runs: number;
  /** A file that the first process to reach the crash creates, so that the other processes survive. */
  readonly lock: string;
}

const { Account, Transfer, TransfersService, Customer, Loyalty } = await loadRecipes(
  dirname(process.argv[1]!),
);
let crash: Crash | undefined;

function handlerEnded(handler: string): void {
  if (crash?.handler !== handler || --crash.runs !== 0) return;
  try {
    writeFileSync(crash.lock, '', { flag: 'wx' });
    process.kill(process.pid, 'SIGKILL');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
}

afterEachStep(handlerEnded);

const crasher: NestInterceptor = {
  intercept: (context, next) =>
    next.handle().pipe(tap(() => handlerEnded(`${context.getClass().name}.${context.getHandler().name}`))),
};

@Module({
  imports: [SwarmModule.forRoot({ ...swarmOptions(), store: storeOfTest(), inheritAppConfig: true })],
  providers: [
    Account,
    Transfer,
    TransfersService,
    Customer,
    Loyalty,
    { provide: APP_INTERCEPTOR, useValue: crasher },
  ],
})
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn', 'log'] });
const cluster = app.get(SwarmCluster);
const swarm = app.get(SwarmRegistry);
const transfers = app.get(TransfersService);

serve(
  {
    ready: (nodes: number) => cluster.ready({ nodes }),
    inspect: () => cluster.inspect(),
    arm: (next: Crash) => void (crash = next),
    call: (type: string, name: string, pattern: string, data: unknown) =>
      swarm.ref(name, type).call(pattern, data),
    transfer: (id: string, order: TransferOrder) => transfers.transfer(id, order),
  },
  cluster.self.id,
);
