// A member moves just as its paused first host resumes. That host's row outranks both rows of the move.
import { expect, it } from 'vitest';
import { NAME, partsOf, startNotebook } from '../harness/notebook.js';

const START_MS = 200;
const CASES = ['stateless', 'replicated', 'stored'].flatMap((kind) =>
  ['idle', 'busy'].flatMap((load) => [7, 10, 14, 21, 60].map((leadMs) => [kind, load, leadMs] as const)),
);

it.each(CASES)(
  "keeps a %s member's order if its source is %s, and the host resumes %i ms before the move ends",
  async (kind, load, leadMs) => {
    let slowStart: (() => Promise<void>) | undefined;
    const handled: Array<[sender: string, number: number]> = [];
    const { swarm, host, successor, third, until } = await startNotebook({
      isStored: kind === 'stored',
      isReplicated: kind === 'replicated',
      start: () => slowStart?.(),
      handler: () => ({
        accepts: 'message',
        invoke(instance, note) {
          (instance as { notes: unknown[] }).notes = [note];
          handled.push(note as [string, number]);
        },
      }),
    });
    await swarm.settle(third.kernel.joinGroup('g', NAME));
    swarm.pause(host);
    await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
    const others = [successor, third, swarm.boot().node];
    await swarm.advance(5_000);
    const source = others.find((node) => partsOf(node).rows.get(NAME)?.isRunning)!;
    const senders = others.filter((node) => node !== source);
    slowStart = () => {
      slowStart = undefined;
      swarm.scheduler.schedule(swarm.now + START_MS - leadMs, () => swarm.resume(host));
      if (load === 'busy') {
        swarm.pause(source);
        swarm.scheduler.schedule(swarm.now + START_MS + 10, () => swarm.resume(source));
      }
      return new Promise((resolve) => void swarm.scheduler.schedule(swarm.now + START_MS, resolve));
    };
    void swarm.stop(source);
    const numbers = Array.from({ length: 150 }, (_, number) => number);
    for (const number of numbers) {
      for (const { kernel, key } of senders) kernel.publish('g', 'add', [key, number]);
      await swarm.advance(2);
    }
    await swarm.advance(7_000);
    for (const { key } of senders)
      expect(handled.filter(([from]) => from === key).map(([, number]) => number)).toEqual(numbers);
  },
);

it.each([false, true])(
  'makes a call wait for a slow loser only behind an earlier message (%s)',
  async (hasSent) => {
    const { swarm, host, successor, third, until, call } = await startNotebook({
      fields: [],
      begin: () => new Promise<void>(() => undefined),
      conflict: () => undefined,
    });
    await swarm.settle(third.kernel.joinGroup('g', NAME));
    swarm.pause(host);
    await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
    await swarm.advance(1_000);
    if (hasSent) third.kernel.publish('g', 'add', 'earlier');
    swarm.resume(host);
    const isContested = (): boolean => partsOf(third).index.hasSeveralRows(NAME);
    await until(isContested);
    expect(await call('add', 'later')).toContain('later');
    expect(isContested()).toBe(!hasSent);
  },
);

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
