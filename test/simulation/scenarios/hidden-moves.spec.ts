// A member moves just as its paused first host resumes. That host's row outranks both rows of the move.
import { expect, it } from 'vitest';
import { NAME, partsOf, startNotebook } from '../harness/notebook.js';

it('keeps casts and publishes while a slow loser outlasts their timeout', async () => {
  const handled: unknown[] = [];
  const { swarm, host, successor, third, until } = await startNotebook({
    fields: [],
    begin: () => new Promise<void>(() => undefined),
    conflict: () => undefined,
    handler: () => ({ accepts: 'message', invoke: (_, note) => void handled.push(note) }),
  });
  await swarm.settle(third.kernel.joinGroup('g', NAME));
  const { router, groups, index } = partsOf(third);
  for (const parts of [router['parts'], groups['parts']]) Object.assign(parts, { callTimeoutMs: 1_000 });
  swarm.pause(host);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  swarm.resume(host);
  await until(() => index.hasSeveralRows(NAME));
  const numbers = Array.from({ length: 200 }, (_, number) => number);
  for (const data of numbers) {
    if (data % 2 === 0) third.kernel.publish('g', 'add', data);
    else third.kernel.cast(NAME, { pattern: 'add', data });
    await swarm.advance(5);
  }
  await swarm.advance(20_000);
  expect(handled).toEqual(['first', ...numbers]);
});
