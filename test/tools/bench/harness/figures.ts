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

const MOVES = "`durability: 'moves'`";
const BARE_UPDATE = 'one bare update per call';
const failover = (durability: string): string =>
  `10 k workers with durability '${durability}' answer after SIGKILL of their node`;

/** The figure that the README quotes. */
export const FAILOVER: Figure = of(
  'failover',
  'called workers reply after SIGKILL of a node with 50 k',
  'Time from `kill -9` of a node with 50,000 workers until a called one replies',
);

/** The tables of docs/reference/performance.md that follow the one about calls. */
export const SECTIONS: readonly Section[] = [
  {
    heading: 'Failovers and deploys',
    introduction: 'These workers have no store, unless the row names one.',
    figures: [
      FAILOVER,
      of(
        'postgres',
        failover('backup'),
        'Time from `kill -9` of a node until all of its 10,000 workers have replied again',
      ),
      of('postgres', failover('store'), 'The same with PostgreSQL, until each has acknowledged a write'),
      of('drain', 'until the node has left, for 10 k workers', 'Handoff of 10,000 workers after SIGTERM'),
    ],
  },
  {
    heading: 'Authentication overhead',
    introduction: 'With a [`secret`](../operate/security.md#secret), nodes authenticate every write.',
    figures: [
      ['1 in flight', '50 B'],
      ['64 in flight', '50 B'],
      ['64 in flight', '64 KiB'],
    ].map(([width, size]) =>
      of(
        'calls',
        `call a worker elsewhere with a secret, Buffer, ${width}, ${size}`,
        `Calls with a Buffer of ${size}, ${width}`,
        'no secret',
      ),
    ),
  },
  {
    heading: 'Replication overhead',
    introduction:
      'By default, state changes are [replicated to another node](without-a-store.md#performance). CPU time is summed over two nodes and their caller, with 64 calls in flight unless the row says otherwise.',
    figures: [
      ...['200 B', '4 KiB'].flatMap((size) =>
        ['1 worker', '64 workers'].map((workers) =>
          of(
            'replication',
            `state that others hold, ${size}, ${workers}`,
            `CPU time to change ${size} of state, ${workers}`,
            MOVES,
          ),
        ),
      ),
      of(
        'replication',
        'state that others hold, 200 B, not changed, 64 workers',
        'CPU time of a call that changes nothing',
        MOVES,
      ),
      of(
        'read-only',
        'change beside 1 MB of state',
        'CPU time to change a counter beside 1 MB of state, 1 in flight',
        'only the counter',
      ),
      of(
        'read-only',
        'read-only call beside 1 MB of state',
        'CPU time of a `@ReadOnly()` call beside 1 MB of state',
        'only a counter',
      ),
      ...['1 worker', '64 workers'].map((workers) =>
        of(
          'retries',
          `with retryCalls, ${workers}`,
          `CPU time of a change with [\`retryCalls\`](../guides/retries.md), ${workers}`,
          'no retries',
        ),
      ),
      of(
        'replication',
        'memory of a copy beyond its bytes',
        'Memory per replica, beyond the serialized state',
      ),
    ],
  },
  {
    heading: 'Store overhead',
    introduction:
      'These results use a [store](../guides/stores.md) on the same machine, and 200 B of state. The database is PostgreSQL, unless the row names another.',
    figures: [
      ...[1, 64].map((width) =>
        of(
          'postgres',
          `${width} in flight: calls that create a stored worker`,
          `Calls that create a stored worker, ${width} in flight`,
        ),
      ),
      // The comparison with other systems has the rates for 1 and 64, and those of wakes.
      ...[8, 256].map((width) =>
        of(
          'postgres',
          `${width} in flight: calls that change workers`,
          `Calls that change 64 workers, ${width} in flight`,
          BARE_UPDATE,
        ),
      ),
      ...['MySQL', 'MariaDB', 'MongoDB'].map((database) =>
        of(
          'other-stores',
          `${database}, 64 in flight: calls that change workers`,
          `${database}: calls that change 64 workers, 64 in flight`,
          BARE_UPDATE,
        ),
      ),
    ],
  },
  {
    heading: 'Collections',
    introduction:
      'These workers have one [`SwarmMap`](../guides/collections.md) with entries of 500 B. The store is PostgreSQL.',
    figures: [
      ...['replicated', 'stored'].map((kind) =>
        of(
          'collections',
          `CPU of all nodes to change one entry, ${kind} collection, 50 MB`,
          `CPU time to change one of 100,000 ${kind} entries, 1 in flight`,
          'a map with one entry',
        ),
      ),
      of(
        'collections',
        'PostgreSQL WAL to change one entry in 1 MB',
        "PostgreSQL's write-ahead log for one of 2,000 entries, between checkpoints",
      ),
      of(
        'collections',
        'PostgreSQL CPU per save, 64 in flight, one entry in 1 MB',
        "PostgreSQL's CPU time for that save, 64 in flight",
        'a tiny plain state',
      ),
      of('collections', 'iterate over 10 k values', 'Iterating over 10,000 values'),
      ...['move', 'failover', 'start from PostgreSQL'].flatMap((how) => [
        of(
          'collections',
          `${how} of 50 MB: CPU of the new host`,
          `The new host's CPU time for a ${how}, with 100,000 entries`,
        ),
        of('collections', `${how} of 50 MB: longest tick`, `The longest tick during that ${how}`),
      ]),
    ],
  },
  {
    heading: 'Streams, feeds, and groups',
    introduction: 'Subscribers and group members are spread over three nodes.',
    figures: [
      of('streams', 'stream from an Observable', 'Stream items of 20 B from an Observable', 'Nest TCP'),
      of(
        'streams',
        'stream from an async generator',
        'Stream items of 20 B from an async generator',
        'Nest TCP',
      ),
      of(
        'feeds',
        'feed of a replicated worker',
        'Feed events that reach all of 10,000 subscribers',
        'Redis pub/sub',
      ),
      of(
        'groups',
        'publish, until the last member has it',
        '`publish` to 1,000 members, until the last one receives it',
      ),
      of('groups', 'multiCall, until all answers are there', '`multiCall` to 1,000 members'),
    ],
  },
  {
    heading: 'The registry',
    introduction: 'These results come from three nodes, with workers that have no state fields.',
    figures: [
      of('register', 'register, 1 in flight', '`register`, one at a time', 'bare sockets'),
      of('register', 'register, 64 in flight', '`register`, 64 in flight'),
      of('register', 'unregister, 64 in flight', '`unregister` with 50,000 names registered, 64 in flight'),
      of('whereis', 'whereis, 100 k names', '`whereis` among 100,000 names, in random order', 'a `Map`'),
      of('memory', 'registry, node without the workers: heap', 'Memory per name on each node'),
      of(
        'memory',
        'registry and worker, node that runs them: heap',
        'Memory per name on its host, including a worker without state',
      ),
    ],
  },
  {
    heading: 'Membership changes',
    introduction:
      'Moving workers competes with calls for the CPU, above all on a new node. In the first 3 s of a join, batches therefore shrink if the replies take more than 75 ms, including the network. A drain always moves at full speed. Lowering [`handoff.concurrency`](options.md) reduces the delays, but makes a join take longer. On saturated cores, calls can time out.',
    figures: [
      of(
        'join',
        'all workers where they belong, after the node was seen up',
        'Rebalancing when a fourth node joins (10,000 replicated workers, 10,000 calls per second)',
      ),
      of('join', 'longest pause of a name', 'The slowest call during that join'),
      of('join', 'calls that failed', 'Calls that failed during that join'),
      of(
        'replication',
        'event loop, 50 k workers when a node joins: p99',
        'Added event loop delay (p99) when a third node joins 50,000 replicated workers',
      ),
      of(
        'loop-delay',
        'node that sends the registry: p99',
        'Added event loop delay (p99) while sending 100,000 registry rows',
      ),
      of(
        'heal',
        'until all registries are equal, with each name once',
        'Resolving 2,000 duplicate names after a partition into two pairs of nodes heals',
      ),
    ],
  },
];
