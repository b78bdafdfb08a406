// `npm run test:state` runs longer versions of these tests.
import { afterEach, beforeEach, it } from 'vitest';
import { Tallies } from '../support/tallies.js';

let tallies: Tallies;

beforeEach(() => {
  tallies = new Tallies();
});
afterEach(() => tallies.end());

it('loses no acknowledged change when three processes are killed in turn', async () => {
  await tallies.begin(3, 'keeps');
  for (let kill = 0; kill < 3; kill++) await tallies.kill();
  await tallies.finish('ERR_SWARM_NODE_UNAVAILABLE');
});

it('migrates from @OnHandoff hooks to state fields in two deploys without a failed call or a lost change', async () => {
  await tallies.begin(2, 'packs on 0.1.0');
  await tallies.deploy('packs');
  await tallies.deploy('keeps');
  await tallies.finish();
});
