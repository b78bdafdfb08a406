import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { NodeUnavailableError } from '../../../../../lib/common/errors/index.js';
import type { MessageContext } from '../../../../../lib/kernel/workers/handlers/message-context.js';
import { archiveOf } from '../../../../../lib/kernel/workers/outbox/archive.js';
import { mergeMarks } from '../../../../../lib/kernel/workers/outbox/marks.js';
import { ARCHIVE, INHERIT } from '../../../../../lib/protocol/relay-messages.js';
import { durableAccount } from '../support/durable-worker.js';
import { relayWorker } from '../support/relay-worker.js';

describe('a delivery', () => {
  it.each<[string, (ctx: MessageContext) => unknown, string]>([
    [
      "a filter replies in its handler's place",
      (ctx) => (ctx.thrown = new Error('declined')),
      'ERR_SWARM_REMOTE',
    ],
    [
      'its handler returns because of a timeout',
      ({ signal }) => once(signal, 'abort'),
      'ERR_SWARM_CALL_TIMEOUT',
    ],
  ])('is rolled back and can be repeated if %s', async (_, interrupt, code) => {
    const worker = await relayWorker();
    worker.onCredit.mockImplementationOnce(interrupt);
    expect([await worker.deliver(1, {}, 2_000), worker.log()]).toEqual([code, []]);
    expect([await worker.deliver(1), worker.saved().log]).toEqual(['applied', [1]]);
  });

  it('stays unapplied while its pattern has no handler', async () => {
    const worker = await relayWorker();
    expect(await worker.deliver(1, { pattern: 'missing' })).toBe('ERR_SWARM_UNKNOWN_PATTERN');
    expect([await worker.deliver(1), worker.log()]).toEqual(['applied', [1]]);
  });

  it.each([{}, { doubtMs: 1 }])('gets a reply from a receiver whose state is full (%o)', async (doubt) => {
    const worker = await relayWorker({}, { maxPayloadBytes: 2_000 });
    const replies = new Set();
    for (let n = 1; n < 80; n++) replies.add(await worker.deliver(n, { from: `sender ${n}`, ...doubt }));
    expect(replies).toContain('ERR_SWARM_REMOTE');
    expect(replies).not.toContain(undefined);
  });

  it.each([
    [10_000, 1],
    [700_000, 2],
  ])(
    'that is in doubt for %i ms takes %i saves, ten minutes after its receiver has started',
    async (doubtMs, saves) => {
      const worker = await relayWorker();
      await worker.deliver(1, {}, 300_000);
      const before = worker.revisionCount();
      expect([await worker.deliver(2, { doubtMs }), worker.revisionCount() - before]).toEqual([
        'applied',
        saves,
      ]);
    },
  );

  it('stays known after it has expired in the queue', async () => {
    const worker = await relayWorker({}, { maxPayloadBytes: 1 << 24 });
    const marks = new Map(Array.from({ length: 49_999 }, (_, n) => [`${n}`, worker.stampOf(5)]));
    worker.call.mockResolvedValue({ marks, horizon: 0 });
    await worker.deliver(6, { from: 'b' });
    worker.onCredit.mockImplementationOnce(
      () => new Promise<void>((done) => void worker.runtime.after(3_000, done)),
    );
    await worker.deliver(7, { from: 'b' });
    expect(await worker.deliver(1, {}, 4_000)).toBe('ERR_SWARM_CALL_TIMEOUT');
    await worker.deliver(8, { from: 'c' });
    expect([await worker.deliver(1, { from: 'd' }), await worker.deliver(1)]).toEqual([
      'ERR_SWARM_REMOTE',
      'applied',
    ]);
  });

  it("isn't applied again while the archive is unavailable", async () => {
    const worker = await relayWorker();
    worker.call
      .mockRejectedValueOnce(new NodeUnavailableError('there', 'it has crashed'))
      .mockResolvedValue({ marks: new Map([['a', worker.stampOf(1)]]), horizon: 0 });
    expect([await worker.deliver(1), await worker.deliver(1), worker.log()]).toEqual([
      'ERR_SWARM_REMOTE',
      'applied',
      [],
    ]);
  });
});

