import { describe, expect, it } from 'vitest';
import type { Member } from '../../../../lib/kernel/cluster/member.js';
import { Members, newMember } from '../../../../lib/kernel/cluster/members.js';
import { RegistryCompleteness } from '../../../../lib/kernel/registry/registry-completeness.js';
import type { NodeInfo } from '../../../../lib/protocol/node-info.js';
import { nodeInfo } from '../cluster/support/node-info.js';

/** Builds a node that is connected to the peer `b`. The type `Lock` has a quorum. */
function scene(status: Member['status'] = 'up', peer: Partial<NodeInfo> = {}) {
  const members = new Members(newMember(nodeInfo('a'), status, 0));
  const b = members.add(nodeInfo('b', { types: ['Lock', 'Room'], ...peer }), 'up', 0);
  const syncing: string[] = [];
  const membership = {
    isSyncing: (except?: string) => syncing.some((id) => id !== except),
    isExpectingMembers: false,
    stall: { isStalled: false },
  };
  const orphans = { isSettled: true, areAllKnown: true };
  const quorums = new Map([['Lock', 2]]);
  const rule = new RegistryCompleteness({ members, membership, orphans, quorums });
  return { rule, members, b, syncing, membership, orphans };
}

describe('RegistryCompleteness', () => {
  it.each(['up', 'leaving'] as const)(
    'is complete on a node that is %s and has received all rows',
    (status) => {
      const { rule } = scene(status);
      expect([rule.isComplete, rule.rulesOutMove(), rule.areQuorumHostsLinked('Lock')]).toEqual([
        true,
        true,
        true,
      ]);
      expect(rule.whyIncomplete()).toBeUndefined();
    },
  );

  it.each<[string, (node: ReturnType<typeof scene>) => unknown]>([
    ['it is joining', ({ members }) => members.setStatus(members.self, 'joining')],
    ["it is reading another node's registry", ({ syncing }) => syncing.push('b')],
    [
      "it hasn't connected to a member that other nodes know",
      (node) => (node.membership.isExpectingMembers = true),
    ],
    ["the nodes haven't agreed on a dead node's workers yet", ({ orphans }) => (orphans.isSettled = false)],
  ])('is incomplete while %s', (reason, change) => {
    const node = scene();
    const { rule } = node;
    change(node);
    expect([rule.isComplete, rule.rulesOutMove()]).toEqual([false, false]);
    expect(rule.whyIncomplete()).toBe(reason);
  });

  it('stays complete when a link breaks, but no longer rules out a move', () => {
    const { rule, b } = scene();
    b.linked = false;
    expect([rule.isComplete, rule.rulesOutMove()]).toEqual([true, false]);
  });

  it('rules out a move even if the source is syncing or disconnected', () => {
    const { rule, b, syncing } = scene();
    syncing.push('b');
    b.linked = false;
    expect([rule.rulesOutMove('b'), rule.rulesOutMove('c')]).toEqual([true, false]);
  });

  it.each<[string, string, Partial<NodeInfo>, boolean]>([
    ['a host of a quorum type', 'Lock', {}, false],
    ['a host of a type without a quorum', 'Room', {}, true],
    ['a client', 'Lock', { hosting: false }, true],
    ['a node without the type', 'Lock', { types: [] }, true],
  ])('decides whether failover is safe while %s is disconnected', (_, type, peer, isAllowed) => {
    const { rule, b } = scene('up', peer);
    b.linked = false;
    expect(rule.areQuorumHostsLinked(type)).toBe(isAllowed);
  });
});
