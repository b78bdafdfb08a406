// One of three releases of an application, as RELEASE says. The `new` one splits a field, and reshapes the values of a
// collection. The `prepared` one is like the `old` one, but knows that migration.
import 'reflect-metadata';
import { setTimeout as passed } from 'node:timers/promises';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import {
  DurableTask,
  SwarmCluster,
  type SwarmContext,
  SwarmMap,
  type SwarmMigration,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmTask,
  SwarmWorker,
  type SwarmWorkerOptions,
} from 'nestjs-swarm';
import { serve } from './support/operations.js';
import { storeOfTest } from './support/store.js';
import { swarmOptions } from './support/swarm-options.js';

export type Release = 'old' | 'prepared' | 'new';

/** Each deposit is booked three times: by its call, by a reminder, and by a task. */
export interface Statement {
  readonly cents: number;
  readonly bookings: number;
  readonly byKind: Readonly<Record<string, number>>;
}

export interface LoadReport {
  /** The number of acknowledged deposits of 7 cents, by account. */
  readonly deposits: Readonly<Record<string, number>>;
  readonly failures: readonly string[];
}

const CENTS = 7;
const DELAY_MS = 400;
const NAMES = Array.from({ length: 24 }, (_, index) => `account-${index}`);

const SPLIT: SwarmMigration = {
  up(state) {
    [state['cents'], state['bookings']] = (state['summary'] as string).split('/').map(Number);
    delete state['summary'];
    for (const [id, cents] of state['ledger']) state['ledger'].set(id, { cents });
  },
  down(state) {
    state['summary'] = `${state['cents']}/${state['bookings']}`;
    delete state['cents'];
    delete state['bookings'];
    for (const [id, { cents }] of state['ledger']) state['ledger'].set(id, cents);
  },
};

abstract class Account {
  @SwarmTask() private readonly audit = new DurableTask(async (task, id: string) => {
    await task.sleep(DELAY_MS);
    await task.update('book', () => this.book(`task ${id}`));
  });

  /** Returns the number of bookings. */
  protected abstract book(id: string): number;
  protected abstract contents(): [cents: number, bookings: number, ledger: Array<[string, number]>];

  @MessagePattern('deposit')
  deposit(@Payload() id: string, @Ctx() { worker }: SwarmContext): number {
    worker.remind('confirm', { inMs: DELAY_MS, key: id }, id);
    this.audit.start(id, { key: id });
    return this.book(`call ${id}`);
  }

  @MessagePattern('confirm')
  confirm(@Payload() id: string): void {
    this.book(`reminder ${id}`);
  }

  @MessagePattern('statement')
  statement(): Statement {
    const [cents, bookings, ledger] = this.contents();
    const byKind: Record<string, number> = {};
    for (const [id, amount] of ledger) byKind[id.split(' ')[0]!] = (byKind[id.split(' ')[0]!] ?? 0) + amount;
    return { cents, bookings, byKind };
  }
}

const release = process.env['RELEASE'] as Release;
const store = storeOfTest();
const options: SwarmWorkerOptions = {
  type: 'Account',
  retryCalls: true,
  idleMs: store && 100,
  ...(release !== 'old' && { migrations: [SPLIT], version: release === 'new' ? 1 : 0 }),
};

@SwarmWorker(options)
class OldAccount extends Account {
  @SwarmState() private summary = '0/0';
  @SwarmState() private readonly ledger = new SwarmMap<string, number>();

  protected book(id: string): number {
    const [cents, bookings] = this.contents();
    this.summary = `${cents + CENTS}/${bookings + 1}`;
    this.ledger.set(id, CENTS);
    return bookings + 1;
  }

  protected contents(): ReturnType<Account['contents']> {
    const [cents, bookings] = this.summary.split('/').map(Number);
    return [cents!, bookings!, [...this.ledger]];
  }
}

@SwarmWorker(options)
class NewAccount extends Account {
  @SwarmState() private cents = 0;
  @SwarmState() private bookings = 0;
  @SwarmState() private readonly ledger = new SwarmMap<string, { cents: number }>();

  protected book(id: string): number {
    this.cents += CENTS;
    this.ledger.set(id, { cents: CENTS });
    return ++this.bookings;
  }

  protected contents(): ReturnType<Account['contents']> {
    return [this.cents, this.bookings, Array.from(this.ledger, ([id, { cents }]) => [id, cents])];
  }
}

@Module({
  imports: [SwarmModule.forRoot({ ...swarmOptions(), store })],
  providers: [release === 'new' ? NewAccount : OldAccount],
})
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn'] });
app.enableShutdownHooks();
const cluster = app.get(SwarmCluster);
const swarm = app.get(SwarmRegistry);

const acknowledged: Array<{ readonly name: string; readonly id: string; readonly reply: unknown }> = [];
const failures: string[] = [];
let load: Promise<unknown> | undefined;
const stopping = new AbortController();
let lastId = 0;

const deposit = (name: string, id: string) =>
  swarm.ref(name, 'Account').call('deposit', id, { idempotencyKey: id });

/** Makes deposits, and repeats earlier ones, whose replies must stay the same. */
async function keepDepositing(): Promise<void> {
  while (!stopping.signal.aborted) {
    const [name, id] = [NAMES[++lastId % NAMES.length]!, String(lastId)];
    try {
      acknowledged.push({ name, id, reply: await deposit(name, id) });
      const earlier = acknowledged[Math.floor(Math.random() * acknowledged.length)]!;
      if ((await deposit(earlier.name, earlier.id)) !== earlier.reply)
        failures.push(`key ${earlier.id} was forgotten`);
    } catch (error) {
      failures.push(String(error));
    }
    await passed(40);
  }
}

serve(
  {
    ready: (nodes: number) => cluster.ready({ nodes }),
    nodes: () => cluster.nodes().length,
    lacking: () => cluster.inspect().copies.lacking,
    acknowledged: () => acknowledged.length,
    startLoad: () => void (load = Promise.all([1, 2, 3].map(keepDepositing))),
    async stopLoad(): Promise<LoadReport> {
      stopping.abort();
      await load;
      const counts = NAMES.map((name) => [name, acknowledged.filter((one) => one.name === name).length]);
      return { deposits: Object.fromEntries(counts) as LoadReport['deposits'], failures };
    },
    statements: async () =>
      Object.fromEntries(
        await Promise.all(
          NAMES.map(async (name) => [name, await swarm.ref(name, 'Account').call('statement')]),
        ),
      ),
  },
  cluster.self.id,
);
