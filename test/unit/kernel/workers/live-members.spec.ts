import { expect, it, vi } from 'vitest';
import { VirtualRuntime, VirtualScheduler } from '../../../../lib/common/runtime/virtual-runtime.js';
import { SavedMembers } from '../../../../lib/kernel/workers/collections/saved-members.js';
import type { OwningActivation } from '../../../../lib/kernel/workers/handlers/owning-activation.interface.js';
import { LiveMembers } from '../../../../lib/kernel/workers/presence/live-members.js';

/** Starts with the saved member "tab", who hasn't been repeated. */
function restored(graceMs: number) {
  const scheduler = new VirtualScheduler(() => 0);
  const mayRead = vi.fn(() => true);
  const owner = { mayRead, hosted: { parts: { runtime: new VirtualRuntime(scheduler) } } };
  const saved = new SavedMembers({}, undefined, graceMs);
  saved.add({ id: 'tab', user: 'ann' });
  const listener = { memberChanged() {}, dataChanged() {}, seatReplaced() {} };
  return {
    scheduler,
    mayRead,
    members: new LiveMembers(owner as unknown as OwningActivation, saved, listener),
  };
}

it('gives nodes time to repeat their members, even without a grace period', async () => {
  const { scheduler, members } = restored(0);
  await scheduler.advance(1_999);
  expect(members.byId.size).toBe(1);
  await scheduler.advance(1);
  expect(members.byId.size).toBe(0);
});

it("restarts a grace period that ended while the worker couldn't read messages", async () => {
  const { scheduler, mayRead, members } = restored(5_000);
  mayRead.mockReturnValue(false);
  await scheduler.advance(60_000);
  mayRead.mockReturnValue(true);
  members.wake();
  await scheduler.advance(4_999);
  expect(members.byId.size).toBe(1);
  await scheduler.advance(1);
  expect(members.byId.size).toBe(0);
});
