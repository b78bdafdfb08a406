import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { Row } from '../../../tools/bench/harness/bench-case.interface.js';
import { Bench } from '../../../tools/bench/harness/bench.js';
import { goals, rowOf, verdictsOf } from '../../../tools/bench/harness/goals.js';
import { parseOptions } from '../../../tools/bench/harness/options.js';
import type { Results } from '../../../tools/bench/harness/readme.js';

/** Returns the published rows. Their run wasn't a check, so its one echo row stands in for the paired echoes. */
function recorded(): Row[] {
  const { rows } = JSON.parse(readFileSync('test/tools/bench/results.json', 'utf8')) as Results;
  const { median } = rowOf(rows, 'B3', 'bare node:net echo, 64 in flight, 50 B')!.summary!;
  return rows.map((row) => Object.assign(row, { echoRates: row.samples.map(() => median) }));
}

/** Checks one row. `sample` and `echoRate` stand in for the measurements. */
async function check(id: string, title: string, sample: () => number, echoRate = () => 100_000) {
  const bench = new Bench(parseOptions(['--check'])!, { rate: async () => echoRate() });
  await bench.run({
    id,
    title,
    run: ({ measure }) => measure([{ rows: [{ title, unit: 'ms' }], sample: async () => [sample()] }], 1),
  });
  return verdictsOf(bench.rows).map(({ value, isMet }) => ({ value, isMet }));
}

const failing = (rows: readonly Row[]) =>
  verdictsOf(rows)
    .filter(({ isMet }) => !isMet)
    .map(({ goal }) => goal.title);

describe('the regression check', () => {
  it('finds every row in the recorded results, and accepts them', () => {
    expect(verdictsOf(recorded()).map(({ goal }) => goal.title)).toEqual(goals.map(({ title }) => title));
    expect(failing(recorded())).toEqual([]);
  });

  it('reports calls that have become three times slower', () => {
    const title = 'call a worker elsewhere, object, 64 in flight, 50 B';
    const slower = recorded();
    const { summary } = rowOf(slower, 'B3', title)!;
    Object.assign(summary!, { median: summary!.median / 3 });
    expect(failing(slower)).toEqual([title]);
  });

  it.each([
    ['B7', 'acknowledged additions that were lost'],
    ['B9', 'workers that lost their state'],
    ['B10', 'names without the additions of both sides'],
  ])('reports a loss in a single sample of %s', async (id, title) => {
    const losses = [0, 0, 0, 1, 0, 0];
    expect(await check(id, title, () => losses.shift()!)).toEqual([{ value: 1, isMet: false }]);
  });

  describe.each([
    { id: 'B3', title: 'call a worker here, 64 in flight', value: 4, at: (speed: number) => 400_000 * speed },
    {
      id: 'B4',
      title: 'multiCall, until all answers are there',
      value: 800,
      at: (speed: number) => 8 / speed,
    },
  ])('of $id, relative to echoes', ({ id, title, value, at }) => {
    it('ignores a machine that slows down during the run', async () => {
      let samples = 0;
      const speed = () => (samples < 3 ? 1 : 0.25);
      const sample = () => (samples++, at(speed()));
      expect(await check(id, title, sample, () => 100_000 * speed())).toEqual([{ value, isMet: true }]);
    });

    it('reports a library that has become twice as slow', async () => {
      expect(await check(id, title, () => at(0.5))).toMatchObject([{ isMet: false }]);
    });
  });
});