describe('a withdrawal', () => {
  it('is too late if a predecessor has applied the message', async () => {
    const worker = await relayWorker();
    worker.call.mockResolvedValue({ marks: new Map([['a', worker.stampOf(1)]]), horizon: 0 });
    expect([await worker.withdraw(1), await worker.withdraw(2)]).toEqual([false, true]);
  });

  it("fails while the receiver is ending, because its successor wouldn't know of it", async () => {
    const worker = await relayWorker();
    await worker.deliver(1);
    await worker.end();
    expect([await worker.withdraw(1), await worker.withdraw(2)]).toEqual([false, 'ERR_SWARM_REMOTE']);
  });
});

it('prunes only the archived marks that are behind the horizon and that the receiver has forgotten', async () => {
  const receiver = (await relayWorker()).host.definition('Device')!;
  const archive = await durableAccount({}, { ...archiveOf(receiver), type: 'Device' });
  const add = (horizon: number, marks: Record<string, number>) =>
    archive.send(ARCHIVE, {
      body: { value: { horizon, marks: new Map(Object.entries(marks)), keepMs: archive.context().now() } },
    });
  add(0, { forgotten: 10, kept: 5, recent: 11 });
  add(10, { kept: 4 });
  await archive.advance(10);
  // A paused predecessor's older mark would admit the message with the stamp 10 again.
  add(0, { forgotten: 9 });
  const inherited = archive.send(INHERIT);
  await archive.advance(10);
  expect(inherited.value).toEqual({ horizon: 10, marks: new Map(Object.entries({ kept: 5, recent: 11 })) });
});

it('drops a waiting message in a merge that drops the mark of its success', () => {
  const marks = new Map([['a waiting', 5]]);
  mergeMarks(marks, 10, { marks: new Map([['a', 5]]), horizon: 0 });
  expect([...marks]).toEqual([]);
});

it('forgets the oldest of 50,000 senders without applying its message again', async () => {
  const worker = await relayWorker({}, { maxPayloadBytes: 1 << 24 });
  const future = worker.stampOf(1e12);
  const marks = new Map([
    ['ahead', future],
    ['a', worker.stampOf(1)],
  ]);
  while (marks.size < 50_000) marks.set(`${marks.size}`, worker.stampOf(2));
  worker.call.mockResolvedValue({ marks, horizon: 0 });
  expect([
    await worker.deliver(3, { from: 'b' }),
    await worker.deliver(1),
    await worker.deliver(2, { from: '2' }),
    // A mark from a clock that was ahead stays, or the horizon would refuse every new sender.
    await worker.deliver(0, { from: 'ahead', stamp: future }),
    await worker.deliver(4, { from: 'c' }),
    worker.log(),
  ]).toEqual(['applied', 'ERR_SWARM_REMOTE', 'applied', 'applied', 'applied', [3, 4]]);
});

describe('a message that has failed', () => {
  /** Fills the inbox with newer entries, behind that of the failed message. */
  async function crowded(suffix: string) {
    const worker = await relayWorker({}, { maxPayloadBytes: 1 << 24 });
    await worker.deliver(1, { pattern: 'missing' });
    await worker.crash((state) => {
      const marks = Reflect.get(state, '@swarm.inbox') as Map<string, number>;
      for (let sender = 0; sender < 50_000; sender++) marks.set(`${sender}${suffix}`, worker.stampOf(5));
      return state;
    });
    return worker;
  }

  it.each([
    ['applied', [6, 1, 2]],
    ['skipped', [6, 2]],
  ])('can be %s after 50,000 other senders', async (outcome, log) => {
    const worker = await crowded('');
    await worker.deliver(6, { from: 'b' });
    if (outcome === 'skipped') await worker.withdraw(1);
    for (const n of [0, 1, 1, 2]) await worker.deliver(n);
    expect(worker.log()).toEqual(log);
  });

  it('displaces only the least recently attempted of 50,000 others', async () => {
    const worker = await crowded(' waiting');
    for (const from of ['b', 'c']) await worker.deliver(6, { from });
    for (const from of ['a', 'd']) await worker.deliver(1, { from, pattern: 'missing' });
    const marks = Reflect.get(worker.saved(), '@swarm.inbox') as Map<string, number>;
    const keys = ['0 waiting', '1 waiting', 'a waiting', 'b', 'c', 'd waiting'];
    expect(keys.filter((key) => !marks.has(key))).toEqual(['0 waiting']);
  });
});
