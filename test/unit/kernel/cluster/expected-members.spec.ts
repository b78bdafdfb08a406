import { describe, expect, it } from 'vitest';
import { IgnoreList } from '../../../../lib/kernel/cluster/ignore-list.js';
import type { MembershipListener } from '../../../../lib/kernel/cluster/membership-parts.js';
import { Membership } from '../../../../lib/kernel/cluster/membership.js';
import { HybridLogicalClock } from '../../../../lib/common/runtime/hybrid-logical-clock.js';
import { FrameKind, type MemberListFrame } from '../../../../lib/protocol/frame.js';
import type { NodeInfo } from '../../../../lib/protocol/node-info.js';
import { QuietLogger } from '../../../support/quiet.logger.js';
import { ManualRuntime } from '../../common/runtime/support/manual-runtime.js';
import { FakeTransport } from '../registry/support/fake-transport.js';

const POLL_MS = 500;

function info(name: string, port: number, incarnation = 1): NodeInfo {
  const rest = { weight: 1, labels: {}, types: [], quorums: {}, leaseMs: 3_000, hosting: true };
  return {
    id: `${name}@h:${port}`,
    name,
    host: 'h',
    port,
    incarnation,
    firstIncarnation: incarnation,
    ...rest,
  };
}

/** Sets up a joining node `a` that is linked to `b`. Node `b` has reported `c`, which `a` can't reach. */
function scene() {
  const runtime = new ManualRuntime();
  const transport = new FakeTransport(runtime);
  const [a, b, c] = [info('a', 1), info('b', 2), info('c', 3)] as const;
  const listener = {
    logPositionOf: () => 0,
    readLog: () => Promise.resolve(true),
    logState: () => ({ seq: 0, digest: 0 }),
  } as unknown as MembershipListener;
  const membership = new Membership({
    runtime,
    transport,
    clock: new HybridLogicalClock(runtime),
    logger: new QuietLogger(),
    discovery: [],
    emit: () => undefined,
    self: a,
    relays: { relay: () => undefined, viaOf: () => undefined },
    quorums: new Map(),
    options: {
      ...{ isDiscoveryExact: undefined, minNodes: undefined },
      ...{ cluster: 'test', protocol: { min: 1, max: 1 }, ignoreList: new IgnoreList() },
      ...{ heartbeatMs: 1_000, suspectAfterMs: 3_000, pollMs: POLL_MS, aloneAfterMs: 1_000, leaseMs: 3_000 },
    },
    listener: new Proxy(listener, {
      get: (known, name) => Reflect.get(known, name) ?? (() => undefined),
    }),
  });
  const link = (node: NodeInfo): void => {
    transport.link(node.id);
    membership.linkOpened({ cluster: 'test', protocol: { min: 1, max: 1 }, node, status: 'up', roll: 0 });
  };
  const named = (members: readonly NodeInfo[]): void => {
    const frame: MemberListFrame = {
      kind: FrameKind.MemberList,
      memberDigest: ++rolls,
      asks: 'nothing',
      members,
    };
    membership.memberLists.onMemberList(b.id, frame);
  };
  let rolls = 0;
  link(b);
  named([a, b, c]);
  membership.onAccepted(b.id, {
    kind: FrameKind.JoinAccepted,
    memberDigest: rolls,
    isVoter: true,
    fenced: [],
    unreachable: [],
  });
  return { membership, runtime, link, named, a, b, c };
}

