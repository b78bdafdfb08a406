// A resumed loser's group changes reach the winner, except for those of its `begin` hook.
import { expect, it, vi } from 'vitest';
import { resume } from '../../../lib/kernel/workers/api/handoff-decision.js';
import type { WorkerContext } from '../../../lib/index.js';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';

type Instance = { worker: WorkerContext };

/** The host is paused in a move, its target takes over, and the host will come back as the loser. */
async function resumedLoser(onBegin: (worker: WorkerContext) => Promise<unknown>, queued?: string) {
  let hangs = false;
  let isResumed = false;
  const starts: Array<() => void> = [];
  const workers: WorkerContext[] = [];
  const merged: unknown[] = [];
  const seen = { slow: 0, begins: 0 };
  const notebook = await startNotebook({
    create: () => ({ notes: [] }),
    start: (instance, worker) => {
      workers.push(((instance as Instance).worker = worker));
      return hangs ? new Promise<void>((resolve) => starts.push(resolve)) : undefined;
    },
    async begin(instance) {
      const { worker } = instance as Instance;
      if (isResumed && worker === workers[0]) {
        seen.begins++;
        await onBegin(worker);
      }
      return resume('session');
    },
    end: () => undefined,
    conflict: (_instance, state) => void merged.push(state),
    handler: (pattern) => ({
      accepts: 'message',
      invoke: (_i, _d, { worker }) => {
        if (pattern === 'join') return outcomeOf(worker.join('g'));
        if (pattern !== 'slow' || worker !== workers[0]) return 1;
        seen.slow++;
        return new Promise(() => undefined);
      },
    }),
  });
  const { swarm, host, until } = notebook;
  hangs = true;
  const target = swarm.boot(7004).node;
  await until(() => starts.length === 1);
  hangs = false;
  const reply =
    queued && outcomeOf(host.kernel.call(NAME, { pattern: queued, data: 1, timeoutMs: 60_000, chain: [] }));
  await swarm.advance(5);
  swarm.pause(host);
  await swarm.advance(4_000);
  starts[0]!();
  await until(() => partsOf(target).rows.get(NAME)?.isRunning === true);
  await swarm.advance(300);
  isResumed = true;
  return { ...notebook, target, workers, merged, seen, reply };
}

it("keeps a listener's acknowledged join if the loser wins after all", async () => {
  let finish!: () => void;
  const { swarm, host, third, target, workers, until, seen } = await resumedLoser(() =>
    seen.begins > 1 ? Promise.resolve() : new Promise<void>((resolve) => (finish = resolve)),
  );
  swarm.resume(host);
  await until(() => seen.begins === 1);
  swarm.crash(target);
  const joined = outcomeOf(workers[0]!.join('g'));
  await swarm.advance(50);
  finish();
  expect(await swarm.settle(joined)).toBeUndefined();
  await swarm.advance(20_000);
  expect(workers, 'the first activation is still the worker').toHaveLength(2);
  expect(swarm.visibleRow(third, NAME)!.node).toBe(partsOf(host).self);
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['g']);
});

it('merges the result of a begin hook that leaves a group while a handler hangs', async () => {
  const { swarm, host, merged, until, seen } = await resumedLoser((worker) => worker.leave('g'), 'slow');
  const conflicts = partsOf(host).conflicts as unknown as { startYielding(): void };
  const spy = vi.spyOn(conflicts, 'startYielding').mockImplementation(() => undefined);
  swarm.resume(host);
  await until(() => seen.slow > 0);
  spy.mockRestore();
  conflicts.startYielding();
  await swarm.advance(40_000);
  expect(merged).toEqual(['session']);
});

it('keeps the join of a resumed activation that has lost to its successor', async () => {
  const { swarm, host, third, reply } = await resumedLoser(async () => undefined, 'join');
  // The stall can end before the loser is paused, so that it handles the call.
  const conflicts = partsOf(host).conflicts as unknown as { startYielding(): void };
  const yielding = vi.spyOn(conflicts, 'startYielding').mockImplementation(() => undefined);
  swarm.resume(host);
  expect(await swarm.settle(Promise.resolve(reply))).toBeUndefined();
  yielding.mockRestore();
  conflicts.startYielding();
  await swarm.advance(5_000);
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['g']);
});

it("doesn't remove the winner from a group that the loser's begin hook leaves", async () => {
  const { swarm, host, third, merged } = await resumedLoser((worker) => worker.leave('g'));
  await swarm.settle(third.kernel.joinGroup('g', NAME));
  swarm.resume(host);
  await swarm.advance(5_000);
  expect([merged, swarm.visibleRow(third, NAME)!.groups]).toEqual([['session'], ['g']]);
});
