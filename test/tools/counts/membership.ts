// Counts the work per replicated worker when nodes come and go. That takes time, so it runs in the simulation.
import { changedCounter } from '../../simulation/harness/changed-counter.js';
import { type SimulatedNode, SimulatedSwarm } from '../../simulation/harness/simulated-swarm.js';
import { count, type Counts, medianOf } from './meter.js';

const NAMES = Array.from({ length: 300 }, (_, index) => `name-${index}`);
/** Long enough for the workers to move, and get new replicas. */
const SETTLE_MS = 2_000;
/** One run's allocations can be off by more than their margin. */
const SAMPLES = 5;

const CHANGES: Record<string, (swarm: SimulatedSwarm, node: SimulatedNode) => unknown> = {
  'join, per worker in the cluster': (swarm) => swarm.settle(swarm.boot().started),
  'drain, per worker in the cluster': (swarm, node) => swarm.settle(swarm.stop(node)),
  'failover, per worker in the cluster': (swarm, node) => swarm.crash(node),
};

export async function countMembershipChanges(): Promise<Record<string, Counts>> {
  const counts: Record<string, Counts> = {};
  for (const [title, change] of Object.entries(CHANGES)) {
    // Otherwise, the buffers of earlier runs add up until V8 collects them during a sample.
    gc!();
    // The runs are identical, but the first one includes V8's warm-up.
    await countChange(change);
    const samples: Counts[] = [];
    while (samples.length < SAMPLES) samples.push(await countChange(change));
    counts[title] = medianOf(samples);
  }
  return counts;
}

async function countChange(change: (typeof CHANGES)[string]): Promise<Counts> {
  const state = {
    fields: [{ key: 'total', name: 'total' }],
    isReplicated: true,
    begin: undefined,
    end: undefined,
  };
  const swarm = new SimulatedSwarm({ seed: 1, definitions: (app) => changedCounter(app, () => state) });
  await swarm.form(3);
  const { kernel } = swarm.nodes[0]!;
  const callAll = (pattern: string): Promise<unknown[]> =>
    swarm.settle(
      Promise.all(
        NAMES.map((name) => kernel.call(name, { pattern, data: name, timeoutMs: undefined, chain: [] })),
      ),
    );
  await swarm.settle(Promise.all(NAMES.map((name) => kernel.register(name, 'Counter', undefined, {}))));
  await callAll('add');
  await swarm.advance(SETTLE_MS);

  const counts = await count(NAMES.length, async () => {
    await change(swarm, swarm.nodes[2]!);
    await swarm.advance(SETTLE_MS);
  });
  const running = swarm.alive.flatMap((node) =>
    node.kernel.inspect().rows.filter((row) => row.node === node.kernel.self.id),
  );
  if (running.reduce((sum, row) => sum + row.running, 0) !== NAMES.length)
    throw new Error("the change hasn't finished");
  if ((await callAll('total')).some((total) => total !== 1)) throw new Error('a worker has lost its state');
  return counts;
}
