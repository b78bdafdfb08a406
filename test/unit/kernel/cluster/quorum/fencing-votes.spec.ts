import { describe, expect, it, vi } from 'vitest';
import { Fencing } from '../../../../../lib/kernel/cluster/quorum/fencing.js';
import { Members, newMember } from '../../../../../lib/kernel/cluster/members.js';
import {
  seededRandom,
  VirtualRuntime,
  VirtualScheduler,
} from '../../../../../lib/common/runtime/virtual-runtime.js';
import { FrameKind } from '../../../../../lib/protocol/frame.js';
import type { NodeInfo } from '../../../../../lib/protocol/node-info.js';
import type { Transport } from '../../../../../lib/protocol/transport.interface.js';

const LEASE_MS = 3_000;

function info(name: string, incarnation: number, more: Partial<NodeInfo> = {}): NodeInfo {
  const address = { host: 'h', port: 1, weight: 1, labels: {} };
  const hosts = { hosting: true, types: ['Once'], quorums: { Once: 2 }, leaseMs: LEASE_MS };
  const stamps = { incarnation, firstIncarnation: incarnation };
  return { id: `${name}@h:1`, name, ...address, ...hosts, ...stamps, ...more };
}

/** Sets up node `a` in a three-node cluster that has been running for ten seconds. */
async function scene({
  types = ['Once'],
  others = {},
}: { types?: string[]; others?: Partial<NodeInfo> } = {}) {
  const scheduler = new VirtualScheduler(seededRandom(1));
  const quorums = new Map(types.map((type) => [type, 2]));
  const own = { types, quorums: Object.fromEntries(quorums) };
  const members = new Members(newMember(info('a', 1, own), 'up', 0));
  const released: string[] = [];
  const asked: string[] = [];
  const read = { upTo: 0 };
  const transport: Pick<Transport, 'send'> = { send: () => 'queued' };
  const fencing = new Fencing({
    runtime: new VirtualRuntime(scheduler),
    transport: transport as Transport,
    members,
    quorums,
    leaseMs: LEASE_MS,
    pollMs: 500,
    pollAgain: () => undefined,
    logPositionOf: () => read.upTo,
    requestRest: (peer, id) => asked.push(`${peer} about ${id}`),
    nodeFenced: () => undefined,
    nodeConfirmedStopped: ({ id }, some) => released.push(`${id} ${some.join()}`),
    seatsChanged: () => undefined,
  });
  const b = members.add(info('b', 2, { ...own, ...others }), 'up', 0);
  const x = members.add(info('x', 3), 'up', 0);
  await scheduler.advance(10_000);
  return { scheduler, members, fencing, released, asked, read, b, x };
}

describe('the time of the last ping acknowledgment', () => {
  it('is kept for a process after another process starts with the same ID', async () => {
    const { scheduler, members, fencing, x } = await scene();
    fencing.pingAcknowledged(x);
    members.remove(x.info.id);
    fencing.nodeDown(x.info, { kind: 'replaced' }, false);
    await scheduler.advance(200);
    fencing.pingAcknowledged(members.add(info('x', 4), 'up', 0));
    await scheduler.advance(300);
    expect(fencing.ackedAgoMs(x.info.id, 3)).toBe(500);
    expect(fencing.ackedAgoMs(x.info.id, 4)).toBe(300);
  });

  it("is kept until the node's workers of every type are confirmed to have stopped", async () => {
    const { members, fencing, released, b, x } = await scene({ types: ['Once', 'Other'] });
    fencing.pingAcknowledged(x);
    members.remove(x.info.id);
    fencing.nodeDown(x.info, { kind: 'unreachable', confirmedBy: [b.info.id] }, false);
    const vote = { vote: 'fenced', ackedAgoMs: 0, seq: 0, confirmedStopped: false } as const;
    const about = { node: x.info.id, incarnation: 3, fence: true };
    fencing.voteReceived(b.info.id, { kind: FrameKind.SuspicionVote, ...about, ...vote });
    expect(released, "the node doesn't host that type").toEqual(['x@h:1 Other']);
    expect(fencing.ackedAgoMs(x.info.id, 3)).toBe(0);
  });
});

