// The README's table, which compares rates as ratios. The rates themselves are in docs/reference/performance.md.

/** Each comparison is a label, and the names of two rows of one group. */
const COMPARISONS = [
  ['With an idempotency key', 'swarm-keyed', 'postgres-update', 'One SQL statement, no actors'],
  ['The same, waking a sleeping worker', 'swarm-wakes', 'postgres-update', 'One SQL statement, no actors'],
  ['With an idempotency key, over HTTP', 'swarm-keyed-http', 'restate-http', 'Restate'],
  ['Without a key', 'swarm-postgres', 'effect', 'Effect cluster'],
  ['Without a key', 'swarm-postgres', 'rivet', 'Rivet'],
  ['A workflow of three steps', 'swarm-task-http', 'restate-workflow-http', 'Restate'],
  ['A workflow of three steps', 'swarm-task-http', 'dbos-http', 'DBOS'],
  ['Without a store, replicated in memory', 'swarm-memory', 'redlock', 'A Redis lock, no replica'],
];

/** Returns the table and its introduction. Throws if the results lack one of its rows. */
export function headlinesOf({ node, machine, method, groups }) {
  const rateOf = (name, inFlight) => {
    const row = groups.flatMap(({ rows }) => rows).find((one) => one.name === name);
    if (!row) throw new Error(`the results have no row "${name}"`);
    return row.medians[inFlight].callsPerS;
  };
  const head = ['Call', 'Compared with', ...method.inFlight.map((count) => `${count} in flight`)];
  const body = COMPARISONS.map(([label, ours, theirs, system]) =>
    [label, system].concat(
      method.inFlight.map((count) => `${(rateOf(ours, count) / rateOf(theirs, count)).toPrecision(2)}×`),
    ),
  );
  return [
    `The table divides the [production module](docs/start/production.md)'s calls per second by the other system's, from one run on ${machine.cpu} with ${machine.cores} shared cores and Node.js ${node}. ` +
      'See the [rates, guarantees, and method](docs/reference/performance.md#compared-with-other-systems).',
    [head, head.map(() => '---'), ...body].map((cells) => `| ${cells.join(' | ')} |`).join('\n'),
  ];
}
