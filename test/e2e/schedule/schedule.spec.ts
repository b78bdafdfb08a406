// `npm run test:soak -- schedule` runs a longer version of this test.
import { expect, it, onTestFinished } from 'vitest';
import { ScheduledRuns } from '../support/scheduled-runs.js';

it('runs a cron job once per due time while processes are killed and replaced', async () => {
  // Each step follows a run immediately, so it's over long before the next due time.
  const runs = new ScheduledRuns({ EXPRESSION: '*/3 * * * * *' }, 3_000);
  onTestFinished(() => runs.end());
  await runs.begin(3);
  // The first process may have run the job alone, so count from the moment at which each step ends.
  const more = (dueTimes: number) => runs.until(runs.tally().dueTimes + dueTimes);
  await more(2);
  await runs.killHost();
  await more(3);
  await runs.replace();
  await more(3);
  expect(runs.tally()).toMatchObject({ twice: [], missed: [], lost: [] });
});
