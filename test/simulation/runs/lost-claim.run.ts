// Two nodes that never link share a store. One takes a worker's claim and acknowledges a write, which the other
// can't notice by any means but the store. A read there must see that write (guarantee P13).
import { ListCalls } from '../harness/list-calls.js';
import { SimulatedSwarm } from '../harness/simulated-swarm.js';
import { storedLists } from '../harness/stored-lists.js';
import { outcomeOf, type Outcome } from './outcome.js';

export const LOST_CLAIM_NAME = 'List-0';
/** Longer than a statement takes to reach the database, and shorter than its timeout. */
const STATEMENT_MS = 50;

export const READS = ['read', 'peek', 'refuse'] as const;
export const IN_FLIGHT = ['nothing', 'a save', 'a check'] as const;

export interface LostClaim {
  readonly read: (typeof READS)[number];
  /** What the stale node sent before it lost the claim, and whose result arrives only after the read. */
  readonly inFlight: (typeof IN_FLIGHT)[number];
}

/** Returns a cluster of two unlinked nodes, and a function that has the second one take the worker from the first. */
export function unlinkedNodes(seed: number, isLinearizable = true) {
  const swarm = new SimulatedSwarm({
    seed,
    hasDatabase: true,
    seeds: 0,
    definitions: (app) => storedLists(app, { isLinearizable }),
  });
  const calls = new ListCalls(swarm);
  const boots = [swarm.boot(), swarm.boot()] as const;
  const [{ node: stale }, { node: other }] = boots;
  const write = async (node: typeof stale): Promise<void> => {
    const reply = await swarm.settle(calls.send(node, LOST_CLAIM_NAME, 'append'));
    if (reply instanceof Error) throw reply;
  };
  return {
    ...{ swarm, calls, stale, other },
    async startWorker(): Promise<void> {
      await swarm.settle(Promise.all(boots.map(({ started }) => started)));
      await write(stale);
      await swarm.advance(10_000);
    },
    takeClaim: () => write(other),
  };
}

export async function lostClaim(seed: number, { read, inFlight }: LostClaim): Promise<Outcome> {
  const { swarm, calls, stale, startWorker, takeClaim } = unlinkedNodes(seed);

  async function run(): Promise<void> {
    await startWorker();
    const deliver = swarm.database.holdResults(stale.key);
    if (inFlight !== 'nothing')
      void calls.send(stale, LOST_CLAIM_NAME, inFlight === 'a save' ? 'append' : 'read');
    await swarm.advance(STATEMENT_MS);
    await takeClaim();
    await swarm.advance(1);
    const reply = calls.send(stale, LOST_CLAIM_NAME, read);
    await swarm.advance(STATEMENT_MS);
    deliver();
    await swarm.settle(reply);
    // The read may fail, but the worker must recover.
    const next = await swarm.settle(calls.send(stale, LOST_CLAIM_NAME, 'peek', 30_000));
    if (next instanceof Error) throw next;
  }

  return outcomeOf(swarm, {
    run,
    get violations() {
      return calls.violations;
    },
  });
}
