import { once } from 'node:events';
import { expect, it } from 'vitest';
import { hostOf } from '../support/host.js';

it('replies with a timeout error instead of the partial result of an aborted handler', async () => {
  const { start, send, scheduler, runtime, story } = hostOf(
    {},
    {
      async search(_instance, _payload, { signal }) {
        await once(signal, 'abort');
        story.push('aborted');
        return 'partial';
      },
    },
  );
  await start();
  const outcome = send('search', { deadline: runtime.now() + 1_000 });
  await scheduler.advance(2_000);
  expect([outcome, story.at(-1)]).toEqual([{ error: 'ERR_SWARM_CALL_TIMEOUT' }, 'aborted']);
});