it.each([false, true])(
  "reads a down node's missing log entries before its workers fail over (peer reports it stopped: %s)",
  async (isOver) => {
    const { scheduler, members, fencing, released, asked, read, b, x } = await scene();
    members.remove(x.info.id);
    fencing.nodeDown(x.info, { kind: 'unreachable', confirmedBy: [b.info.id] }, false);
    const about = { node: x.info.id, incarnation: 3, fence: true };
    const vote = { vote: 'fenced', ackedAgoMs: 0, seq: 7, confirmedStopped: isOver } as const;
    fencing.voteReceived(b.info.id, { kind: FrameKind.SuspicionVote, ...about, ...vote });
    await scheduler.advance(10 * LEASE_MS);
    expect(released).toEqual([]);
    expect(asked).toEqual(['b@h:1 about x@h:1']);
    read.upTo = 7;
    fencing.check();
    expect(released).toEqual(['x@h:1 Once']);
  },
);

it("reserves a departed node's quorum seat until any lease it extended has expired", async () => {
  const { scheduler, members, fencing, x } = await scene({ others: { leaseMs: 10_000 } });
  members.remove(x.info.id);
  fencing.nodeDown(x.info, { kind: 'left' }, false);
  await scheduler.advance(10_000);
  expect(fencing.seatsOf('Once').taken).toBe(3);
  await scheduler.advance(500);
  expect(fencing.seatsOf('Once').taken).toBe(2);
});

it('treats a node that left gracefully as stopped immediately', async () => {
  const { members, fencing, x } = await scene();
  members.remove(x.info.id);
  fencing.nodeDown(x.info, { kind: 'left' }, false);
  expect(fencing.isConfirmedStopped(x.info.id, x.info.incarnation, 'Once')).toBe(true);
});

it('checks only the affected node when a fencing vote arrives', async () => {
  const { scheduler, members, fencing, released, b, x } = await scene({ types: ['Once', 'Other'] });
  const lost = Array.from({ length: 20 }, (_, index) => info(`lost-${index}`, 100 + index));
  const voters = [b, x, ...lost.map((_, index) => members.add(info(`voter-${index}`, 10 + index), 'up', 0))];
  for (const one of lost) members.add(one, 'up', 0);
  const confirmedBy = voters.map((voter) => voter.info.id);
  for (const one of lost) {
    members.remove(one.id);
    fencing.nodeDown(one, { kind: 'unreachable', confirmedBy }, false);
  }
  // Every seat assignment iterates over all members.
  const made = vi.spyOn(members, 'peers');
  for (const { id: node, incarnation } of lost) {
    for (const from of confirmedBy) {
      const vote = { vote: 'fenced', ackedAgoMs: 0, seq: 0, confirmedStopped: false } as const;
      fencing.voteReceived(from, { kind: FrameKind.SuspicionVote, node, incarnation, fence: true, ...vote });
    }
  }
  expect(made.mock.calls.length).toBeLessThan(confirmedBy.length + lost.length);
  await scheduler.advance(2 * LEASE_MS);
  expect(new Set(released.filter((line) => line.startsWith('lost')))).toHaveProperty('size', 2 * lost.length);
});

it("waits for a rejoining member's vote, because its previous incarnation may have extended the lease", async () => {
  const { scheduler, members, fencing, released, b, x } = await scene();
  const rejoining = members.add(info('c', 4), 'joining', 0);
  members.remove(x.info.id);
  fencing.nodeDown(x.info, { kind: 'unreachable', confirmedBy: [b.info.id] }, false);
  const about = { kind: FrameKind.SuspicionVote, node: x.info.id, incarnation: 3, fence: true } as const;
  const vote = { ...about, vote: 'fenced', ackedAgoMs: 0, seq: 0, confirmedStopped: false } as const;
  fencing.voteReceived(b.info.id, vote);
  await scheduler.advance(2 * LEASE_MS);
  expect(released).toEqual([]);
  fencing.voteReceived(rejoining.info.id, vote);
  await scheduler.advance(2 * LEASE_MS);
  expect(released).toEqual(['x@h:1 Once']);
});
