import { describe, expect, it } from 'vitest';
import { EventFeed } from '../../../lib/dashboard/event-feed.js';
import { remedyFor, withNodes } from '../../../lib/dashboard/sentences.js';
import type { SwarmEventContent } from '../../../lib/common/events/index.js';

const [A, B, C] = ['a@h:1', 'b@h:1', 'c@h:1'] as const;
const starts = new Map([
  [A, 1],
  [B, 2],
  [C, 3],
]);
const startOf = (node: string) => starts.get(node as typeof A);

function summary(id: number, at: number, event: SwarmEventContent, count = 1) {
  return { id, at, count, isOneName: count === 1, event };
}

const texts = (feed: EventFeed) => feed.list({ limit: 50 }).map(({ text }) => text);

describe('EventFeed', () => {
  it("reports a join once and ignores the new node's node-up events for its peers", () => {
    const feed = new EventFeed();
    const up = (node: string): SwarmEventContent => ({ type: 'node-up', node });
    feed.add(A, [summary(1, 5_000, up(C))], startOf);
    feed.add(B, [summary(1, 5_900, up(C))], startOf);
    feed.add(C, [summary(1, 5_100, up(A)), summary(2, 5_100, up(B)), summary(3, 5_200, up(C))], startOf);
    expect(texts(feed)).toEqual([[{ node: C }, ' joined']]);
  });

  it("updates a line in place when its report's count grows", () => {
    const feed = new EventFeed();
    const event: SwarmEventContent = { type: 'state-lost', name: 'x', workerType: 'Lamp' };
    feed.add(A, [summary(7, 0, event)], startOf);
    const [{ id } = { id: 0 }] = feed.list({ limit: 1 });
    feed.add(A, [summary(7, 0, event, 1_200)], startOf);
    expect(feed.list({ limit: 5 })).toMatchObject([
      {
        id,
        kind: 'worker',
        level: 'note',
        text: ['1,200 Lamp workers', ' may have lost state'],
      },
    ]);
  });

  it('does not count moved workers as started', () => {
    const feed = new EventFeed();
    const started = { type: 'worker-started', name: 'x', workerType: 'Lamp', fence: 1 } as const;
    const moved = { type: 'worker-moved', name: 'x', workerType: 'Lamp', from: A, to: B, fence: 1 } as const;
    feed.add(B, [summary(1, 0, started, 10)], startOf);
    feed.add(A, [summary(1, 0, moved, 7)], startOf);
    expect(texts(feed)).toEqual([
      ['7 Lamp workers', ' moved from ', { node: A }, ' to ', { node: B }],
      ['3 Lamp workers', ' started on ', { node: B }],
    ]);
    feed.add(A, [summary(1, 0, moved, 10)], startOf);
    expect(texts(feed)).toHaveLength(1);
  });

  describe('with starts beside moves', () => {
    const started = (name: string) =>
      ({ type: 'worker-started', name, workerType: 'Lamp', fence: 1 }) as const;
    const moved = (name: string) => ({ ...started(name), type: 'worker-moved', from: A, to: B }) as const;
    const startTexts = (feed: EventFeed) => feed.list({ kind: 'worker', limit: 50 }).map(({ text }) => text);

    it('subtracts a move from only one line', () => {
      const feed = new EventFeed();
      feed.add(B, [summary(1, 0, started('x'), 10), summary(2, 2_100, started('y'), 9)], startOf);
      feed.add(A, [summary(1, 500, moved('x'), 7)], startOf);
      expect(startTexts(feed)).toEqual([
        ['9 Lamp workers', ' started on ', { node: B }],
        ['3 Lamp workers', ' started on ', { node: B }],
      ]);
    });

    it('shows no starts if the two nodes split a long rebalancing differently', () => {
      const feed = new EventFeed();
      const bursts = (event: SwarmEventContent, counts: number[]) =>
        counts.map((count, index) => summary(index, index * 1_100, event, count));
      feed.add(A, bursts(moved('x'), [100, 203, 583]), startOf);
      feed.add(B, bursts(started('x'), [100, 219, 567]), startOf);
      expect(startTexts(feed)).toEqual([]);
    });

    it('omits a node on which workers only arrived', () => {
      const feed = new EventFeed();
      // The source's report is more recent than the target's.
      feed.add(B, [summary(1, 0, started('x'), 5)], startOf);
      feed.add(C, [summary(1, 0, started('y'), 4)], startOf);
      feed.add(A, [summary(1, 0, moved('x'), 7)], startOf);
      expect(startTexts(feed)).toEqual([['4 Lamp workers', ' started on ', { node: C }]]);
      expect(feed.list({ kind: 'worker', limit: 50, about: B })).toEqual([]);
    });

    it.each([
      ['before', 'new', 'old'],
      ['after', 'old', 'new'],
    ])('names a worker that started %s another arrived', (_, first, second) => {
      const feed = new EventFeed();
      feed.add(B, [summary(1, 0, started(first)), summary(2, 1_200, started(second))], startOf);
      feed.add(A, [summary(1, 600, moved('old'))], startOf);
      expect(startTexts(feed)).toEqual([[{ name: 'new' }, ' started on ', { node: B }]]);
    });
  });

  it('lists unknown event types and limits the number of lines', () => {
    const feed = new EventFeed();
    const unknown = { type: 'constructor' } as unknown as SwarmEventContent;
    feed.add(A, [summary(1, 9_000_000, unknown)], startOf);
    expect(texts(feed)).toEqual([[{ node: A }, ': constructor']]);
    const many = Array.from({ length: 3_000 }, (_, index) =>
      summary(index + 2, index * 10, { type: 'node-down', node: `n${index}`, reason: 'it has left' }),
    );
    for (const one of many) feed.add(A, [one], startOf);
    const all = feed.list({ limit: 10_000 });
    expect(all.length).toBeGreaterThanOrEqual(500);
    expect(all.length).toBeLessThan(700);
    expect(all[0]?.at).toBe(9_000_000);
  });
});

it('links only known node IDs and leaves other text uninterpreted', () => {
  expect(withNodes('<b>a@h:1</b> and a@h:11', [A, 'a@h:11'])).toEqual([
    '<b>',
    { node: A },
    '</b> and ',
    { node: 'a@h:11' },
  ]);
  expect(remedyFor('ask `node`, raise `leaseMs`, or see [this](x.md#y)', { node: A })).toEqual([
    'ask ',
    { node: A },
    ', raise leaseMs, or see this',
  ]);
});
