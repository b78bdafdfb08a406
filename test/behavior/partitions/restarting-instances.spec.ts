import { setTimeout as sleep } from 'node:timers/promises';
import { MessagePattern } from '@nestjs/microservices';
import { expect, it } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import { OnHandoff, SwarmCluster, SwarmRegistry, SwarmState, SwarmWorker } from '../../../lib/index.js';
import { eventually } from '../../support/eventually.js';
import { smallCluster } from '../support/small-cluster.js';

it.each([0, 1])(
  'merges both sides of a partition while the instance on node %i is restarting',
  async (node) => {
    let start: Promise<void> | undefined;

    @SwarmWorker()
    class Visits {
      @SwarmState() visitors = new Set<string>();

      onWorkerStart() {
        return start;
      }

      @MessagePattern()
      visit(name: string) {
        this.visitors.add(name);
        if (name === 'banned') throw new Error('banned');
        return [...this.visitors].toSorted();
      }

      @OnHandoff('conflict')
      merge(other: { visitors: Set<string> }) {
        for (const visitor of other.visitors) this.visitors.add(visitor);
      }
    }
    const { cluster, onSecond, logs } = await smallCluster([Visits]);
    const { name } = await onSecond(Visits);
    const visit = (at: number, visitor: string) =>
      cluster.app(at).get(SwarmRegistry).existing(name, Visits).call('visit', visitor);
    await visit(0, 'ann');
    cluster.cut(0, 1);
    await cluster.settled();
    await Promise.all([visit(0, 'bob'), visit(1, 'cat')]);

    const restart = promiseWithResolvers<void>();
    start = restart.promise;
    await expect(visit(node, 'banned')).rejects.toThrow('banned');
    cluster.heal();
    await eventually(() => expect(cluster.app(0).get(SwarmCluster).nodes()).toHaveLength(2));
    await sleep(200);
    restart.resolve();
    await cluster.settled();
    expect(await visit(0, 'ann')).toEqual(['ann', 'bob', 'cat']);
    expect(logs.filter((line) => /lost state|threw in @OnHandoff/.test(line))).toEqual([]);
  },
);
