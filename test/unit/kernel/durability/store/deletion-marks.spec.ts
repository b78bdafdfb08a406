import { expect, it, vi } from 'vitest';
import { HybridLogicalClock } from '../../../../../lib/common/runtime/hybrid-logical-clock.js';
import { VirtualRuntime, VirtualScheduler } from '../../../../../lib/common/runtime/virtual-runtime.js';
import { DeletionMarks } from '../../../../../lib/kernel/durability/store/deletion-marks.js';
import { type StoreBackend, WorkerStore } from '../../../../../lib/stores/index.js';
import { memoryStore } from '../../../../../lib/stores/memory-store.js';

it.each([1, 3])('overwrites a mark that %i other nodes have just written', async (rivals) => {
  const scheduler = new VirtualScheduler(() => 0.5);
  const runtime = new VirtualRuntime(scheduler);
  const clock = new HybridLogicalClock(runtime);
  const backend = memoryStore() as StoreBackend;
  const marks = new DeletionMarks({ runtime, clock } as never, new WorkerStore(backend, 'shop', runtime));
  let fence = clock.next() + 1e9;
  const claim = backend.claim.bind(backend);
  let claims = 0;
  vi.spyOn(backend, 'claim').mockImplementation(async (cluster, requests, ...rest) => {
    if (claims++ < rivals)
      await claim(cluster, [{ ...requests[0]!, fence: (fence += 2), node: '0 other' }], ...rest);
    return claim(cluster, requests, ...rest);
  });
  const mark = marks.add({ registration: 'own', fence: 1 }).then(() => marks.find('own'));
  await scheduler.advance(100);
  expect(await mark).toEqual({ registration: 'own', fence: fence + 1 });
});
