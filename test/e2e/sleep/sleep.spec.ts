// `npm run test:soak -- sleep` runs a longer version of this test.
import { expect, it, onTestFinished } from 'vitest';
import { startDatabase } from '../support/databases.js';
import { Sleepers } from '../support/sleepers.js';

it('delivers each message to sleeping workers once, and their reminders after a full cluster restart', async () => {
  const sleepers = new Sleepers(await startDatabase('sqlite'));
  onTestFinished(() => sleepers.end());
  await sleepers.start(2);
  await sleepers.visitAll(4_000);
  expect(await sleepers.remindDuringStop(100, 1_000)).toBe(100);
});
