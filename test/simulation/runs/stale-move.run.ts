// During a partition, a stored worker runs on both sides, and the newer activation acknowledges a change. The stale
// one then moves to a third node with a change of its own, which has the same revision number. The acknowledged
// change must survive (guarantees P9 and P10).
import { RowStatus } from '../../../lib/kernel/registry/row.js';
import { changingOnMove } from '../harness/changing-on-move.js';
import { durableWorkers } from '../harness/durable-worker.js';
import { advanceUntil } from '../harness/recovery.js';
import { namesWhere, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const ROLES = ['source', 'target', 'other'] as const;
/** Longer than a move takes, and shorter than a statement's timeout. */
const SLOW_MS = 1_000;
const TIMEOUT_MS = 30_000;

export interface StaleMove {
  /** The state of the source's database connection during the move. */
  readonly store: 'slow' | 'down';
  /**
   * True to give the newer activation the larger side, so that the stale one's side stands by. By default, the
   * database rejects the roster, and both sides keep running the worker.
   */
  readonly isOutnumbered?: boolean;
  /** The node that runs the latest release, if any. */
  readonly released?: 'source' | 'target';
}

export function staleMove(
  seed: number,
  { store, isOutnumbered = false, released }: StaleMove,
): Promise<Outcome> {
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    seed,
    hasDatabase: true,
    rejectsRoster: !isOutnumbered,
    isReleased: (index) => released !== undefined && ROLES[index] === released,
    definitions: (app) => changingOnMove(durableWorkers(app, () => swarm)),
  });
  swarm.states.mayReadOld = true;
  const ports = isOutnumbered ? [7000, 7001, 7002, 7003, 7004] : [7000, 7001, 7002];
  const name = namesWhere(1, (home) => home(...ports) === 7000)[0]!;
  const add = async ({ kernel }: SimulatedNode, data: string): Promise<void> => {
    const call = { pattern: 'add', data, timeoutMs: TIMEOUT_MS, chain: [] };
    swarm.states.answered(await swarm.settle(kernel.call(name, call)));
  };

  async function run(): Promise<void> {
    await swarm.form(ports.length);
    const [source, target, other] = swarm.nodes as [SimulatedNode, SimulatedNode, SimulatedNode];
    await swarm.settle(source.kernel.register(name, 'Counter', undefined, {}));
    await add(source, 'before the partition');
    // The roster has to list all nodes.
    await swarm.advance(2 * SLOW_MS);
    for (const { key } of [source, target])
      for (const far of swarm.nodes.slice(2)) swarm.network.cut(key, far.key);
    // Without the roster's verdict, the source keeps running the worker.
    if (isOutnumbered) swarm.database.unreachable.add(source.key);
    await advanceUntil(
      swarm,
      'both sides run the worker',
      () => swarm.activations.nodesOf(name).length === 2 && source.kernel.nodes().length === 2,
    );
    await add(other, 'on the other side');

    if (store === 'down') swarm.database.unreachable.add(source.key);
    else swarm.database.unreachable.delete(source.key);
    const deliver = store === 'slow' ? swarm.database.stall(source.key) : undefined;
    const stopped = swarm.stop(source);
    await swarm.advance(SLOW_MS);
    deliver?.();
    await swarm.settle(stopped);
    if (isOutnumbered) {
      swarm.network.heal();
      await advanceUntil(swarm, 'the partition has healed', () => swarm.isFormed);
    } else {
      await advanceUntil(swarm, 'the worker runs on the target', () =>
        swarm.ownRows(name).some(({ node, status }) => node === target.key && status !== RowStatus.prepared),
      );
    }
    await add(target, 'after the move');
  }

  return outcomeOf(swarm, { violations: swarm.states.violations, run });
}
