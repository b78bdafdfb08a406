import { readFileSync, writeFileSync } from 'node:fs';
import { cases } from './cases/index.js';
import { environment } from './harness/environment.js';
import { Bench } from './harness/bench.js';
import { type BenchOptions, parseOptions, USAGE } from './harness/options.js';
import { printProfiles } from './harness/profile.js';
import { FIGURES_OF, type Results, withFigures } from './harness/readme.js';
import { printCase, printEnvironment, toJson } from './harness/report.js';

const options = parseOptions(process.argv.slice(2));
if (!options) {
  console.log(`${USAGE}\n\nCases: ${cases.map(({ id }) => id).join(', ')}`);
  process.exit(2);
}

if (options.readme !== undefined) {
  const results = JSON.parse(readFileSync(options.readme, 'utf8')) as Results;
  for (const [page, figuresOf] of FIGURES_OF) {
    writeFileSync(page, withFigures(readFileSync(page, 'utf8'), figuresOf(results)));
    console.log(`updated ${page}`);
  }
  process.exit(0);
}

const bench = new Bench(options);
const began = performance.now();
const before = environment();
printEnvironment(before, options);

for (const benchCase of cases) {
  if (!bench.wantsCase(benchCase)) continue;
  const caseBegan = tookS();
  const rows = await bench.run(benchCase);
  printCase(benchCase, rows);
  console.log(`  took ${(tookS() - caseBegan).toFixed(0)} s`);
  // Save after every case, so that an interrupted run keeps its results.
  if (options.json !== undefined) keep(options.json);
}

console.log(
  `\n${bench.rows.length} rows in ${tookS().toFixed(0)} s; load average ${environment().loadAverage.join(', ')}`,
);
if (options.json !== undefined) console.log(`written to ${options.json}`);
if (options.profile !== undefined) printProfiles(options.profile);

const missing = bench.rows.filter(({ notMeasured }) => notMeasured !== undefined).length;
if (missing > 0) console.log(`${missing} rows could not be measured`);
if (bench.rows.length === 0) console.log(`no row begins with ${options.only.join(' or ')}`);
process.exit(missing > 0 || bench.rows.length === 0 ? 1 : 0);

function tookS(): number {
  return (performance.now() - began) / 1000;
}

function keep(json: string): void {
  const { repeats } = options as BenchOptions;
  writeFileSync(json, toJson({ before, after: environment(), tookS: tookS(), repeats, rows: bench.rows }));
}
