import { describe, it, onTestFinished } from 'vitest';
import type { AppEnvironment } from '../support/app-swarm.js';
import { RUNS_ALL_COMBINATIONS } from '../../support/combinations.js';
import { Audience } from '../support/audience.js';
import { databaseKinds, startDatabase } from '../support/databases.js';

async function deployAndKill(env: AppEnvironment): Promise<void> {
  const audience = new Audience(env);
  onTestFinished(() => audience.end());
  await audience.begin();
  await audience.deploy();
  for (let kill = 0; kill < 5; kill++)
    await audience.killHost(kill % 2 === 0 ? 'at any time' : 'during a handler');
  await audience.finish();
}

/** Starts PostgreSQL with delayed queries, so that a kill finds changes that haven't reached it yet. */
async function slowPostgres(): Promise<AppEnvironment> {
  return { DATABASE: await startDatabase('postgres'), QUERY_DELAY_MS: '20' };
}

describe("a feed, through a rolling deploy and five kills of its worker's node", () => {
  const withPostgres = it.runIf(RUNS_ALL_COMBINATIONS && databaseKinds.includes('postgres'));

  it('keeps subscribers equal to a replicated worker', () => deployAndKill({}));

  withPostgres('keeps subscribers equal to a worker on PostgreSQL', async () => {
    await deployAndKill(await slowPostgres());
  });

  withPostgres('keeps subscribers equal to a worker on PostgreSQL under a quorum', async () => {
    await deployAndKill({ ...(await slowPostgres()), QUORUM: '2' });
  });
});
