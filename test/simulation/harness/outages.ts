// Simulates outages of a database that workers need in order to start. Some workers start during an outage
// because of a restart, failover, or move.
import { seededRandom } from '../../../lib/common/runtime/virtual-runtime.js';
import { readDecision } from '../../../lib/kernel/workers/api/handoff-decision.js';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { changedCounter } from './changed-counter.js';
import type { SimulatedApp } from './simulated-swarm.js';
import type { SimulatedWorker } from './simulated-worker.js';

/** When an outage happens and which nodes it affects. */
interface Outage {
  readonly from: number;
  readonly until: number;
  /** How a start fails during the outage. */
  readonly start: 'throws' | 'hangs';
  /** The port parity of the affected nodes, or `undefined` for all nodes. */
  readonly where: 0 | 1 | undefined;
}

/** Maximum number of outages per run. They all begin while the plan's steps are running. */
const MOST_OUTAGES = 3;
const STEPS_MS = 9_000;
/** Long enough to outlast a failing worker's restart limit. */
const LONGEST_MS = 8_000;
/** Hanging starts are rare, because they take much longer to time out than a start takes to throw. */
const HANGS_ONE_IN = 5;

/** Returns the outages for a seed. */
export function outagesOf(seed: number): readonly Outage[] {
  const random = seededRandom(seed ^ 0xdb);
  return Array.from({ length: 1 + Math.floor(random() * MOST_OUTAGES) }, () => {
    const from = random() * STEPS_MS;
    const where = Math.floor(random() * 3);
    return {
      from,
      until: from + random() * LONGEST_MS,
      start: random() * HANGS_ONE_IN < 1 ? 'hangs' : 'throws',
      where: where === 0 || where === 1 ? where : undefined,
    };
  });
}

/**
 * Returns worker types whose `Counter` needs a database to start. It releases a resource in `begin` and
 * reacquires it in `stay` if the move is canceled. It must not handle messages in between.
 */
export function dependentWorkers(
  outages: readonly Outage[],
  now: () => number,
): (app: SimulatedApp) => ReadonlyMap<string, WorkerDefinition> {
  return (app) => {
    const { activations, key } = app;
    /** The handoff state of instances that have run `begin` but not `stay`. */
    const packed = new WeakMap<object, unknown>();
    const parity = Number(key.slice(key.lastIndexOf(':') + 1)) % 2;
    const isDown = ({ from, until, where }: Outage): boolean =>
      now() >= from && now() < until && (where ?? parity) === parity;
    return changedCounter(app, (counter) => ({
      async start(instance, context, args) {
        const outage = outages.find(isDown);
        if (outage?.start === 'hangs') await new Promise(() => undefined);
        if (outage) throw new Error('connect ECONNREFUSED');
        await counter.start?.(instance, context, args);
      },
      async begin(instance) {
        const decision = await counter.begin!(instance);
        const read = readDecision(decision);
        if (read?.kind === 'resume') packed.set(instance, read.state);
        return decision;
      },
      stay(instance, state) {
        // A new instance gets the state here only if `end` has failed. This worker's `end` needs no database.
        if (!packed.has(instance) && activations.failingEnds.has((instance as SimulatedWorker).name))
          return counter.stay!(instance, state);
        if (state !== packed.get(instance))
          activations.violations.push(
            `P5: a worker on ${key} gets ${String(state)} back and had given ${String(packed.get(instance))}`,
          );
        return void packed.delete(instance);
      },
      handler(pattern) {
        const handler = counter.handler(pattern);
        return (
          handler && {
            ...handler,
            invoke(instance: object, payload: unknown, context) {
              if (packed.has(instance))
                activations.violations.push(
                  `P5: "${context.worker.name}" on ${key} has given its state away, stays, and was not told`,
                );
              return handler.invoke(instance, payload, context);
            },
          }
        );
      },
    }));
  };
}
