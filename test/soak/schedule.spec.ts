// The long version of `test/e2e/schedule/schedule.spec.ts`: runs cron jobs for ten minutes while processes are being
// killed.
import { setTimeout as passed } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { startServer } from '../e2e/support/databases.js';
import { ScheduledRuns } from '../e2e/support/scheduled-runs.js';

const MINUTES = Number(process.env['MINUTES'] ?? 10);
const KILL_EVERY_MS = 30_000;

/** Kills a random process every 30 seconds. */
async function killUntil(runs: ScheduledRuns, dueTimes: number): Promise<void> {
  let isOver = false;
  const over = runs.until(dueTimes).then(() => (isOver = true));
  for (;;) {
    await Promise.race([passed(KILL_EVERY_MS), over]);
    if (isOver) return;
    await runs.kill();
  }
}

it(`runs a job once per due time during ${MINUTES} minutes of crashes`, async () => {
  const [locks, store] = await Promise.all([startServer('redis'), startServer('redis')]);
  const eachSecond = new ScheduledRuns({ REDIS: String(locks.port), LOCK: 'true' });
  onTestFinished(() => eachSecond.end());
  const underQuorum = new ScheduledRuns(
    { REDIS: String(store.port), QUORUM: '2', EXPRESSION: '*/10 * * * * *' },
    10_000,
  );
  onTestFinished(() => underQuorum.end());

  await Promise.all([eachSecond.begin(3), underQuorum.begin(3)]);
  await Promise.all([killUntil(eachSecond, MINUTES * 60), killUntil(underQuorum, MINUTES * 6)]);

  const tallies = [
    ['@SwarmCron, each second', eachSecond.tally('swarm')],
    ['@SwarmCron with a quorum and a store, every ten seconds', underQuorum.tally('swarm')],
    ['@nestjs/schedule with redlock, each second', eachSecond.tally('lock')],
  ] as const;
  for (const [name, { dueTimes, twice, missed, lost }] of tallies) {
    console.log(
      `${name}: ${dueTimes} due times, ${twice.length} ran twice, ${missed.length + lost.length} didn't run`,
    );
    for (const one of lost) console.log(`  ${one}`);
  }
  for (const [name, tally] of tallies.slice(0, 2)) {
    expect(tally, name).toMatchObject({ twice: [], missed: [] });
    // Rarely, a kill happens after a run is recorded but before its first line executes.
    expect(tally.lost.length, name).toBeLessThanOrEqual(1);
    for (const one of tally.lost) expect(one).toMatch(/its outcome is unknown, .* during the run$/);
  }
});
