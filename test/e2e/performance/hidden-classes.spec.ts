// See `lib/common/collections/with-properties.ts` for why V8 can create a hidden class per object, and what
// it costs.
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { databaseKinds, startDatabase } from '../support/databases.js';
import { combinations } from '../../support/combinations.js';

const APP = fileURLToPath(new URL('../../../build/test/e2e/apps/worker-lives.app.js', import.meta.url));
const WORKERS = 900;
/** A per-worker hidden class would exceed this, because a third of the workers move and half fail over. */
const MAX_CLASSES = WORKERS / 6;

/** Runs the application and counts the hidden classes that V8 created, by added field and source line. */
async function hiddenClasses(database: string): Promise<Map<string, number>> {
  const folder = mkdtempSync(join(tmpdir(), 'hidden-classes-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const file = join(folder, 'v8.log');
  const flags = ['--log-maps', '--no-log-maps-details', '--no-logfile-per-isolate', `--logfile=${file}`];
  const env = { ...process.env, DATABASE: database, WORKERS: String(WORKERS) };
  await promisify(execFile)(process.execPath, [...flags, APP], { env });
  const log = readFileSync(file, 'utf8');
  const start = log.indexOf(',modulesAreLoaded');
  expect(start).toBeGreaterThan(0);
  const counts = new Map<string, number>();
  for (const [, line, field] of log.slice(start).matchAll(/^map,Transition,.*,(\d+),\d+,\w*,(\w+)$/gm)) {
    const place = `"${field}" in line ${line}`;
    counts.set(place, (counts.get(place) ?? 0) + 1);
  }
  return counts;
}

it.each(combinations(['copies', ...databaseKinds] as const, 'copies', 'postgres'))(
  'creates no per-worker hidden classes in starts, calls, moves, or failovers with %s',
  async (kind) => {
    const counts = await hiddenClasses(kind === 'copies' ? '' : await startDatabase(kind));
    expect(counts.size).toBeGreaterThan(100);
    expect(Object.fromEntries([...counts].filter(([, count]) => count > MAX_CLASSES))).toEqual({});
  },
);
