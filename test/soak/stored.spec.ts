// The long version of `test/e2e/stores/restarts.spec.ts`: persisted state survives node crashes and database outages.
import { setTimeout as passed } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { currentDatabaseKinds, databaseKinds, startDatabase, startServer } from '../e2e/support/databases.js';
import { Tallies } from '../e2e/support/tallies.js';

const KILLS = 20;
const AWAY_MS = 60_000;

it.each(currentDatabaseKinds)(
  `keeps acknowledged changes in %s through ${KILLS} node crashes and a full cluster crash`,
  async (kind) => {
    const tallies = new Tallies({ DATABASE: await startDatabase(kind) });
    onTestFinished(() => tallies.end());
    await tallies.begin(3, 'stores');
    for (let kill = 0; kill < KILLS; kill++) await tallies.kill('stores');
    const outcomes = await tallies.finish('ERR_SWARM_CALL_INTERRUPTED', 'ERR_SWARM_NODE_UNAVAILABLE');
    expect(await tallies.restartCluster('stores')).toEqual(outcomes.map(({ found }) => found));
  },
);

it.each(databaseKinds.filter((kind) => kind === 'postgres' || kind === 'redis'))(
  `recovers automatically after %s is down for ${AWAY_MS / 1_000} seconds`,
  async (kind) => {
    const server = await startServer(kind);
    const tallies = new Tallies({ DATABASE: `${kind}:${server.port}` });
    onTestFinished(() => tallies.end());
    await tallies.begin(2, 'stores');
    await server.kill();
    await passed(AWAY_MS);
    await server.start();
    // `kill()` first waits until every worker replies.
    await tallies.kill('stores');
    await tallies.finish(
      'ERR_SWARM_CALL_INTERRUPTED',
      'ERR_SWARM_NODE_UNAVAILABLE',
      'ERR_SWARM_CALL_TIMEOUT',
    );
  },
);
