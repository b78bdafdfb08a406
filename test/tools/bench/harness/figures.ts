// The figures that the docs publish.

/** A line of a table. */
export interface Figure {
  readonly case: string;
  /** The title of the benchmark row. */
  readonly title: string;
  /** The description for readers. */
  readonly label: string;
  /** What the row's baseline is. If it's set, the table shows the ratio to it. */
  readonly baseline?: string;
}

/** A table with its heading and the conditions that its figures share. */
export interface Section {
  readonly heading: string;
  readonly introduction: string;
  readonly figures: readonly Figure[];
}

function of(id: string, title: string, label: string, baseline?: string): Figure {
  return { case: id, title, label, ...(baseline !== undefined && { baseline }) };
}

const MOVES = "`'moves'`";
const failover = (durability: string): string =>
  `10 k workers with durability '${durability}' answer after SIGKILL of their node`;

/** The figure that the README quotes. */
export const FAILOVER: Figure = of(
  'failover',
  'called workers reply after SIGKILL of a node with 50 k',
  'Time from `kill -9` of a node with 50,000 workers until a called one replies',
);

/** The tables of docs/reference/performance.md that follow those about calls. */
export const SECTIONS: readonly Section[] = [
  {
    heading: 'Encryption',
    introduction:
      'With a [`secret`](../operate/security.md#secret), nodes encrypt every write. These are the [echo calls](#calls) with a Buffer.',
    figures: [
      ['1 in flight', '50 B'],
      ['64 in flight', '50 B'],
      ['1 in flight', '64 KiB'],
      ['64 in flight', '64 KiB'],
    ].map(([width, size]) =>
      of(
        'calls',
        `call a worker elsewhere with a secret, Buffer, ${width}, ${size}`,
        `Calls with ${size}, ${width}`,
        'no secret',
      ),
    ),
  },
  {
    heading: 'The size of a state',
    introduction:
      "This is the CPU time per call of two nodes and their caller, without a store. `durability: 'moves'` saves nothing.",
    figures: [
      ...['200 B', '4 KiB'].map((size) =>
        of(
          'replication',
          `state that others hold, ${size}, 64 workers`,
          `A change to ${size}, 64 workers at once`,
          MOVES,
        ),
      ),
      of(
        'replication',
        'state that others hold, 200 B, not changed, 64 workers',
        'A call that leaves 200 B unchanged, 64 workers at once',
        MOVES,
      ),
      of(
        'read-only',
        'change beside 1 MB of state',
        'A lone change to a counter beside 1 MB',
        'only the counter',
      ),
      of(
        'read-only',
        'read-only call beside 1 MB of state',
        'A `@ReadOnly()` call beside 1 MB, 64 in flight',
        'only the counter',
      ),
    ],
  },
  {
    heading: 'Collections',
    introduction:
      'This is the CPU time for a [`SwarmMap`](../guides/state.md#collections) with 100,000 entries of 500 B.',
    figures: [
      ...['replicated', 'stored'].map((kind) =>
        of(
          'collections',
          `CPU of all nodes to change one entry, ${kind} collection, 50 MB`,
          `A lone change to one ${kind} entry, on all nodes`,
          'a map with one entry',
        ),
      ),
      of(
        'collections',
        'start from PostgreSQL of 50 MB: CPU of the new host',
        'A start from PostgreSQL, on the new host',
      ),
    ],
  },
  {
    heading: 'Failovers and deploys',
    introduction:
      'Moving workers competes with calls for the CPU, so on saturated cores, calls can time out. A lower [`handoff.concurrency`](options.md) reduces the delays, but makes a join take longer. These workers have no store, unless the row names one.',
    figures: [
      FAILOVER,
      of('postgres', failover('backup'), 'The same with 10,000, until all have replied'),
      of('postgres', failover('store'), 'The same with PostgreSQL'),
      of('drain', 'until the node has left, for 10 k workers', 'Handoff of 10,000 workers after SIGTERM'),
      of(
        'join',
        'all workers where they belong, after the node was seen up',
        'Rebalancing when a fourth node joins (10,000 workers, 10,000 calls per second)',
      ),
      of('join', 'longest pause of a name', 'The slowest call during that join'),
      of('join', 'longest pause of a name without a join', 'The slowest call in the second before it'),
      of('join', 'calls that failed', 'Calls that failed during that join'),
    ],
  },
  {
    heading: 'Streams, feeds, and groups',
    introduction: 'Subscribers and group members are spread over three nodes.',
    figures: [
      of('streams', 'stream from an Observable', 'Stream items of 20 B', 'Nest TCP'),
      of(
        'feeds',
        'feed of a replicated worker',
        'Feed events that reach 10,000 subscribers',
        'Redis pub/sub',
      ),
      of('groups', 'multiCall, until all answers are there', '`multiCall` to 1,000 members'),
    ],
  },
  {
    heading: 'Memory',
    introduction: 'A heap size is the growth after garbage collection, divided by the number of workers.',
    figures: [
      of('memory', 'registry, node without the workers: heap', 'Heap per name, on every node'),
      of(
        'memory',
        'registry and worker, node that runs them: heap',
        'Heap of a worker without state, on its host',
      ),
      of(
        'stored-sizes',
        'heap of an idle worker after one call',
        'Heap of a stored worker with a number and a task field',
      ),
      of(
        'gateway',
        'resident memory with 10,000 idle clients, each with a feed',
        'Resident memory of a gateway with 10,000 idle clients',
      ),
    ],
  },
];
