import { expect, it } from 'vitest';
import { SlowSources } from '../../../../lib/kernel/cluster/slow-sources.js';

it.each([
  ['roster', ['slow']],
  ['closing', []],
] as const)('after a refusal with the code %s, waits for %j', (code, awaited) => {
  const sources = new SlowSources({ now: () => 0 }, 30_000);
  sources.add('slow');
  for (const key of ['slow', 'fast'])
    sources.dialEnded(key, { kind: 'rejected', message: '', refusal: { code, about: 'b', message: '' } });
  expect(sources.awaited()).toEqual(awaited);
});
