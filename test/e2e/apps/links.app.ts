// Counters on a node that links over TCP, through PostgreSQL, or both.
import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern } from '@nestjs/microservices';
import { storePeers, SwarmCluster, SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from 'nestjs-swarm';
import { postgresLinks } from 'nestjs-swarm/postgres';
import { Client } from 'pg';
import { serve } from './support/operations.js';
import { storeOfTest } from './support/store.js';
import { swarmOptions } from './support/swarm-options.js';

@SwarmWorker()
class Stored {
  @SwarmState() private count = 0;

  @MessagePattern('add')
  add(amount: number): number {
    return (this.count += amount);
  }
}

/** Gets no notifications, like a client of a transaction pooler. */
class PooledClient extends Client {
  override emit(event: string, ...args: unknown[]): boolean {
    return event !== 'notification' && super.emit(event, ...args);
  }
}

const { DATABASE = '', KIND = '' } = process.env;
const connectionString = `postgres://postgres@127.0.0.1:${DATABASE.split(':')[1]}/postgres`;
const SETUPS = {
  unlinked: () => ({ discovery: [] }),
  tcp: () => ({ discovery: [storePeers()] }),
  both: () => ({ links: postgresLinks(() => new Client({ connectionString })), node: { host: '127.0.0.1' } }),
  links: () => ({ links: postgresLinks({ connectionString }) }),
  pooled: () => ({ links: postgresLinks(() => new PooledClient({ connectionString })) }),
};

@Module({
  imports: [
    SwarmModule.forRoot({
      ...swarmOptions(),
      ...SETUPS[KIND as keyof typeof SETUPS](),
      store: storeOfTest(),
    }),
  ],
  providers: [Stored],
})
class LinksModule {}

const app = await NestFactory.createApplicationContext(LinksModule, { abortOnError: false });
const cluster = app.enableShutdownHooks().get(SwarmCluster);
const add = (name: string, amount: number) => app.get(SwarmRegistry).ref(name, Stored).call('add', amount);

serve(
  {
    ready: (nodes: number) => cluster.ready({ nodes }),
    nodes: () => cluster.nodes().length,
    health: () => cluster.isHealthy().swarm,
    add: (names: readonly string[], amount: number) => Promise.all(names.map((name) => add(name, amount))),
  },
  cluster.self.id,
);
