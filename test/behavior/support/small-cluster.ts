import { Module, type Type } from '@nestjs/common';
import { onTestFinished } from 'vitest';
import {
  SwarmCluster,
  SwarmGroups,
  SwarmModule,
  type SwarmModuleOptions,
  SwarmRegistry,
} from '../../../lib/index.js';
import { SwarmTestCluster } from '../../../lib/testing/index.js';

/** Starts two nodes until the test ends. The services are those of the first, so a test can stop the second. */
export async function smallCluster(providers: Type[], options: SwarmModuleOptions = {}) {
  const logs: string[] = [];
  const log = (text: unknown) => void logs.push(String(text));
  const cluster = await SwarmTestCluster.create({
    nodes: 2,
    logger: { log() {}, warn: log, error: log },
    module(given) {
      class AppModule {}
      Module({ imports: [SwarmModule.forRoot({ ...given, ...options })], providers })(AppModule);
      return AppModule;
    },
  });
  onTestFinished(() => cluster.close());
  const swarm = cluster.app(0).get(SwarmRegistry);
  const second = cluster.app(1).get(SwarmCluster).self.id;
  /** Registers workers until one is on the second node, and returns that. */
  async function onSecond<W extends object>(cls: Type<W>) {
    for (let index = 0; ; index++) {
      const { name, node } = await swarm.register(`${cls.name}-${index}`, cls as Type<object>);
      if (node === second) return swarm.existing(name, cls);
      await swarm.unregister(name);
    }
  }
  return { cluster, swarm, groups: cluster.app(0).get(SwarmGroups), logs, onSecond };
}
