// The database loses its synchronous replica, so a commit times out although it's visible. Then the node crashes, and the database fails
// over to that replica. Whatever was acknowledged in between must have survived (guarantees P10 and P15).
import { COLLECTION_LEDGER, PLAIN_LEDGER } from '../harness/ledger-forms.js';
import { ListCalls } from '../harness/list-calls.js';
import { SimulatedSwarm } from '../harness/simulated-swarm.js';
import { storedLists } from '../harness/stored-lists.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NAME = 'List-0';
/** Long enough for a statement to time out and be repeated. */
const AWAY_MS = 14_000;

export const UNCONFIRMED_WRITES = ['a field', 'an entry', 'a deletion'] as const;

export async function lostReplica(
  seed: number,
  write: (typeof UNCONFIRMED_WRITES)[number],
): Promise<Outcome> {
  const form = write === 'an entry' ? COLLECTION_LEDGER : PLAIN_LEDGER;
  const swarm = new SimulatedSwarm({
    seed,
    hasDatabase: true,
    definitions: (app) => storedLists(app, { form }),
  });
  const calls = new ListCalls(swarm);
  const found: string[] = [];

  async function run(): Promise<void> {
    const { node, started } = swarm.boot();
    await swarm.settle(started);
    await swarm.settle(calls.send(node, NAME, 'append'));
    const { database, scheduler } = swarm;
    let isDeleted = false;
    if (write === 'a deletion') {
      const marks = (): number =>
        database.otherRows.filter((row) => 'type' in row && row.type === '@deleted').length;
      const before = marks();
      node.kernel.unregister(NAME).then(
        (result) => (isDeleted = result),
        (error: unknown) => swarm.log(`unregister failed: ${String(error)}`),
      );
      // The replica still gets the deletion mark, which is written first.
      await scheduler.runUntil(() => marks() > before, AWAY_MS);
    } else void calls.send(node, NAME, 'append', AWAY_MS);
    const failOver = database.loseReplica();
    await swarm.advance(AWAY_MS);
    swarm.crash(node, true);
    failOver();
    if (isDeleted && database.table.has(NAME))
      found.push(`P15: "${NAME}" is back after unregister returned true`);
    const next = swarm.boot();
    await swarm.settle(next.started);
    const reply = await swarm.settle(calls.send(next.node, NAME, 'append', 60_000), 60_000);
    if (reply instanceof Error) throw reply;
  }

  return outcomeOf(swarm, {
    run,
    get violations() {
      return [...found, ...calls.violations];
    },
  });
}
