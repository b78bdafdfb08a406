import { setTimeout as lasts } from 'node:timers/promises';
import { whyNoServer } from '../../e2e/stores/support/database-server.js';
import { type NetworkSwarm, now } from '../support/network-swarm.js';
import type { Scenario } from '../support/scenario.js';

/**
 * A network partition involving three nodes and a database. If the nodes are split, 0 and 1 are on one side,
 * and 2 is on the other.
 */
interface Cut {
  readonly what: string;
  make(swarm: NetworkSwarm): Promise<void>;
}

const CUTS: readonly Cut[] = [
  {
    what: 'a split in which both sides reach the database',
    async make({ network }) {
      await Promise.all([network.separate(0, 2), network.separate(1, 2)]);
    },
  },
  {
    what: 'a split in which one side reaches the database',
    make: ({ network, database }) => network.partition([0, 1, database], [2]),
  },
  {
    what: 'a split in which neither side reaches the database',
    make: ({ network, database }) => network.partition([0, 1], [2], [database]),
  },
  {
    what: 'one node losing the database',
    make: ({ network, database }) => network.separate(2, database),
  },
  {
    what: 'all nodes losing the database',
    make: ({ network, database }) => network.partition([0, 1, 2], [database]),
  },
];

/** Longer than the statement timeout, so that nodes abandon the statements lost in the partition. */
const LONG_MS = 12_000;
/** Long enough that TCP's backoff delays the next retransmission by another minute. */
const OUTAGE_MS = 60_000;
/** Just long enough for nodes to be declared dead. */
const SHORT_MS = 5_000;

const base = { nodes: 3, size: 2, underLoad: true, store: 'postgres', keeps: ['ring-'] } as const;

async function cutFor(swarm: NetworkSwarm, { make }: Cut, ms: number): Promise<void> {
  await make(swarm);
  await lasts(ms);
  await swarm.network.heal();
  const healedAt = now();
  const reached = await Promise.all(
    swarm.alive.map(({ index }) => swarm.reached(index, 'stored-', healedAt)),
  );
  swarm.times['stored answer after the heal'] = Math.max(...reached);
}

function longScenario(store: 'postgres' | 'redis', cut: Cut): Scenario {
  const name = `keeps state in ${store === 'redis' ? 'Redis' : 'PostgreSQL'} through ${cut.what}`;
  return { ...base, store, name, isLong: true, run: (swarm) => cutFor(swarm, cut, LONG_MS) };
}

const scenarios: readonly Scenario[] = [
  {
    ...base,
    name: 'keeps state in PostgreSQL through a split, followed by one node losing the database',
    async run(swarm) {
      await cutFor(swarm, CUTS[0]!, SHORT_MS);
      await swarm.allUp();
      await cutFor(swarm, CUTS[3]!, SHORT_MS / 2);
    },
  },
  ...CUTS.map((cut) => longScenario('postgres', cut)),
  longScenario('redis', CUTS[0]!),
  // The full suite runs this one too, because here a start's claim outlasts its conflict.
  { ...longScenario('redis', CUTS[1]!), isLong: false },
  {
    ...base,
    name: 'keeps state in PostgreSQL through a one-minute database outage',
    isLong: true,
    run: (swarm) => cutFor(swarm, CUTS[4]!, OUTAGE_MS),
  },
];

/** The scenarios that use a store, limited to the databases that are installed. */
export const STORES = scenarios.filter(({ store }) => store && whyNoServer(store) === undefined);
