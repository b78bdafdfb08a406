import { Logger } from '@nestjs/common';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Isolation } from '../../../lib/gateway/isolation.js';
import { MissedRefreshes } from '../../../lib/gateway/missed-refreshes.js';
import { Refreshes } from '../../../lib/gateway/refreshes.js';
import { TicketCutoffs } from '../../../lib/nest/services/ticket-cutoffs.js';

const KERNEL = { self: { id: 'self', status: 'up' } as never, pauses: 0, stalls: 0, isOutdated: false };

it.each([
  ['a', 'b'],
  ['b', 'a'],
])('passes on a missed refresh if only %s notices that %s is back', async (observer, peer) => {
  const ended: string[] = [];
  const nodes: Record<string, Refreshes> = {};
  const cutoffs: Record<string, TicketCutoffs> = {};
  for (const id of ['a', 'b'])
    nodes[id] = new Refreshes({
      ticketTtlMs: 60_000,
      nodes: () => [id],
      load: async () => [],
      save: async () => {},
      ask: async (node, query) => nodes[node]!.answer(query),
      cutoffs: (cutoffs[id] = new TicketCutoffs((caller) => ended.push(`${caller} on ${id}`))),
    });
  const permit = { callerId: 'ann', name: 'room' };
  const ticket = { permit, stamp: nodes['b']!.stampFor(permit) };
  await nodes['a']!.refresh('ann');
  const missedOf = (id: string): MissedRefreshes =>
    new MissedRefreshes({
      cutoffs: cutoffs[id]!,
      refreshes: nodes[id]!,
      logger: new Logger(),
      nodes: () => [peer],
      ask: async (node, query) => missedOf(node).answer(query),
      storelessTypes: () => [],
      kernel: () => KERNEL,
      learned() {},
    });
  missedOf(observer).fetch();
  await expect.poll(() => ended).toHaveLength(2);
  expect([nodes['b']!.isOutdated(ticket), ended]).toEqual([true, ['ann on a', 'ann on b']]);
});

it("relies on a peer's refreshes only once the store has had time to reply", async () => {
  const missed = new MissedRefreshes({
    cutoffs: new TicketCutoffs(),
    refreshes: { syncWithStore: () => new Promise(() => {}) },
    logger: new Logger(),
    nodes: () => ['peer'],
    ask: async () => ({ issuer: 1, inForce: [], isComplete: true }),
    storelessTypes: () => [],
    kernel: () => KERNEL,
    learned() {},
  });
  const isKnown = () => missed.areKnownFor({ issuer: 2, permit: { type: 'Room' } as never });
  missed.fetch();
  await new Promise(setImmediate);
  expect(isKnown()).toBe(false);
  await expect.poll(isKnown).toBe(true);
});

it('sends clients away only while an outage of the links lasts for ten seconds or more', () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const [isPaused, sendAway] = [vi.fn(), vi.fn()];
  const isolation = new Isolation(isPaused, sendAway);
  const after = (ms: number, links: string) => {
    isPaused.mockReturnValue(links === 'down');
    vi.advanceTimersByTime(ms);
    return [isolation.isLasting, sendAway.mock.calls.length];
  };
  after(9_000, 'down');
  after(1_000, 'up');
  expect(after(9_000, 'down')).toEqual([false, 0]);
  expect(after(9_000, 'down')).toEqual([true, 1]);
  expect(after(1_000, 'up')).toEqual([false, 1]);
});

it('waits for one current peer after a pause, but not for a silent one', async () => {
  const cutoffs = new TicketCutoffs();
  const replies = vi
    .fn()
    .mockRejectedValueOnce(new Error('no link'))
    .mockResolvedValueOnce({ inForce: [], isOutdated: true })
    .mockResolvedValueOnce({ inForce: [['ann', '', 7, 60_000]] });
  const missed = new MissedRefreshes({
    cutoffs,
    refreshes: { syncWithStore: () => new Promise(() => {}) },
    logger: { debug() {} } as never,
    nodes: () => ['self', 'silent', 'peer'],
    ask: (node) => (node === 'silent' ? new Promise(() => {}) : replies()),
    storelessTypes: () => [],
    kernel: () => ({ ...KERNEL, pauses: 1, isOutdated: true }),
    learned() {},
  });
  await missed.catchingUp;
  expect([cutoffs.of('ann', 'room'), missed.catchingUp]).toEqual([7, undefined]);
});

function loneGateway(kernel: Partial<typeof KERNEL>) {
  const syncWithStore = vi.fn(async () => true);
  const missed = new MissedRefreshes({
    cutoffs: new TicketCutoffs(),
    refreshes: { syncWithStore },
    logger: new Logger(),
    nodes: () => ['self'],
    ask: async () => ({ inForce: [] }),
    storelessTypes: () => [],
    kernel: () => ({ ...KERNEL, ...kernel }),
    learned() {},
  });
  return { missed, syncWithStore };
}

it('reads the store after a pause if its peers were gone before the first frame', async () => {
  const { missed, syncWithStore } = loneGateway({ pauses: 1 });
  await missed.catchingUp;
  expect(syncWithStore).toHaveBeenCalledOnce();
});

it("reads the store once after a stall that its clients don't wait for", () => {
  const { missed, syncWithStore } = loneGateway({ stalls: 1 });
  for (let check = 0; check < 3; check++) missed.unlinkedClustersChecked(false);
  expect(syncWithStore).toHaveBeenCalledOnce();
});
