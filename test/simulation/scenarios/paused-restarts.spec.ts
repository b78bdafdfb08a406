// A worker fails with an unsaved change, and its node is paused before the restarted worker has saved it.
import { expect, it } from 'vitest';
import { NAME, partsOf, startNotebook } from '../harness/notebook.js';

it("keeps the changes that the worker's successor has acknowledged", async () => {
  const { swarm, host, send, call, until } = await startNotebook({
    isReplicated: true,
    handler: (pattern) => ({
      accepts: 'message',
      invoke(instance, note, { worker }) {
        const { notes } = instance as { notes: unknown[] };
        if (pattern !== 'read') notes.push(note);
        if (pattern === 'fail') host.runtime.defer(() => worker.fail(new Error('a connection broke')));
        return [...notes];
      },
    }),
  });
  const { rows } = partsOf(host);
  const failed = send('fail', 'unsaved');
  await until(() => rows.get(NAME)!.isSuspended);
  await until(() => rows.get(NAME)!.isRunning);
  swarm.pause(host);
  await swarm.advance(8_000);
  expect(await failed).toBe('ERR_SWARM_NODE_UNAVAILABLE');
  expect(await call('add', 'second')).toEqual(['first', 'second']);
  swarm.resume(host);
  await swarm.advance(5_000);
  expect(await call('read')).toEqual(['first', 'second']);
});
