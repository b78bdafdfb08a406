import type { Row } from './bench-case.interface.js';
import type { Environment } from './environment.js';
import { FAILOVER, type Figure, SECTIONS } from './figures.js';
import type { Summary } from './stats.js';

/** The contents of a `--json` results file. */
export interface Results {
  readonly before: Environment;
  readonly repeats: number;
  readonly rows: readonly Row[];
}

const BEGIN = '<!-- figures: made by "npm run bench -- --readme file" of what --json wrote -->';
const END = '<!-- end of figures -->';

/**
 * Maps each page that has a generated section to the function that renders it. The functions throw if a row
 * wasn't measured.
 */
export const FIGURES_OF: ReadonlyMap<string, (results: Results) => string[]> = new Map([
  ['README.md', headline],
  ['docs/reference/performance.md', allFigures],
]);

function headline({ before, rows }: Results): string[] {
  const { summary, unit } = measured(rows, FAILOVER.case, FAILOVER.title);
  return [
    `**Failover in ${figure(summary.median, unit)}:** the time from \`kill -9\` of a node with 50,000 replicated workers until a called one replies` +
      ` (\`npm run bench\`, version ${before.versions['nestjs-swarm']}).`,
  ];
}

function allFigures({ before, repeats, rows }: Results): string[] {
  const { cpu, cores, versions } = before;
  return [
    `These are medians of ${repeats} samples from \`npm run bench\`, with nestjs-swarm ${versions['nestjs-swarm']} and Node.js ${versions['node']}, on ${cores} cores (${cpu}).` +
      " Each ratio compares samples that alternated with the baseline's.",
    '',
    '### Calls',
    '',
    "These are calls per second to a worker without state on another node, which echoes the message. No link is encrypted. The bare echo uses `node:net`. Nest's TCP transport and Moleculer send a string instead of a Buffer.",
    '',
    ...callTable(rows),
    '',
    '### Stores',
    '',
    "These are calls per second to 64 workers with 200 B of state. In parentheses is their ratio to one bare statement per call. A read [waits for one query](guarantees.md#linearizable-calls), which concurrent calls share. An empty cell isn't measured.",
    '',
    ...storeTable(rows),
    ...SECTIONS.flatMap(({ heading, introduction, figures }) =>
      ['', `### ${heading}`, '', introduction, ''].concat(tableOf(figures, rows)),
    ),
  ];
}

function tableOf(figures: readonly Figure[], rows: readonly Row[]): string[] {
  const lines = figures.map(({ case: id, title, label, baseline }) => {
    const { summary, unit, ratio } = measured(rows, id, title);
    const beside = baseline !== undefined && ratio ? ` (${times(ratio)} ${baseline})` : '';
    return `| ${label} | ${figure(summary.median, unit)}${beside} |`;
  });
  return ['| Measurement | Median |', '| --- | --- |', ...lines];
}

function measured(rows: readonly Row[], id: string, title: string): Row & { summary: Summary } {
  const row = rows.find((one) => one.case === id && one.title === title);
  if (!row?.summary) throw new Error(`the results have no row "${id} ${title}"`);
  return { ...row, summary: row.summary };
}

/**
 * Returns `page` with its generated section replaced by `lines`.
 *
 * @throws Error if the page has no section markers
 */
export function withFigures(page: string, lines: readonly string[]): string {
  const [from, to] = [page.indexOf(BEGIN), page.indexOf(END)];
  if (from < 0 || to < from) throw new Error(`the page has no section between "${BEGIN}" and "${END}"`);
  const section = ['<!-- prettier-ignore-start -->', '', ...lines, '', '<!-- prettier-ignore-end -->'];
  return [page.slice(0, from) + BEGIN, ...section, page.slice(to)].join('\n');
}

function callTable(rows: readonly Row[]): string[] {
  const table = [
    '| Message | In flight | Bare echo | nestjs-swarm | Ratio to echo | Nest TCP | Moleculer TCP |',
    '| --- | --- | --- | --- | --- | --- | --- |',
  ];
  for (const kind of ['Buffer', 'object']) {
    for (const size of ['50 B', '64 KiB']) {
      for (const width of [1, 64]) {
        const of = (what: string): Row | undefined =>
          rows.find(
            ({ case: id, title }) => id === 'calls' && title === `${what}, ${width} in flight, ${size}`,
          );
        const own = of(`call a worker elsewhere, ${kind}`);
        if (!own?.summary) continue;
        const peers = ['@nestjs/microservices TCP', 'Moleculer TCP'].map((peer) => of(`${peer}, ${kind}`));
        const message = `${kind === 'object' ? 'Object' : 'Buffer'}, ${size}`;
        const share = own.ratio ? times(own.ratio) : '';
        const echo = of(kind === 'object' ? 'JSON echo' : 'bare node:net echo');
        const cells = [message, width, rate(echo), rate(own), share, ...peers.map(rate)];
        table.push(`| ${cells.join(' | ')} |`);
      }
    }
  }
  return table;
}

function storeTable(rows: readonly Row[]): string[] {
  const cell = (database: string, width: number, what: string): string => {
    // PostgreSQL's writes come from the `postgres` case, whose rows don't name their database.
    const prefix = database === 'PostgreSQL' && what === 'workers' ? '' : `${database}, `;
    const row = rows.find(({ title }) => title === `${prefix}${width} in flight: calls that change ${what}`);
    return row?.ratio ? `${rate(row)} (${times(row.ratio)})` : '';
  };
  return [
    '| Database | Writes, 1 in flight | Writes, 64 | Reads, 1 | Reads, 64 |',
    '| --- | --- | --- | --- | --- |',
    ...['PostgreSQL', 'MySQL', 'MariaDB', 'MongoDB', 'Redis', 'SQLite'].map((database) => {
      const cells = ['workers', 'nothing'].flatMap((what) =>
        [1, 64].map((width) => cell(database, width, what)),
      );
      return `| ${[database, ...cells].join(' | ')} |`;
    }),
  ];
}

function times({ median }: Summary): string {
  return `${Number(median.toPrecision(2))}×`;
}

function rate(row: Row | undefined): string {
  return row?.summary ? rounded(row.summary.median) : '';
}

function figure(value: number, unit: Row['unit']): string {
  if (unit === '/s') return `${rounded(value)}/s`;
  if (unit === 'B' && value >= 1e6) return `${rounded(value / 1e6)} MB`;
  if (unit === 'calls' || unit === 'names') return rounded(value);
  return `${rounded(value)} ${unit}`;
}

/** Rounds to three significant digits, because runs aren't more reproducible than that. */
function rounded(value: number): string {
  if (value === 0) return '0';
  if (Math.abs(value) < 1) return value.toFixed(1);
  return Number(value.toPrecision(3)).toLocaleString('en-US', { maximumFractionDigits: 2 });
}
