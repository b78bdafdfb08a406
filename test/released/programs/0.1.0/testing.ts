// Written against 0.1.0. Never changed: see the README of the folder above.
import type { INestApplicationContext } from '@nestjs/common';
import { SwarmRegistry } from 'nestjs-swarm';
import { SwarmTestCluster, type SwarmTestClusterOptions } from 'nestjs-swarm/testing';
import { AppModule } from './modules.js';
import { Device } from './workers.js';

const options: SwarmTestClusterOptions = {
  nodes: 3,
  module: (given) => AppModule.with(given),
  seed: 7,
  logger: ['error'],
};

export async function test(): Promise<number> {
  const cluster: SwarmTestCluster = await SwarmTestCluster.create(options);
  const app: INestApplicationContext = cluster.app(0);
  await app.get(SwarmRegistry).register('a', Device, { model: 'x' });
  cluster.cut(0, 1);
  cluster.heal();
  await cluster.settled();
  await cluster.settled({ timeoutMs: 10_000 });
  await cluster.kill(1);
  await cluster.stop(2);
  const total = await app.get(SwarmRegistry).call<number>('a', 'record', 1);
  await cluster.close();
  return total;
}
