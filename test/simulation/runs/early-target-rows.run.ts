// A node reads the row of a move's target before it reads the source's row, and the move is then aborted. The
// node must never show the worker on a node where it didn't run.
import { ShownFences } from '../model/shown-fences.js';
import { namesWhere, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

/** A name owned by the first of three nodes, and by the fourth once that joins. */
const [NAME] = namesWhere(
  1,
  (home) => home(7000, 7001, 7002) === 7000 && home(7000, 7001, 7002, 7003) === 7003,
) as [string];
/** Shorter than the failure detection time. */
const CUT_MS = 2_000;
/** Longer than the move timeout. */
const REST_MS = 8_000;
const LOOK_EVERY_MS = 10;

/** Runs the scenario with a fourth node joining while two of the others are partitioned from each other. */
export function sightings(seed: number): Promise<Outcome> {
  const swarm = new SimulatedSwarm({ seed });
  const shown = new ShownFences(swarm);
  return outcomeOf(swarm, { violations: shown.violations, run: () => run(swarm, shown) });
}

async function run(swarm: SimulatedSwarm, shown: ShownFences): Promise<void> {
  const { network, nodes } = swarm;
  await swarm.form(3);
  const [source, observer] = nodes as [SimulatedNode, SimulatedNode];
  const watch = async (ms: number): Promise<void> => {
    for (const until = swarm.now + ms; swarm.now < until;) {
      await swarm.advance(LOOK_EVERY_MS);
      shown.check([NAME]);
    }
  };
  network.cut(source.key, observer.key);
  const cutUntil = swarm.now + CUT_MS;
  await swarm.settle(source.kernel.register(NAME, 'Counter', { handoff: 'end-hangs' }, {}));
  const { node: target, started } = swarm.boot();
  await swarm.settle(started);
  await watch(cutUntil - swarm.now);
  const prepared = source.kernel.explain(NAME);
  swarm.log(`"${NAME}" is ${prepared.status} on ${prepared.node}, and may move to ${target.key}`);
  network.heal();
  await watch(REST_MS);
}
