import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { differencesOf } from '../../tools/counts/compare.mjs';

const RECORDED = { call: { calls: 200, bytes: 5_000 } };

it('accepts counts within the margins', () => {
  expect(differencesOf(RECORDED, { call: { calls: 203, bytes: 4_900 } })).toEqual([]);
});

it.each([
  ['5% more calls', { call: { calls: 210, bytes: 5_000 } }, ['call: 210 calls instead of 200']],
  ['5% more bytes', { call: { calls: 200, bytes: 5_250 } }, ['call: 5250 bytes instead of 5000']],
  [
    'a gain that would hide the next loss',
    { call: { calls: 190, bytes: 5_000 } },
    ['call: 190 calls instead of 200'],
  ],
  ['a renamed operation', { cast: RECORDED.call }, ['call: is no longer counted', "cast: isn't recorded"]],
])('reports %s', (_, counted, differences) => {
  expect(differencesOf(RECORDED, counted)).toEqual(differences);
});

it('has counts for each version of Node.js in CI', () => {
  const [, versions] = /node: (\[.*\])/.exec(readFileSync('.github/workflows/ci.yml', 'utf8'))!;
  const records = JSON.parse(readFileSync('test/tools/counts/counts.json', 'utf8')) as object;
  expect(Object.keys(records).map(Number)).toEqual(JSON.parse(versions!));
});
