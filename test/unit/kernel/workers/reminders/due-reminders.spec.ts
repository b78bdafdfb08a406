import { expect, it } from 'vitest';
import { NoNodeAvailableError, UnknownWorkerTypeError } from '../../../../../lib/common/errors/index.js';
import {
  DueReminders,
  type DueRemindersParts,
} from '../../../../../lib/kernel/registration/due-reminders.js';
import { VirtualRuntime, VirtualScheduler } from '../../../../../lib/common/runtime/virtual-runtime.js';
import { QuietLogger } from '../../../../support/quiet.logger.js';

/** Returns what is logged in 50 seconds if 200 workers have due reminders and fail to start. */
async function linesFor(errorOf: (index: number) => Error): Promise<string[]> {
  const scheduler = new VirtualScheduler(() => 0.5);
  const logger = new QuietLogger();
  const names = Array.from({ length: 200 }, (_, index) => `${index}`);
  new DueReminders({
    runtime: new VirtualRuntime(scheduler),
    members: { isReporter: true } as DueRemindersParts['members'],
    index: { get: () => undefined } as unknown as DueRemindersParts['index'],
    storeConnection: { due: async (_, skip) => names.slice(skip) },
    logger,
    completeness: { isComplete: true },
    wake: (name) => Promise.reject(errorOf(Number(name))),
  }).start();
  await scheduler.advance(50_000);
  return logger.lines;
}

it('warns once for each worker class that was removed but still has due reminders', async () => {
  expect(await linesFor((index) => new UnknownWorkerTypeError(index % 2 ? 'Lamp' : 'Door'))).toEqual([
    expect.stringMatching(/WARN .* type Door/),
    expect.stringMatching(/WARN .* type Lamp/),
  ]);
});

it('limits the warnings about workers that fail to wake for a reminder', async () => {
  expect(await linesFor(() => new NoNodeAvailableError('below its quorum'))).toHaveLength(6);
});
