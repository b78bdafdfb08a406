// `npm run test:soak -- stored` runs a longer version of this test.
import { expect, it, onTestFinished } from 'vitest';
import { currentDatabaseKinds, startDatabase } from '../support/databases.js';
import { combinations } from '../../support/combinations.js';
import { Tallies } from '../support/tallies.js';

it.each(combinations(currentDatabaseKinds, 'postgres'))(
  'loses no acknowledged change on %s when one process and then all processes are killed',
  async (kind) => {
    const tallies = new Tallies({ DATABASE: await startDatabase(kind) });
    onTestFinished(() => tallies.end());
    await tallies.begin(3, 'stores');
    await tallies.kill('stores');
    const outcomes = await tallies.finish('ERR_SWARM_CALL_INTERRUPTED');
    expect(await tallies.restartCluster('stores')).toEqual(outcomes.map(({ found }) => found));
  },
);
