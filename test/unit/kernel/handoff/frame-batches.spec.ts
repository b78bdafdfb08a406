import { expect, it } from 'vitest';
import { FrameBatches } from '../../../../lib/kernel/registry/frame-batches.js';
import {
  seededRandom,
  VirtualRuntime,
  VirtualScheduler,
} from '../../../../lib/common/runtime/virtual-runtime.js';
import type { PacedSender } from '../../../../lib/kernel/registry/paced-sender.js';
import { FrameKind, type Frame, type MoveDecisionRequestFrame } from '../../../../lib/protocol/frame.js';

type Item = MoveDecisionRequestFrame['workers'][number];

async function sentBy(
  items: ReadonlyArray<readonly [to: string, name: string, bytes: number]>,
): Promise<string[]> {
  const scheduler = new VirtualScheduler(seededRandom(1));
  const sent: string[] = [];
  const sender: Pick<PacedSender, 'send'> = {
    send(to, frames: Iterator<Frame>) {
      for (let next = frames.next(); !next.done; next = frames.next()) {
        const { workers } = next.value as MoveDecisionRequestFrame;
        sent.push(`${to}: ${workers.map(([name]) => name).join(' ')}`);
      }
    },
  };
  const batches = new FrameBatches<Item>(
    new VirtualRuntime(scheduler),
    sender as PacedSender,
    ([, bytes]) => bytes,
    (workers) => ({ kind: FrameKind.MoveDecisionRequest, workers }),
    () => sent.push('before'),
  );
  for (const [to, name, bytes] of items) batches.add(to, [name, bytes]);
  expect(sent, 'nothing is sent before the tick ends').toEqual([]);
  await scheduler.advance(1);
  return sent;
}

it('sends one frame per node per tick, after calling beforeSend', async () => {
  const sent = await sentBy([
    ['a', 'one', 10],
    ['b', 'two', 10],
    ['a', 'three', 10],
  ]);
  expect(sent).toEqual(['before', 'a: one three', 'b: two']);
});

it("limits a frame's size, unless a single item exceeds the limit", async () => {
  const sent = await sentBy([
    ['a', 'small', 1_000],
    ['a', 'large', 4_000_000],
    ['a', 'half', 30_000],
    ['a', 'other-half', 30_000],
  ]);
  expect(sent).toEqual(['before', 'a: small', 'a: large', 'a: half', 'a: other-half']);
});

it('limits a frame to 256 items', async () => {
  const sent = await sentBy(Array.from({ length: 600 }, (_, index) => ['a', String(index), 1] as const));
  expect(sent.slice(1).map((line) => line.split(' ').length - 1)).toEqual([256, 256, 88]);
});
