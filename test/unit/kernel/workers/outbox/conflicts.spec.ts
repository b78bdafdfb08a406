import { describe, expect, it } from 'vitest';
import type { WorkerDefinition } from '../../../../../lib/kernel/workers/api/worker-definition.interface.js';
import type { ProjectionDefinition } from '../../../../../lib/kernel/workers/api/relay-definitions.interface.js';
import type { Account } from '../support/durable-worker.js';
import { type RelayWorker, relayWorker } from '../support/relay-worker.js';

const conflict: WorkerDefinition['conflict'] = (own, other) =>
  void (own as Account).log.push(...(other as Account).log);

/** Starts two activations with the same name, which project their logs into the same row. */
async function rivals(more: Partial<WorkerDefinition> = {}) {
  const row = { version: 0, value: undefined as unknown };
  const projection: ProjectionDefinition = {
    name: 'row',
    bind: (instance) => ({
      select: () => (instance as Account).log,
      write: ({ version, value }) => version >= row.version && Object.assign(row, { version, value }),
    }),
  };
  const start = (node: string) =>
    relayWorker({ isStored: false, ...more }, { node, projections: [projection] });
  return { own: await start('own@h:1'), other: await start('other@h:2'), row };
}

async function merge(winner: RelayWorker, { host }: RelayWorker): Promise<void> {
  const lineage = host.stateOf('lamp')!.lineage!.current;
  await Promise.all([
    winner.host.mergeState('lamp', host.packFields('lamp')!, 1_000, lineage),
    winner.advance(100),
  ]);
}

/** Restarts an activation from another's state. */
async function continueFrom(worker: RelayWorker, { host }: RelayWorker): Promise<void> {
  await worker.host.stop('lamp', 'conflict').completion;
  await worker.start('lamp', undefined, { ...host.packFields('lamp'), fence: 2 });
  await worker.advance(100);
}

describe("the winner's inbox", () => {
  it.each([
    ["doesn't repeat a message that the conflict hook has merged", { conflict }, [1, 2]],
    ['applies a message again whose changes were discarded', {}, [1]],
  ])('%s', async (_, more, merged) => {
    const { own, other } = await rivals(more);
    await own.deliver(1);
    await other.deliver(2, { from: 'b' });
    await merge(own, other);
    await own.crash();
    expect(own.log()).toEqual(merged);
    expect([await own.deliver(1), await own.deliver(2, { from: 'b' }), own.log()]).toEqual([
      'applied',
      'applied',
      [1, 2],
    ]);
  });

  it("keeps a mark that is ahead of the loser's", async () => {
    const { own, other } = await rivals({ conflict });
    await other.deliver(1);
    await own.deliver(2);
    await merge(own, other);
    expect([await own.deliver(2), own.log()]).toEqual(['applied', [2, 1]]);
  });

  it('still reads its archive if neither side has', async () => {
    const { own, other } = await rivals({ conflict });
    await merge(own, other);
    own.call.mockResolvedValue({ marks: new Map([['a', own.stampOf(1)]]), horizon: 0 });
    expect([await own.deliver(1), own.log()]).toEqual(['applied', []]);
  });
});

describe.each([
  ['with', { conflict }, [1, 2, 3, 4]],
  ['without', {}, [1]],
])('the winner %s a conflict hook', (_, more, merged) => {
  const lossesOf = ({ logger }: RelayWorker) =>
    logger.lines.filter((line) => line.includes('outbox are lost'));

  it('overwrites the row that the loser has projected', async () => {
    const { own, other, row } = await rivals(more);
    await own.ask('credit', 1);
    for (const n of [2, 3, 4]) await other.ask('credit', n);
    expect(row.value).toEqual([2, 3, 4]);
    await merge(own, other);
    expect(row.value).toEqual(merged);
  });

  it.each([[[]], [[1]]])('sends only its own messages %j', async (waiting) => {
    const { own, other } = await rivals(more);
    await own.ask('credit', 0);
    for (const n of waiting) await own.ask('pay', n);
    await other.ask('pay', 2);
    await merge(own, other);
    own.call.mockClear().mockResolvedValue('applied');
    await own.advance(20_000);
    // Without a hook, the node reports the whole state as lost.
    expect([own.sent(), own.tasks(), lossesOf(own)]).toEqual([
      waiting,
      [],
      'conflict' in more ? [expect.stringContaining('up to 1 message')] : [],
    ]);
  });

  it('sends the messages that it has inherited from the loser, and reports no loss', async () => {
    const { own, other } = await rivals(more);
    await other.ask('pay', 1);
    await continueFrom(own, other);
    await merge(own, other);
    own.call.mockClear().mockResolvedValue('applied');
    await own.advance(20_000);
    expect([own.sent(), lossesOf(own)]).toEqual([[1], []]);
  });
});

it("replaces the winner's reminders with those of a state that includes its own", async () => {
  const { own, other } = await rivals();
  own.context().remind('credit', { inMs: 10_000, key: 'old' }, 1);
  await own.advance(100);
  await continueFrom(other, own);
  other.context().cancelReminder('credit', 'old');
  other.context().remind('credit', { inMs: 10_000, key: 'new' }, 2);
  await other.advance(100);
  await merge(own, other);
  await own.advance(20_000);
  expect(own.saved().log).toEqual([2]);
});