describe("a member that peers have reported but that hasn't linked yet", () => {
  it("blocks this node's join until a poll finds the member unreachable", async () => {
    const { membership, runtime, b, c } = scene();
    expect(membership.isExpectingMembers).toBe(true);
    expect(membership.barrier.blockers()).toEqual([c.id]);
    membership.dialEnded(c, { kind: 'unreachable', message: 'timed out' });
    membership.suspicions.onSuspicionVote(b.id, {
      ...{ kind: FrameKind.SuspicionVote, node: c.id, incarnation: c.incarnation, vote: 'silent' },
      ...{ fence: false, confirmedStopped: false, ackedAgoMs: 0, seq: 0 },
    });
    runtime.pass(0);
    await Promise.resolve();
    expect(membership.barrier.blockers()).toEqual([]);
    // Its names stay taken until a peer sends its rows.
    expect(membership.isExpectingMembers).toBe(true);
    membership.nodeDownReported(c.id, c.incarnation);
    expect(membership.isExpectingMembers).toBe(false);
  });

  it("stays expected if no peer votes on whether it's reachable", () => {
    const { membership, runtime, c } = scene();
    membership.dialEnded(c, { kind: 'unreachable', message: 'timed out' });
    runtime.pass(POLL_MS);
    expect(membership.barrier.blockers()).toEqual([c.id]);
  });

  it('stays expected if a newer incarnation is reported while peers are polled about it', () => {
    const { membership, runtime, named, a, b, c } = scene();
    membership.dialEnded(c, { kind: 'unreachable', message: 'timed out' });
    const later = info('c', 3, 2);
    named([a, b, later]);
    runtime.pass(POLL_MS);
    expect(membership.isExpectingMembers).toBe(true);
    expect(membership.barrier.blockers()).toEqual([c.id]);
  });

  it('stops being expected once it links', () => {
    const { membership, link, c } = scene();
    link(c);
    expect(membership.isExpectingMembers).toBe(false);
  });

  it('is expected even if an earlier incarnation is still a member', () => {
    const { membership, link, named, a, b, c } = scene();
    const later = info('c', 3, 2);
    link(c);
    named([a, b, c]);
    expect(membership.isExpectingMembers).toBe(false);
    named([a, b, later]);
    expect(membership.isExpectingMembers).toBe(true);
    membership.linkClosed(c.id, 'reset');
    expect(membership.isExpectingMembers).toBe(true);
    link({ ...later, firstIncarnation: c.incarnation });
    expect(membership.isExpectingMembers).toBe(false);
  });

  it('stays expected after a restart until a peer reports its previous process down', () => {
    const { membership, runtime, link } = scene();
    link(info('c', 3, 2));
    expect(membership.isExpectingMembers).toBe(true);
    membership.nodeDownReported('c@h:3', 1);
    expect(membership.isExpectingMembers).toBe(false);
    runtime.pass(POLL_MS);
  });

  it('blocks the join for at most pollMs if no peer reports its previous process down', () => {
    const { membership, runtime, link } = scene();
    const later = info('c', 3, 2);
    link(later);
    runtime.pass(POLL_MS);
    expect(membership.barrier.blockers()).toEqual([later.id]);
    expect(membership.members.get(later.id)?.acceptedUs, "it is linked but hasn't accepted this node").toBe(
      false,
    );
    expect(membership.isExpectingMembers, 'the peer that reported it may still have its rows').toBe(true);
  });

  it('stops blocking the join after it exits, but stays expected until a peer reports it down', async () => {
    const { membership, runtime, b, c } = scene();
    membership.dialEnded(c, { kind: 'refused', message: 'refused' });
    membership.suspicions.poll(c.id, c.incarnation);
    membership.suspicions.onSuspicionVote(b.id, {
      ...{
        kind: FrameKind.SuspicionVote,
        node: c.id,
        incarnation: c.incarnation,
        fence: false,
        vote: 'silent',
      },
      ...{ ackedAgoMs: 0, seq: 0, confirmedStopped: false },
    });
    runtime.pass(1);
    await Promise.resolve();
    expect(membership.barrier.blockers()).toEqual([]);
    expect(membership.isExpectingMembers, 'the peer that reported it may still have its rows').toBe(true);
    membership.nodeDownReported(c.id, c.incarnation);
    expect(membership.isExpectingMembers).toBe(false);
    runtime.pass(POLL_MS);
  });

  it('stops being expected if it refuses connections after a peer reported it down', () => {
    const { membership, c } = scene();
    membership.nodeDownReported(c.id, c.incarnation);
    expect(membership.isExpectingMembers).toBe(true);
    membership.dialEnded(c, { kind: 'refused', message: 'refused' });
    expect(membership.isExpectingMembers).toBe(false);
  });

  it('stays expected after it exits, until no peer lists it', () => {
    const { membership, runtime, named, a, b, c } = scene();
    membership.start();
    membership.dialEnded(c, { kind: 'refused', message: 'refused' });
    runtime.pass(POLL_MS);
    expect(membership.barrier.blockers()).toEqual([]);
    for (let second = 0; second < 60; second++) {
      membership.frameReceived(membership.members.get(b.id)!);
      runtime.pass(1_000);
    }
    expect(membership.isExpectingMembers).toBe(true);
    named([a, b]);
    runtime.pass(1_000);
    expect(membership.isExpectingMembers).toBe(false);
  });
});
