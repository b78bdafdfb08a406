import { describe, expect, it } from 'vitest';
import { ring } from '../../../lib/kernel/distribution/index.js';
import { SimulatedSwarm } from '../../simulation/harness/simulated-swarm.js';
import { Recorder } from '../support/recorded-workers.js';
import { call, until, untilAtRest } from '../support/swarm-view.js';

describe('with a store', () => {
  it('merges state after a partition for workers without state fields', async () => {
    const recorder = new Recorder();
    const swarm = new SimulatedSwarm({
      seed: 3,
      kernel: { strategy: ring() },
      definitions: recorder.definitions({ type: 'Lamp', isStored: true }),
      hasDatabase: true,
    });
    const [one, other] = [swarm.boot().node, swarm.boot().node];
    await until(swarm, 'both see each other', () => swarm.isFormed);
    await swarm.settle(one.kernel.register('lamp', 'Lamp', undefined, {}));
    await untilAtRest(swarm);
    swarm.network.cut(one.key, other.key);
    await until(swarm, 'both are alone', () =>
      swarm.alive.every(({ kernel }) => kernel.nodes().length === 1 && kernel.lookup('lamp') !== undefined),
    );
    for (const [index, node] of swarm.alive.entries()) await call(swarm, node, 'lamp', 'add', 10 ** index);
    swarm.network.heal();
    await until(swarm, 'they meet again', () => swarm.isFormed);
    await untilAtRest(swarm);
    expect(await call(swarm, one, 'lamp', 'total')).toBe(11);
  });
});
