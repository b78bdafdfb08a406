import { describe, expect, it } from 'vitest';
import { staticQuorumRing } from '../../../lib/kernel/distribution/index.js';
import { type SimulatedNode, SimulatedSwarm } from '../../simulation/harness/simulated-swarm.js';
import { seeds } from '../../support/seeds.js';
import { Recorder } from '../support/recorded-workers.js';
import { namesOf, parkedAt, storyOf, until, untilAtRest } from '../support/swarm-view.js';

const DEFINITION = {
  type: 'Job',
  begins: 'ignore',
  strategy: staticQuorumRing({ size: 2 }),
  supervision: { restart: 'temporary', maxRestarts: 5, withinMs: 60_000 },
} as const;

async function formed(count: number, seed: number): Promise<{ swarm: SimulatedSwarm; recorder: Recorder }> {
  const recorder = new Recorder();
  const swarm = new SimulatedSwarm({
    seed,
    // Longer than it takes to declare a node dead.
    kernel: { leaseMs: 8_000 },
    definitions: recorder.definitions(DEFINITION),
  });
  await swarm.form(count);
  await until(swarm, 'all have a lease', () => swarm.alive.every((node) => leaseOf(node) > 0));
  return { swarm, recorder };
}

/** Returns how much longer the node's workers may start handling messages. */
function leaseOf({ kernel }: SimulatedNode): number {
  return kernel.inspect().leases.find(({ type }) => type === 'Job')!.leftMs;
}

describe('a temporary worker with a quorum strategy', () => {
  it('stops permanently when the quorum is lost', async () => {
    for (const seed of seeds(5)) {
      const { swarm, recorder } = await formed(3, seed);
      const { node } = await swarm.settle(swarm.nodes[0]!.kernel.register('job', 'Job', undefined, {}));
      const home = swarm.alive.find(({ kernel }) => kernel.self.id === node)!;
      for (const other of swarm.alive.filter((one) => one !== home)) swarm.crash(other);
      await until(swarm, 'it has stopped', () => recorder.reasons('job').length > 0);
      expect(recorder.reasons('job')).toEqual(['no-quorum']);
      for (let more = 0; more < 2; more++) await swarm.settle(swarm.boot().started);
      await swarm.advance(30_000);
      expect(recorder.begun, storyOf(swarm)).toHaveLength(1);
      expect(swarm.alive.map((one) => [namesOf(one), parkedAt(one)])).toEqual([1, 2, 3].map(() => [[], 0]));
    }
  });

  it("doesn't start elsewhere while its partitioned node may still be running it", async () => {
    let misplaced = 0;
    for (const seed of seeds(10)) {
      const { swarm, recorder } = await formed(2, seed);
      const { node } = await swarm.settle(swarm.nodes[0]!.kernel.register('job', 'Job', undefined, {}));
      const home = swarm.alive.find(({ kernel }) => kernel.self.id === node)!;
      await swarm.settle(swarm.boot().started);
      await untilAtRest(swarm);
      await swarm.advance(10_000);
      const others = swarm.alive.filter((one) => one !== home);
      if (home.kernel.ownerOf('job', 'Job') !== node) misplaced++;
      for (const other of others) swarm.network.cut(home.key, other.key);
      await until(swarm, 'it is given up', () => others.every(({ kernel }) => kernel.nodes().length === 2));
      const again = swarm.settle(others[0]!.kernel.register('job', 'Job', undefined, {}));
      await until(swarm, 'it runs again', () => recorder.begun.length === 2);
      expect(leaseOf(home), storyOf(swarm)).toBeLessThanOrEqual(0);
      await again;
    }
    expect(misplaced).toBeGreaterThan(0);
  });
});
