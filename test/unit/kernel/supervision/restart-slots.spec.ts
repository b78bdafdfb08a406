import { expect, it } from 'vitest';
import { RestartSlots } from '../../../../lib/kernel/supervision/restart-slots.js';
import { VirtualRuntime, VirtualScheduler } from '../../../../lib/common/runtime/virtual-runtime.js';

const ANSWER_MS = 100;

it('enforces the limit on concurrent restarts again once a slow worker replies to the restarts waiting for it', async () => {
  const scheduler = new VirtualScheduler(() => 0.5);
  const runtime = new VirtualRuntime(scheduler);
  let begun = 0;
  let running = 0;
  let most = 0;
  let freeAt = 0;
  const begin = (): void => {
    while (slots.hasFreeSlot()) {
      const name = `worker-${begun++}`;
      slots.take(name);
      most = Math.max(most, ++running);
      freeAt = Math.max(freeAt, runtime.now()) + (begun === 6 ? 4 : 1) * ANSWER_MS;
      const answer = new Promise<void>((resolve) => void runtime.after(freeAt - runtime.now(), resolve));
      void slots.trackCall([name], answer).then(() => {
        running--;
        slots.release(name);
      });
    }
  };
  const slots = new RestartSlots(
    runtime,
    () => runtime.defer(begin),
    () => Infinity,
  );
  begin();
  await scheduler.advance(100 * ANSWER_MS);
  expect([begun > 100, most]).toEqual([true, 128]);
  await scheduler.advance(100 * ANSWER_MS);
  expect([running, most]).toEqual([64, 128]);
});
