// The long version of `test/e2e/sleep/sleep.spec.ts`. It also measures the memory and latency of sleeping workers.
import { Pool } from 'pg';
import { expect, it, onTestFinished } from 'vitest';
import { currentDatabaseKinds, databaseKinds, startDatabase, startServer } from '../e2e/support/databases.js';
import { type CallTimes, Sleepers } from '../e2e/support/sleepers.js';
import { waitUntil } from '../support/wait-until.js';

const VISITS_MS = 5 * 60_000;
const STOPPED_MS = 60_000;
const NAMES = 1_000_000;
const AWAKE = 10_000;
/**
 * The number of wake-and-sleep rounds. They're run first with the same workers, and then with new ones in
 * each round.
 */
const TURNS = 7;
const TIMED = 900;
/** The latency allowance for other processes on the machine. */
const HELD_UP_MS = 0.3;

it(`handles each message exactly once during ${VISITS_MS / 60_000} minutes of random load`, async () => {
  const sleepers = new Sleepers(await startDatabase(databaseKinds[0]!));
  onTestFinished(() => sleepers.end());
  await sleepers.start(3);
  await sleepers.visitAll(VISITS_MS);
});

it.each(currentDatabaseKinds)(
  `runs 1,000 reminders in %s that came due during a ${STOPPED_MS / 1_000}-second full cluster outage`,
  async (kind) => {
    const sleepers = new Sleepers(await startDatabase(kind));
    onTestFinished(() => sleepers.end());
    await sleepers.start(3);
    expect(await sleepers.remindDuringStop(1_000, STOPPED_MS)).toBe(1_000);
  },
);

it.runIf(databaseKinds.includes('postgres'))(
  `uses memory only for the ${AWAKE} awake workers out of ${NAMES}, and wakes them quickly`,
  async () => {
    const { port } = await startServer('postgres');
    const sleepers = new Sleepers(`postgres:${port}`, { IDLE_MS: '2000' });
    const pool = new Pool({ host: '127.0.0.1', port, user: 'postgres', database: 'postgres' });
    onTestFinished(async () => {
      await sleepers.end();
      await pool.end();
    });
    await sleepers.start(3);
    await sleepers.first.ask('remind', ['first'], Date.now());
    await pool.query(
      `insert into swarm.workers (cluster, name, type, groups, state, revision, fence, node, registration, format)
       select $1, 'name-' || number, 'sleeper', '[]', '{"total":1}', 1, 1, 'nobody', 'r' || number, 1
       from generate_series(1, ${NAMES}) as number`,
      [sleepers.swarm.cluster],
    );
    await pool.query('vacuum analyze swarm.workers');

    /** Wakes `AWAKE` workers, and returns the total heap size of all nodes in MB. */
    const memoryWith = async (firstName: number): Promise<number> => {
      const names = Array.from({ length: AWAKE }, (_, index) => `name-${firstName + index}`);
      await sleepers.first.ask('wake', names);
      const heaps = await sleepers.swarm.all<number>('heap');
      await waitUntil(async () => (await sleepers.first.ask('count')) === 0, 'all are asleep', 60_000);
      return heaps.reduce((sum, heap) => sum + heap, 0) / 1e6;
    };
    let [same, others] = [0, 0];
    for (let turn = 0; turn < TURNS; turn++) same = await memoryWith(1);
    for (let turn = 1; turn <= TURNS; turn++) others = await memoryWith(turn * AWAKE + 1);

    const names = Array.from({ length: TIMED }, (_, index) => `name-${NAMES - index}`);
    const times = await sleepers.first.ask<CallTimes[]>('times', names, port);
    const medianOf = (call: keyof CallTimes): number => median(times.map((time) => time[call]));
    const [byClass, byName] = [medianOf('asleepByClass'), medianOf('asleepByName')];
    const [awake, update] = [medianOf('awake'), medianOf('update')];
    console.log(
      `MB of three nodes: ${same.toFixed(1)} with the same workers each time, ${others.toFixed(1)} with others. ` +
        `Median ms: call to a sleeping name ${byClass.toFixed(2)}, without its class ${byName.toFixed(2)}, to one awake ${awake.toFixed(2)}, UPDATE ${update.toFixed(2)}`,
    );
    expect(others / same).toBeLessThan(1.1);
    expect(byClass).toBeLessThan(2 * update + awake + HELD_UP_MS);
    expect(byName).toBeLessThan(2 * update + awake + HELD_UP_MS);
  },
);

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)]!;
}
