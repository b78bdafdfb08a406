import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, it } from 'vitest';
import { hostOf } from './support/host.js';

it('runs worker code outside the async context of the request that triggered it', async () => {
  const request = new AsyncLocalStorage<string>();
  const seen: string[] = [];
  const note = (where: string) => (): void => void seen.push(`${where}: ${request.getStore() ?? 'none'}`);
  const { host, start, encode, send, scheduler } = hostOf(
    {
      create: () => (note('create')(), {}),
      start: async (_, context) => {
        note('start')();
        context.signal.addEventListener('abort', note('abort'));
        await Promise.resolve();
        note('start, later')();
      },
      begin: () => (note('begin')(), undefined as never),
      end: note('end'),
      conflict: note('conflict'),
      die: note('die'),
    },
    { ask: note('handler') },
  );
  await request.run('of the first', () => start('lamp', undefined, { state: encode(1) }));
  request.run('of another', () => send('ask'));
  await scheduler.advance(0);
  await request.run('of a merge', () => host.mergeState('lamp', { state: encode(1) }, 1_000));
  await request.run('of a move', async () => {
    await host.pause('lamp', 1_000);
    await host.packState('lamp', 1_000);
  });
  await request.run('of the last', () => host.stop('lamp', 'stopped').completion);
  const phases = ['create', 'start', 'start, later', 'end', 'handler', 'conflict', 'begin', 'abort', 'die'];
  expect(seen).toEqual(phases.map((phase) => `${phase}: none`));
});
