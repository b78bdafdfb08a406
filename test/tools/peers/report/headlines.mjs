// The README's figures, and the table of ratios in docs/reference/performance.md. Both throw if the results lack a row.
import { IN_FLIGHT, LOADS } from '../harness/loads.mjs';
import { figure } from './figure.mjs';
import { markdownTable } from './markdown-table.mjs';
import { median, medianOf } from './median.mjs';

/** Each comparison is a label, and the names of two rows of one group. */
const COMPARISONS = [
  ['With an idempotency key', 'swarm-keyed', 'postgres-update', 'One SQL statement, no actors'],
  ['The same, waking a sleeping worker', 'swarm-wakes', 'postgres-update', 'One SQL statement, no actors'],
  ['With an idempotency key', 'swarm-keyed', 'floor', 'The floor'],
  ['With an idempotency key', 'swarm-keyed', 'effect-persisted', 'Effect cluster, persisted messages'],
  ['With an idempotency key, over HTTP', 'swarm-keyed-http', 'restate-http', 'Restate'],
  ['Without a key', 'swarm-postgres', 'effect', 'Effect cluster'],
  ['Without a key', 'swarm-postgres', 'rivet', 'Rivet, forced to save each call'],
  ['Without a key, over HTTP', 'swarm-postgres-http', 'rivet-http', 'Rivet, forced to save each call'],
  ['A workflow of three steps', 'swarm-task-http', 'restate-workflow-http', 'Restate'],
  ['A workflow of three steps', 'swarm-task-http', 'dbos-http', 'DBOS'],
  ['One process with SQLite', 'swarm-sqlite-http', 'workerd-http', 'workerd'],
  ['Without a store, replicated in memory', 'swarm-memory', 'redlock', 'A Redis lock, no replica'],
];

/** Returns the README's paragraphs. */
export function headlinesOf({ node, machine, groups }) {
  const row = rowOf(groups, 'swarm-keyed');
  const ratio = (ours, theirs, load = 'awake') => ratioOf(groups, ours, theirs, load);
  const toSql = (load) => ratio('swarm-keyed', 'postgres-update', load);
  const toRivet = (load) => ratio('swarm-postgres-http', 'rivet-http', load);
  const toWorkflow = (load) => ratio('swarm-task-http', 'restate-workflow-http', load);
  const toRestate = (load) => ratio('swarm-keyed-http', 'restate-http', load);
  return [
    `**${figure(medianOf(row, 'awake'))} calls per second** to awake workers on three nodes, with ${IN_FLIGHT} in flight, each committed to PostgreSQL with its idempotency key (\`npm run bench:peers\`, version ${row.version.split(' ').at(-1)}). It's ${figure(medianOf(row, 'new'))} if each call creates its worker.`,
    `**${toRestate('awake')} the rate of Restate for awake workers, and ${toRestate('new')} for new ones,** with both behind HTTP. Without a key, it's ${toRivet('awake')} and ${toRivet('new')} that of Rivet, if Rivet is forced to save each call, which isn't its default. A workflow has ${toWorkflow('awake')} and ${toWorkflow('new')} Restate's rate.`,
    `**${toSql('awake')} the rate of one SQL statement** that does the same without actors. It's ${toSql('new')} for new workers, ${toSql('alone')} with one call in flight, and ${toSql('one')} if all calls go to one worker.`,
    `For these rates, all processes shared ${machine.cores} cores (${machine.cpu}), on Node.js ${node}. See [all figures and the method](docs/reference/performance.md).`,
  ];
}

/** Returns the paragraphs of the section with all ratios. */
export function ratiosOf({ groups }) {
  return [
    '### Ratios',
    "This table divides nestjs-swarm's calls per second by the other system's in each round. It has the medians of those ratios, which can differ from the ratios of the medians below:",
    markdownTable(
      ['Call', 'Compared with', ...LOADS.map(({ title }) => title)],
      COMPARISONS.map(([label, ours, theirs, system]) =>
        [label, system].concat(LOADS.map(({ name }) => ratioOf(groups, ours, theirs, name))),
      ),
    ),
  ];
}

/** Divides the samples of each round, which met the same machine, and returns the median. */
function ratioOf(groups, ours, theirs, load) {
  const [own, other] = [ours, theirs].map((name) => rowOf(groups, name).samples[load]);
  if (!own || !other) return '';
  const ratio = median(own.map(({ callsPerS }, round) => callsPerS / other[round].callsPerS));
  return `${ratio < 10 ? ratio.toPrecision(2) : Math.round(ratio)}×`;
}

function rowOf(groups, name) {
  const row = groups.flatMap(({ rows }) => rows).find((one) => one.name === name);
  if (!row) throw new Error(`the results have no row "${name}"`);
  return row;
}
