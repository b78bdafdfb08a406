import { describe, expect, it } from 'vitest';
import { routingRules } from '../../../../lib/kernel/assembly/routing-rules.js';
import { Members, newMember } from '../../../../lib/kernel/cluster/members.js';
import { nodeInfo } from '../cluster/support/node-info.js';
import { rowOn } from '../registry/support/row.js';

/**
 * Builds rules in which each node coordinates the name equal to its ID, and frames to `relayed` go through
 * `small`.
 */
function scene() {
  const members = new Members(newMember(nodeInfo('self', { hasStore: true }), 'up', 0));
  members.add(nodeInfo('stored', { hasStore: true, maxPayloadBytes: 900 }), 'up', 0);
  members.add(nodeInfo('small', { maxPayloadBytes: 100 }), 'up', 0);
  members.add(nodeInfo('relayed', { maxPayloadBytes: 900 }), 'up', 0);
  members.add(nodeInfo('unlinked', { hasStore: true }), 'up', 0).linked = false;
  return routingRules({
    members,
    peerRows: { isReleasedByGone: ({ name }) => name === 'released' },
    placements: {
      ownerOf: () => undefined,
      coordinatorOf: (name) => name,
      quorumOf: () => undefined,
      eligible: () => [],
    },
    membership: { detector: { isQuiet: () => false } },
    transport: { viaOf: (node) => (node === 'relayed' ? 'small' : undefined) },
  });
}

describe('routingRules', () => {
  it('treats a worker as reachable only through a connected node that hosts it or forwards its messages', () => {
    const rows = [rowOn('small'), rowOn('unlinked'), rowOn('down'), rowOn('small', { name: 'released' })];
    expect(rows.map(scene().isReachable)).toEqual([true, false, false, false]);
  });

  it("returns a coordinator only if it's a connected peer with a store", () => {
    const nodes = ['stored', 'self', 'small', 'unlinked', 'down'];
    expect(nodes.filter(scene().coordinatorWithStore)).toEqual(['stored']);
  });

  it('limits a relayed payload to what the relay accepts', () => {
    expect(['stored', 'relayed'].map(scene().maxPayloadBytesFor)).toEqual([900, 100]);
  });
});
