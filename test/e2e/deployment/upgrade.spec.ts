import { expect, it, onTestFinished } from 'vitest';
import { startDatabase } from '../support/databases.js';
import { Tallies } from '../support/tallies.js';
import { Upgrade } from '../support/upgrade.js';

// `npm run test:soak -- upgrade` runs longer versions of these tests, each with every release and database.
it('upgrades four 0.1.0 nodes and rolls them back without a failed call or a lost change', async () => {
  const upgrade = new Upgrade({
    release: '0.1.0',
    counters: 800,
    quorumCounters: 200,
    largeCounters: 4,
    largeBytes: 1_024 * 1_024,
    callsPerSecond: 200,
  });
  onTestFinished(() => upgrade.end());
  await upgrade.begin();
  for (const build of ['current', 'released'] as const) {
    await upgrade.replace(build, 'new first', 'old first');
    await upgrade.useEachOther();
    await upgrade.replace(build, 'new first', 'old first');
  }
  expect((await upgrade.finish()).calls).toBeGreaterThan(1_000);
});

it('upgrades two 0.2.0 nodes on a store and rolls them back without a failed call or a lost change', async () => {
  const tallies = new Tallies({ DATABASE: await startDatabase('sqlite') });
  onTestFinished(() => tallies.end());
  await tallies.begin(2, 'stores on 0.2.0');
  await tallies.deploy('stores');
  await tallies.deploy('stores on 0.2.0');
  await tallies.finish();
});

it.each(['0.3.0', '0.4.0', '0.5.0'] as const)(
  'upgrades two %s nodes through crashes and rolls them back without a failed call or a lost change',
  async (release) => {
    const tallies = new Tallies();
    onTestFinished(() => tallies.end());
    await tallies.begin(2, `keeps and retries on ${release}`);
    for (let kill = 0; kill < 2; kill++) await tallies.kill('keeps and retries');
    await tallies.deploy(`keeps and retries on ${release}`);
    await tallies.finish();
  },
);

it('migrates from @OnHandoff hooks to state fields in two deploys without a failed call or a lost change', async () => {
  const tallies = new Tallies();
  onTestFinished(() => tallies.end());
  await tallies.begin(2, 'packs on 0.1.0');
  await tallies.deploy('packs');
  await tallies.deploy('keeps');
  await tallies.finish();
});
