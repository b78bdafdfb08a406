// The quick start's counter, with the default options and a secret. Decorators are applied by hand, so that nothing needs a compiler.
import 'reflect-metadata';
import { Controller, Headers, Inject, Module, Param, Post } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern } from '@nestjs/microservices';
import {
  DurableTask,
  ReadOnly,
  ring,
  staticPeers,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmTask,
  SwarmWorker,
} from 'nestjs-swarm';
import { NEW_PREFIX } from '../harness/loads.mjs';

/** So short that a sample includes the sleep of the workers that it has started. */
export const IDLE_MS = 100;

const decorate = ({ prototype }, name, decorator) =>
  decorator(prototype, name, Object.getOwnPropertyDescriptor(prototype, name));

/** Opens a store as docs/databases/ recommends. */
const STORES = {
  async postgres(connectionString) {
    const { postgresStore } = await import('nestjs-swarm/postgres');
    return postgresStore({ connectionString, createTables: true });
  },
  async sqlite(file) {
    const { sqliteStore } = await import('nestjs-swarm/sqlite');
    const { DatabaseSync } = await import('node:sqlite');
    const database = new DatabaseSync(file);
    database.exec('pragma journal_mode = wal');
    return sqliteStore(database, { createTables: true });
  },
};

/** Returns a function that gives each key's worker class, and the root module of one node. */
export async function application({ node, peers, store, location, hasTask, idleMs }) {
  class PlainCounter {
    total = 0;
    add() {
      return ++this.total;
    }
    get() {
      return this.total;
    }
  }
  decorate(PlainCounter, 'total', SwarmState());
  for (const name of ['add', 'get']) decorate(PlainCounter, name, MessagePattern(name));

  class WorkingCounter extends PlainCounter {
    task = new DurableTask(async (task) => {
      for (const name of ['first', 'second', 'third']) await task.step(name, () => name);
      this.done.resolve(await task.update('add', () => this.add()));
    });
    work() {
      this.done = Promise.withResolvers();
      this.task.start();
    }
    /** A read-only handler can wait for the task without blocking its updates. A worker that has slept since has finished it. */
    result() {
      return this.done?.promise ?? this.total;
    }
  }
  decorate(WorkingCounter, 'task', SwarmTask());
  for (const name of ['work', 'result']) decorate(WorkingCounter, name, MessagePattern(name));
  decorate(WorkingCounter, 'result', ReadOnly());

  const Counter = hasTask ? WorkingCounter : PlainCounter;
  SwarmWorker({ idleMs })(Counter);
  class NewCounter extends Counter {}
  SwarmWorker({ type: 'NewCounter', idleMs: store && IDLE_MS })(NewCounter);
  const classOf = (key) => (key.startsWith(NEW_PREFIX) ? NewCounter : Counter);

  class Counters {
    constructor(swarm) {
      this.swarm = swarm;
    }
    send(key, pattern, idempotencyKey) {
      const counter = this.swarm.ref(key, classOf(key));
      const reply = counter.call(pattern, undefined, { idempotencyKey });
      return pattern === 'work' ? reply.then(() => counter.call('result')) : reply;
    }
  }
  Inject(SwarmRegistry)(Counters, undefined, 0);
  Param('key')(Counters.prototype, 'send', 0);
  Param('pattern')(Counters.prototype, 'send', 1);
  Headers('idempotency-key')(Counters.prototype, 'send', 2);
  decorate(Counters, 'send', Post(':key/:pattern'));
  Controller()(Counters);

  const swarm = SwarmModule.forRoot({
    cluster: 'peers-counter',
    discovery: [staticPeers(peers)],
    secret: 'a secret for this benchmark only',
    node,
    // Without a store, a node starts only with a choice for partitions.
    strategy: store ? undefined : ring(),
    store: store && (await STORES[store](location)),
  });
  class Root {}
  Module({ imports: [swarm], controllers: [Counters], providers: [Counter, NewCounter] })(Root);
  return { classOf, Root };
}

if (process.argv[1] === import.meta.filename) {
  const { Root } = await application(JSON.parse(process.env.SETTINGS));
  const app = await NestFactory.create(Root);
  await app.listen(Number(process.env.PORT), '127.0.0.1');
}
