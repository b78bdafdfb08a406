// A node is paused around an `onWorkerStart` that calls `save()`.
import { expect, it } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import { NAME, outcomeOf, startNotebook } from '../harness/notebook.js';

it.each([-1, 0, 5, 50, 500, 3_000])(
  "keeps the successor's changes if a start calls save() %i ms after a pause",
  async (ms) => {
    const loaded = promiseWithResolvers<void>();
    let starts = 0;
    const { swarm, host, third, call, until, alarms } = await startNotebook({
      isReplicated: true,
      async start(instance, worker) {
        if (++starts !== 2) return;
        await loaded.promise;
        (instance as { notes: string[] }).notes.push('started');
        const saved = worker.save();
        if (ms < 0) swarm.pause(host);
        await saved;
      },
    });
    void outcomeOf(third.kernel.restart(NAME));
    await until(() => starts === 2);
    await swarm.advance(100);
    if (ms < 0) loaded.resolve();
    else swarm.pause(host);
    await until(() => starts === 3);
    const notes = await call('add', 'second');
    expect(notes).toContain('second');
    swarm.resume(host);
    if (ms > 0) await swarm.advance(ms);
    loaded.resolve();
    await swarm.advance(10_000);
    expect([await call('read'), alarms()]).toEqual([notes, []]);
  },
);

it("keeps what a successor's start has saved while its predecessor was paused", async () => {
  let starts = 0;
  let isSaved = false;
  const { swarm, host, call, until, alarms } = await startNotebook({
    isReplicated: true,
    async start(instance, worker) {
      if (++starts !== 2) return;
      (instance as { notes: string[] }).notes.push('started');
      await worker.save();
      isSaved = true;
    },
  });
  swarm.pause(host);
  await until(() => isSaved);
  expect(await call('read')).toEqual(['first', 'started']);
  swarm.resume(host);
  await swarm.advance(10_000);
  expect([await call('read'), alarms()]).toEqual([['first', 'started'], []]);
});
