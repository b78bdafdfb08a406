// Every activation makes its own changes in `onWorkerStart`, so they don't make its state diverge, even if it saves them.
import { expect, it } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import { NAME, outcomeOf, startNotebook } from '../harness/notebook.js';

it("keeps the successor's changes if a start calls save() after its node was paused", async () => {
  const loaded = promiseWithResolvers<void>();
  let starts = 0;
  const { swarm, host, third, call, until, alarms } = await startNotebook({
    isReplicated: true,
    async start(instance, worker) {
      if (++starts !== 2) return;
      await loaded.promise;
      (instance as { notes: string[] }).notes.push('started');
      await worker.save();
    },
  });
  void outcomeOf(third.kernel.restart(NAME));
  await until(() => starts === 2);
  await swarm.advance(100);
  swarm.pause(host);
  await until(() => starts === 3);
  expect(await call('add', 'second')).toEqual(['first', 'second']);
  swarm.resume(host);
  loaded.resolve();
  await swarm.advance(10_000);
  expect([await call('read'), alarms()]).toEqual([['first', 'second'], []]);
});
