// `npm run test:soak -- state` runs a longer version of this test.
import { it, onTestFinished } from 'vitest';
import { Tallies } from '../support/tallies.js';

it('loses no acknowledged change when three processes are killed in turn', async () => {
  const tallies = new Tallies();
  onTestFinished(() => tallies.end());
  await tallies.begin(3, 'keeps');
  for (let kill = 0; kill < 3; kill++) await tallies.kill();
  await tallies.finish('ERR_SWARM_CALL_INTERRUPTED');
});
