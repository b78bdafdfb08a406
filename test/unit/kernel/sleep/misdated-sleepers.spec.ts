import { expect, it } from 'vitest';
import { createPayloadCodec } from '../../../../lib/common/payload/payload-codec.js';
import { VirtualRuntime, VirtualScheduler } from '../../../../lib/common/runtime/virtual-runtime.js';
import {
  MisdatedSleepers,
  type MisdatedSleepersParts,
} from '../../../../lib/kernel/sleep/misdated-sleepers.js';
import { changed } from '../../../../lib/kernel/workers/tasks/saved-task.js';
import { type DueRow, MAX_BATCH_NAMES } from '../../../../lib/stores/index.js';
import { toReadable } from '../../../../lib/stores/json/readable-payload.js';
import { plainTask } from '../workers/support/plain-task.js';

const codec = createPayloadCodec({ refs: { describe: () => undefined, make: () => ({}) } });

it('wakes only the misdated workers, on any page, and reads 100 rows at a time', async () => {
  const scheduler = new VirtualScheduler(() => 0.5);
  const runtime = new VirtualRuntime(scheduler);
  const until = runtime.wallClock() + 3_600_000;
  const ready = plainTask({}, until);
  const sleeping = changed(ready, { waiting: { kind: 'sleep', name: '', until } });
  const names = Array.from({ length: MAX_BATCH_NAMES + 50 }, (_, index) => `name-${index}`);
  const misdated = [names[3]!, names.at(-1)!];
  const [readyColumn, sleepingColumn] = [ready, sleeping].map((task) =>
    toReadable(codec.encode([task], { root: 'state', instances: 'refuse', maxBytes: Infinity })),
  );
  const woken = new Set<string>();
  let rowsRead = 0;
  const records = async (batch: readonly string[]) => {
    rowsRead += batch.length;
    return batch.map((name) => ({ name, reminders: misdated.includes(name) ? readyColumn : sleepingColumn }));
  };
  new MisdatedSleepers({
    runtime,
    index: new Map(),
    storeConnection: {
      due: async (_: number, after: DueRow | undefined) =>
        names
          .slice(after ? names.indexOf(after.name) + 1 : 0)
          .slice(0, MAX_BATCH_NAMES)
          .map((name) => ({ name })),
    },
    storedWorkers: { records },
    dueReminders: { isPoller: true, wakeIfAsleep: ({ name }: DueRow) => woken.add(name) },
  } as unknown as MisdatedSleepersParts).start();
  await scheduler.advance(15_000);
  expect(rowsRead).toBe(100);
  await scheduler.advance(100 * MAX_BATCH_NAMES);
  expect([...woken]).toEqual(misdated);
});
