// The performance gate. `npm run counts` compares the work per operation with `counts.json`, and
// `npm run counts -- --update` records it again for every version of Node.js in that file.
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { compile } from '../compile.mjs';
import { nodeOf } from '../with-node.mjs';
import { differencesOf } from './compare.mjs';

const RECORDS = new URL('counts.json', import.meta.url);
const PROGRAMS = ['test/tools/counts/main', 'test/tools/counts/keyed-calls'];
const V8_FLAGS = [
  // Optimized code inlines calls and omits allocations, and when it arrives depends on the machine's load.
  '--max-opt=0',
  // No garbage may be collected during a sample.
  ...[
    '--expose-gc',
    '--min-semi-space-size=128',
    '--max-semi-space-size=128',
    '--initial-old-space-size=2048',
    '--no-incremental-marking',
  ],
];
const HUNG_AFTER_MS = 600_000;

const { values } = parseArgs({ options: { update: { type: 'boolean' } } });
const records = JSON.parse(readFileSync(RECORDS, 'utf8'));
const compiled = compile(
  PROGRAMS.map((program) => `${program}.ts`),
  'counts',
);

if (values.update) update();
else check(process.versions.node.split('.')[0]);

function update() {
  for (const major of Object.keys(records)) {
    const counted = countWith(major);
    print(major, records[major], counted);
    records[major] = counted;
  }
  // One line per operation keeps a change readable.
  const json = JSON.stringify(records, undefined, 2).replaceAll(/\{[^{}]+\}/g, (counts) =>
    counts.replaceAll(/\s+/g, ' '),
  );
  writeFileSync(RECORDS, `${json}\n`);
}

function check(major) {
  if (!records[major])
    throw new Error(`the counts are recorded only for Node.js ${Object.keys(records).join(', ')}`);
  const counted = countWith(major);
  print(major, records[major], counted);
  const differences = differencesOf(records[major], counted);
  if (differences.length === 0) return;
  console.log(`\n${differences.join('\n')}`);
  console.log(
    "\nIf that's intended, run `npm run counts -- --update`, and say in your commit why a count has risen.",
  );
  process.exitCode = 1;
}

function countWith(major) {
  const options = { encoding: 'utf8', timeout: HUNG_AFTER_MS, stdio: ['ignore', 'pipe', 'inherit'] };
  const run = (program) =>
    execFileSync(nodeOf(major), [...V8_FLAGS, join(compiled, `${program}.js`)], options);
  return Object.assign(...PROGRAMS.map((program) => JSON.parse(run(program))));
}

function print(major, recorded, counted) {
  console.log(`${`Node.js ${major}`.padEnd(42)}${'calls'.padStart(8)}${'bytes'.padStart(17)}`);
  for (const [title, counts] of Object.entries(counted)) {
    const cells = Object.entries(counts).map(([unit, now]) => {
      const percent = (now / recorded[title]?.[unit] - 1) * 100;
      const change = Math.abs(percent) >= 0.05 ? `${percent > 0 ? '+' : ''}${percent.toFixed(1)}%` : '';
      return String(now).padStart(8) + change.padStart(9);
    });
    console.log(title.padEnd(42) + cells.join(''));
  }
}
