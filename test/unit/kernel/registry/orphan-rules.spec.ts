import { describe, expect, it } from 'vitest';
import { Members, newMember } from '../../../../lib/kernel/cluster/members.js';
import { orphanRules } from '../../../../lib/kernel/registry/orphan-rules.js';
import type { Row } from '../../../../lib/kernel/registry/row.js';
import { nodeInfo } from '../cluster/support/node-info.js';
import { rowOn } from './support/row.js';

function scene() {
  const members = new Members(newMember(nodeInfo('a'), 'up', 0));
  const b = members.add(nodeInfo('b', { incarnation: 5 }), 'up', 0);
  const released = new Set<Row>();
  const rules = orphanRules(
    members,
    { isReleased: (row) => released.has(row) },
    {
      quorumOf: (type) => (type === 'Lock' ? 2 : undefined),
      isProvided: (type) => type !== 'Unknown',
      isStoredAnywhere: (type) => type === 'Cart',
    },
  );
  return { members, b, released, rules };
}

describe('orphanRules', () => {
  it('counts only the current incarnation of a node as a member', () => {
    const { isMember } = scene().rules;
    expect([isMember('b', 5), isMember('b', 4), isMember('c', 5)]).toEqual([true, false, false]);
  });

  it("treats a row as current only if its node is synced and hasn't released the worker", () => {
    const { members, b, released, rules } = scene();
    const row = rowOn('b');
    expect(rules.isCurrent(row)).toBe(false);
    members.setAccepted(b, true);
    expect(rules.isCurrent(row)).toBe(true);
    released.add(row);
    expect(rules.isCurrent(row)).toBe(false);
  });

  it('assumes that a type is stored if its only hosts are down', () => {
    expect(['Cart', 'Unknown', 'Room'].map(scene().rules.mayBeStored)).toEqual([true, true, false]);
  });

  it.each([
    ['a later registration under a quorum', 'Lock', 'second', 3, true],
    ['an earlier registration under a quorum', 'Lock', 'second', 1, false],
    ['a later activation of the same registration', 'Lock', 'first', 3, false],
    ['a later registration without a quorum', 'Room', 'second', 3, false],
  ])(
    'decides whether %s proves that the live registration has ended',
    (_, type, registration, fence, isProof) => {
      const orphan = rowOn('c', { type, registration, fence });
      expect(scene().rules.isNewerRegistration(orphan, rowOn('b', { type, fence: 2 }))).toBe(isProof);
    },
  );
});
