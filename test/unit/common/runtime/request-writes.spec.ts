import { setImmediate as nextTick, setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { NodeRuntime } from '../../../../lib/common/runtime/node-runtime.js';
import { RequestWrites } from '../../../../lib/common/runtime/request-writes.js';
import type { Runtime } from '../../../../lib/common/runtime/runtime.interface.js';
import { VirtualRuntime, VirtualScheduler } from '../../../../lib/common/runtime/virtual-runtime.js';
import { withTimeStopped } from '../../../support/stopped-time.js';
import { ManualRuntime } from './support/manual-runtime.js';

const ORDER = ['read 1', 'write 1', 'read 2', 'read 3', 'write 2', 'write 3'];

/** Starts three events in one tick. Returns the list that records their order. */
function startEvents(runtime: Runtime): string[] {
  const order: string[] = [];
  for (const event of [1, 2, 3])
    runtime.defer(() => {
      order.push(`read ${event}`);
      runtime.deferRequest(() => order.push(`write ${event}`), 'soon');
    });
  return order;
}

it('writes the first request after a sleep immediately, and the others after all reads', () =>
  withTimeStopped(async () => {
    const runtime = new NodeRuntime();
    for (let round = 0; round < 2; round++) {
      const order = startEvents(runtime);
      while (runtime.hasDeferredTasks) await nextTick();
      expect(order).toEqual(ORDER);
      const { idleTime } = performance.nodeTiming;
      while (performance.nodeTiming.idleTime === idleTime) await sleep(1);
    }
  }));

it('has the same order in virtual time', async () => {
  const scheduler = new VirtualScheduler(() => 0.5);
  const runtime = new VirtualRuntime(scheduler);
  for (let round = 0; round < 2; round++) {
    const order = startEvents(runtime);
    await scheduler.advance(1);
    expect(order).toEqual(ORDER);
  }
});

it('stops waiting for a while after a slow handler has delayed a request', () => {
  const runtime = new ManualRuntime();
  const writes = new RequestWrites(runtime, { idleTime: () => 0, afterReads: (task) => runtime.defer(task) });
  const waitsFor = (handlerMs: number): boolean => {
    writes.add(() => undefined, 'deferLast');
    const { waiting } = writes;
    runtime.spend(handlerMs);
    runtime.pass(0);
    return waiting > 0;
  };
  expect([1, 1, 200, 200, 2_000, 1].map(waitsFor)).toEqual([false, true, true, false, false, true]);
});
