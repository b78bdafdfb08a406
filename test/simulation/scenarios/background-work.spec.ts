// A worker's listener acts while a handler is about to be rolled back, or while the worker is moving.
import { AsyncResource } from 'node:async_hooks';
import { expect, it } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import type { WorkerContext } from '../../../lib/kernel/workers/api/worker-context.js';
import { NAME, startNotebook } from '../harness/notebook.js';

it.each([
  [NAME, ['first', 'heard']],
  ['other', []],
])("lets a rollback drop a listener's cast to %s only if that's another worker", async (to, expected) => {
  const { promise, reject } = promiseWithResolvers<void>();
  let listener: AsyncResource | undefined;
  const { swarm, host, send } = await startNotebook({
    isStored: true,
    start: () => void (listener ??= new AsyncResource('listener')),
    handler: (pattern) => ({
      accepts: 'message',
      invoke(instance, note) {
        const { notes } = instance as { notes: unknown[] };
        if (note) notes.push(note);
        return pattern === 'refuse' ? promise : [...notes];
      },
    }),
  });
  const { kernel } = host;
  await swarm.settle(kernel.register('other', 'Notebook', undefined, {}));
  void send('refuse', 'undone');
  await swarm.advance(100);
  listener!.runInAsyncScope(() => kernel.cast(to, { pattern: 'add', data: 'heard' }));
  reject(new Error('refused'));
  await swarm.advance(1_000);
  const read = kernel.call(to, { pattern: 'read', data: 0, timeoutMs: 1_000, chain: [] });
  expect(await swarm.settle(read)).toEqual(expected);
});

it.each([
  ['succeeds', true],
  ['fails', false],
])("warns of a listener's reminder only if a move that %s has lost it", async (_, isLost) => {
  const { promise, resolve, reject } = promiseWithResolvers<void>();
  const workers: WorkerContext[] = [];
  const { swarm, host, until } = await startNotebook({
    isStored: true,
    start: (_instance, worker) => (workers.push(worker) === 2 ? promise : undefined),
  });
  const stopped = swarm.stop(host);
  await until(() => workers.length === 2);
  workers[0]!.remind('add', { inMs: 600_000 });
  if (isLost) resolve();
  else reject(new Error('down'));
  await swarm.settle(stopped);
  const isLogged = swarm.story.join().includes('after a move had taken its state');
  expect([isLogged, workers.at(-1)!.reminders().length]).toEqual([isLost, isLost ? 0 : 1]);
});
