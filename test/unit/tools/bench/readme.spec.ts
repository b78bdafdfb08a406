import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { FIGURES_OF, withFigures, type Results } from '../../../tools/bench/harness/readme.js';

const results = JSON.parse(readFileSync('test/tools/bench/results.json', 'utf8')) as Results;

describe('the benchmark tables', () => {
  it.each([...FIGURES_OF])('match the recorded results in %s', (page, figuresOf) => {
    const text = readFileSync(page, 'utf8');
    expect(withFigures(text, figuresOf(results))).toBe(text);
  });

  it('have at least five samples per row, with baselines from the same run', () => {
    expect(results.repeats).toBeGreaterThanOrEqual(5);
    for (const peer of ['bare node:net echo', '@nestjs/microservices TCP', 'Moleculer TCP']) {
      const rows = results.rows.filter(({ title }) => title.startsWith(peer));
      expect(rows.length).toBeGreaterThan(0);
      for (const { samples } of rows) expect(samples).toHaveLength(results.repeats);
    }
  });
});
