// The database that carries the links fails while every node writes to replicated lists. No acknowledged change may
// be lost (guarantee P10), although the nodes reconnect at different times.
import { RECONNECT_MS } from '../../../lib/protocol/transport.interface.js';
import { ListCalls } from '../harness/list-calls.js';
import { SimulatedSwarm } from '../harness/simulated-swarm.js';
import { storedLists } from '../harness/stored-lists.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NAMES = Array.from({ length: 12 }, (_, index) => `List-${index}`);
const WRITE_EVERY_MS = 500;

export function carriedLists(seed: number): SimulatedSwarm {
  return new SimulatedSwarm({
    seed,
    hasCarrier: true,
    definitions(app) {
      const list = storedLists(app, { isLinearizable: false, retryCalls: true }).get('List')!;
      return new Map([['List', { ...list, isStored: false }]]);
    },
  });
}

/**
 * @param affected how many of the three nodes lose the database
 * @param lateMs how long after the first of them the others reconnect
 */
export function carrierOutage(seed: number, affected: 1 | 2 | 3, lateMs = RECONNECT_MS): Promise<Outcome> {
  const swarm = carriedLists(seed);
  const calls = new ListCalls(swarm, false, true);
  const violations: string[] = [];
  const write = () =>
    Promise.all(swarm.nodes.flatMap((node) => NAMES.map((name) => calls.send(node, name, 'append'))));
  const writeFor = async (ms: number): Promise<void> => {
    for (const end = swarm.now + ms; swarm.now < end; await swarm.advance(WRITE_EVERY_MS)) void write();
  };
  const run = async (): Promise<void> => {
    await swarm.form(3);
    await writeFor(1_000);
    void write();
    await swarm.advance(10 * swarm.random());
    const [first, ...others] = [...swarm.nodes, ...swarm.nodes].slice(seed % 3, (seed % 3) + affected);
    for (const { key } of [first!, ...others]) swarm.carrier.disconnect(key);
    await writeFor(seed % 2 === 0 ? 12_000 : 500);
    swarm.carrier.reconnect(first!.key);
    await writeFor(lateMs);
    if (lateMs <= RECONNECT_MS && affected === 3 && first!.kernel.nodes().length < 3)
      violations.push('P1: a node was declared down during an outage');
    for (const { key } of others) {
      swarm.carrier.reconnect(key);
      if (lateMs > RECONNECT_MS) await writeFor(lateMs * swarm.random());
    }
    await writeFor(3_000);
    const failure = (await swarm.settle(write())).find((reply) => reply instanceof Error);
    if (failure) violations.push(`P7: a call failed after the outage: ${failure.message}`);
    violations.push(...calls.violations);
  };
  return outcomeOf(swarm, { violations, run });
}
