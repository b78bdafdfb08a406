// Runs a singleton that wakes workers after a full cluster restart, and workers that expire.
import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern } from '@nestjs/microservices';
import { storePeers, SwarmCluster, SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from 'nestjs-swarm';
import { Sensor, SensorWaker } from './state/sensors.js';
import { serve } from './support/operations.js';
import { storeOfTest } from './support/store.js';
import { swarmOptions } from './support/swarm-options.js';

@SwarmWorker({ idleMs: 50, expireAfterMs: 1_000 })
class Visit {
  @SwarmState() private count = 0;

  @MessagePattern('add')
  add(): number {
    return ++this.count;
  }
}

const discovery = process.env['STORE_PEERS'] ? { discovery: [storePeers()] } : {};

@Module({
  imports: [SwarmModule.forRoot({ ...swarmOptions(), ...discovery, store: storeOfTest() })],
  providers: [Sensor, SensorWaker, Visit],
})
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn', 'log'] });
app.enableShutdownHooks();
const registry = app.get(SwarmRegistry);
const cluster = app.get(SwarmCluster);

serve(
  {
    ready: (nodes: number) => cluster.ready({ nodes }),
    async connect(names: readonly string[], port: number) {
      await Promise.all(
        names.map((name) => registry.registerOrGet(name, Sensor, { host: '127.0.0.1', port })),
      );
    },
    visit: (name: string) => registry.ref(name, Visit).call('add'),
    visitExisting: (name: string) =>
      registry
        .existing(name, Visit)
        .call('add')
        .catch((error: Error) => error.name),
    async names(type: string) {
      const names = new Set<string>();
      let cursor: string | undefined;
      do {
        const page = await registry.list(type, { cursor });
        for (const { name } of page.items) names.add(name);
        ({ cursor } = page);
      } while (cursor !== undefined);
      return [...names].sort();
    },
  },
  cluster.self.id,
);
