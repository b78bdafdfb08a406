// The README's figures, and the table of ratios in docs/reference/performance.md. Both throw if the results lack a row.
import { figure } from './figure.mjs';
import { markdownTable } from './markdown-table.mjs';

/** Each comparison is a label, and the names of two rows of one group. */
const COMPARISONS = [
  ['With an idempotency key', 'swarm-keyed', 'postgres-update', 'One SQL statement, no actors'],
  ['The same, waking a sleeping worker', 'swarm-wakes', 'postgres-update', 'One SQL statement, no actors'],
  ['With an idempotency key, over HTTP', 'swarm-keyed-http', 'restate-http', 'Restate'],
  ['Without a key', 'swarm-postgres', 'effect', 'Effect cluster'],
  ['Without a key', 'swarm-postgres', 'rivet', 'Rivet, forced to save each call'],
  ['A workflow of three steps', 'swarm-task-http', 'restate-workflow-http', 'Restate'],
  ['A workflow of three steps', 'swarm-task-http', 'dbos-http', 'DBOS'],
  ['Without a store, replicated in memory', 'swarm-memory', 'redlock', 'A Redis lock, no replica'],
];

/** Returns the README's paragraphs. */
export function headlinesOf({ node, machine, groups }) {
  const { medians, version } = rowOf(groups, 'swarm-keyed');
  const ratio = (ours, theirs, inFlight = 64) => ratioOf(groups, ours, theirs, inFlight);
  return [
    `**${figure(medians[64].callsPerS)} calls per second** on three nodes, with 64 in flight, each committed to PostgreSQL with its idempotency key (\`npm run bench:peers\`, version ${version.split(' ').at(-1)}).`,
    `**${ratio('swarm-keyed', 'postgres-update')} the rate of one SQL statement** that does the same without actors. It's ${ratio('swarm-keyed', 'postgres-update', 1)} with one call in flight, and ${ratio('swarm-wakes', 'postgres-update')} if each call wakes a sleeping worker.`,
    `**${ratio('swarm-keyed-http', 'restate-http')} the rate of Restate,** with both behind HTTP. Without a key, it's ${ratio('swarm-postgres', 'rivet')} that of Rivet, if Rivet is forced to save each call, which isn't its default.`,
    `For these rates, all processes shared ${machine.cores} cores (${machine.cpu}), on Node.js ${node}. See [all figures and the method](docs/reference/performance.md).`,
  ];
}

/** Returns the paragraphs of the section with all ratios. */
export function ratiosOf({ method: { inFlight }, groups }) {
  return [
    '### Ratios',
    "This table divides nestjs-swarm's calls per second by the other system's:",
    markdownTable(
      ['Call', 'Compared with', ...inFlight.map((count) => `${count} in flight`)],
      COMPARISONS.map(([label, ours, theirs, system]) =>
        [label, system].concat(inFlight.map((count) => ratioOf(groups, ours, theirs, count))),
      ),
    ),
  ];
}

function ratioOf(groups, ours, theirs, inFlight) {
  const rateOf = (name) => rowOf(groups, name).medians[inFlight].callsPerS;
  return `${(rateOf(ours) / rateOf(theirs)).toPrecision(2)}×`;
}

function rowOf(groups, name) {
  const row = groups.flatMap(({ rows }) => rows).find((one) => one.name === name);
  if (!row) throw new Error(`the results have no row "${name}"`);
  return row;
}
