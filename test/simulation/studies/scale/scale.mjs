// `npm run study -- scale [--nodes 10,100] [--names 10] [--seed 1] …` measures the cost of clusters of
// these sizes in virtual time. Each case runs in its own process, using a fresh build.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';

import { compile } from '../../../tools/compile.mjs';

const USAGE = `npm run study -- scale [--nodes 10,100] [--names 10] [--seed 1]
  --budget 600       seconds of processor time after which a case is given up
  --rolling 100      nodes up to which a rolling start is measured too
  --markdown <file>  writes the table there as well
  --json <file>      writes all that was measured
  --profile <folder> writes a processor profile of each case`;
/**
 * A case that exceeds its budget reports its progress. If it doesn't, it's killed after a grace period that
 * allows for a busy machine.
 */
const GRACE_SECONDS = 120;
const GRACE_SHARE = 4;
/** The heap size. It has to hold an entire cluster. */
const HEAP_MIB = 16_384;
/**
 * A large young generation, because frames in flight between many nodes would survive many small collections.
 */
const YOUNG_MIB = 256;
/**
 * The heap size at which the first major collection runs. With a thousand nodes, a collection takes tens of
 * seconds of CPU time, so wait until about half of the heap is garbage. The memory reducer is disabled for
 * the same reason.
 */
const FIRST_LOOK_MIB = 8_192;

const options = read();
const sources = ['scale-case', 'scale-table'].map((name) => `test/simulation/studies/scale/${name}.ts`);
const entry = join(compile(sources, 'scale'), 'test/simulation/studies/scale/scale-case.js');
const { table } = await import(pathToFileURL(join(entry, '../scale-table.js')).href);
const results = [];
for (const nodes of options.nodes) {
  const result = await run('start', nodes);
  if (nodes <= options.rolling) {
    const rolling = await run('rolling', nodes);
    Object.assign(result, rolling, { unfinished: result.unfinished ?? rolling.unfinished });
  }
  results.push(result);
}
const text = table(results);
console.log(`\n${text}`);
if (options.markdown) writeFileSync(options.markdown, `${text}\n`);
if (options.json) writeFileSync(options.json, `${JSON.stringify(results, undefined, 2)}\n`);
process.exit(results.some(({ unfinished }) => unfinished) ? 1 : 0);

/** Runs one case in a child process, and returns the last result it printed. */
async function run(kind, nodes) {
  const { names, seed, budget, profile } = options;
  const began = performance.now();
  const child = spawn(
    process.execPath,
    [
      ...[
        '--expose-gc',
        `--max-old-space-size=${HEAP_MIB}`,
        `--min-semi-space-size=${YOUNG_MIB}`,
        `--max-semi-space-size=${YOUNG_MIB}`,
        `--initial-old-space-size=${FIRST_LOOK_MIB}`,
        '--no-memory-reducer',
        '--enable-source-maps',
      ],
      ...(profile
        ? ['--cpu-prof', `--cpu-prof-dir=${profile}`, `--cpu-prof-name=${kind}-${nodes}.cpuprofile`]
        : []),
      entry,
      JSON.stringify({ kind, nodes, names, seed, budgetSeconds: budget }),
    ],
    {
      stdio: ['ignore', 'pipe', 'inherit'],
      timeout: (budget * GRACE_SHARE + GRACE_SECONDS) * 1000,
      killSignal: 'SIGKILL',
    },
  );
  let output = '';
  child.stdout.on('data', (data) => (output += String(data)));
  const [code, signal] = await once(child, 'close');
  const seconds = ((performance.now() - began) / 1000).toFixed(0);
  const last = output.trimEnd().split('\n').findLast(isWhole);
  const result = last ? JSON.parse(last) : { nodes, names, seed };
  if (code !== 0) result.unfinished = whyDead(code, signal, seconds);
  console.log(
    `${kind} of ${nodes} nodes: ${seconds} s${result.unfinished ? `, UNFINISHED in ${result.unfinished}` : ''}`,
  );
  return result;
}

/** Returns true if the line is complete. A killed process may leave its last line truncated. */
function isWhole(line) {
  return line.startsWith('{') && line.endsWith('}');
}

function whyDead(code, signal, seconds) {
  return `its process, which ended with ${signal ?? code} after ${seconds} s`;
}

function read() {
  try {
    const { values } = parseArgs({
      options: {
        nodes: { type: 'string', default: '10,100' },
        names: { type: 'string', default: '10' },
        seed: { type: 'string', default: '1' },
        budget: { type: 'string', default: '600' },
        rolling: { type: 'string', default: '100' },
        markdown: { type: 'string' },
        json: { type: 'string' },
        profile: { type: 'string' },
      },
    });
    const nodes = values.nodes.split(',').map(Number);
    const [names, seed, budget, rolling] = [values.names, values.seed, values.budget, values.rolling].map(
      Number,
    );
    const isCount = (value) => Number.isSafeInteger(value) && value >= 0;
    if (
      nodes.every((count) => isCount(count) && count > 1 && count <= 2_000) &&
      [names, seed, budget, rolling].every(isCount)
    ) {
      if (values.profile) mkdirSync(values.profile, { recursive: true });
      return { ...values, nodes, names, seed, budget, rolling };
    }
  } catch {
    // Fall through to the usage message.
  }
  console.log(USAGE);
  process.exit(2);
}
