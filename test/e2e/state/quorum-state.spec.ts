import { afterEach, expect, it } from 'vitest';
import { Tallies } from '../support/tallies.js';

const tallies = new Tallies({ QUORUM: '2' });
afterEach(() => tallies.end());

it('loses no acknowledged change when the three processes of a quorum are killed in turn', async () => {
  await tallies.begin(3, 'keeps');
  for (let kill = 0; kill < 3; kill++) await tallies.kill();
  const outcomes = await tallies.finish('ERR_SWARM_CALL_INTERRUPTED');
  expect(Math.min(...outcomes.map(({ answered }) => answered))).toBeGreaterThanOrEqual(3);
});
