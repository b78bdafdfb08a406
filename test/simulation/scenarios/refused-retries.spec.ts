// A call's first attempt is in a paused node, while a successor refuses its retry without changing the state (guarantee P12).
import { expect, it } from 'vitest';
import { NAME, startNotebook } from '../harness/notebook.js';

it.each(['queued', 'running'])("doesn't apply a refused call whose first attempt was %s", async (phase) => {
  let pause = (): void => undefined;
  const { swarm, host, third, send, call, alarms } = await startNotebook(
    {
      isReplicated: true,
      retryCalls: true,
      retryable: { readOnly: [], recorded: ['withdraw', 'read'] },
      handler: (pattern) => ({
        accepts: 'message',
        invoke(instance, note) {
          const { notes } = instance as { notes: unknown[] };
          if (pattern === 'add') notes.push(note);
          if (pattern !== 'withdraw') return [...notes];
          if (!notes.includes('deposit')) return 'refused';
          notes.push('withdrawal');
          pause();
          return 'done';
        },
      }),
    },
    { latencyMs: () => 2 },
  );
  if (phase === 'queued') swarm.pause(host);
  else pause = () => swarm.pause(host);
  third.kernel.cast(NAME, { pattern: 'add', data: 'deposit' });
  expect(await swarm.settle(send('withdraw'))).toBe('refused');
  pause = () => undefined;
  swarm.resume(host);
  await swarm.advance(5_000);
  expect(await call('read')).not.toContain('withdrawal');
  expect(alarms()).toEqual([]);
});

it("keeps the older activation's groups after a partition in which its successor has only saved a retry", async () => {
  const { swarm, host, successor, third, call } = await startNotebook({
    isReplicated: true,
    retryCalls: true,
    retryable: { readOnly: [], recorded: ['read'] },
  });
  for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
  await call('read');
  await swarm.settle(host.kernel.joinGroup('readers', NAME));
  swarm.network.heal();
  await swarm.advance(5_000);
  expect(third.kernel.members('readers').map(({ name }) => name)).toEqual([NAME]);
});
