import { describe, expect, it } from 'vitest';
import { Row, UntrackReason } from '../../../../lib/kernel/registry/row.js';
import { FrameKind } from '../../../../lib/protocol/frame.js';
import { rowContentOf } from '../../../../lib/protocol/row-content.js';
import { ManualRuntime } from '../../common/runtime/support/manual-runtime.js';
import { content, die, POLL_MS, TrackerNode, trackers } from './support/tracker-node.js';

describe('orphan gossip', () => {
  it('passes on a gossiped orphan until a peer sends its tombstone', () => {
    const runtime = new ManualRuntime();
    const [node, other] = [new TrackerNode('a@h:1', runtime), new TrackerNode('b@h:2', runtime)];
    node.linkTo(other);
    runtime.pass(10);
    const ended = new Row(content('ended'), 'dead@h:7');
    other.tombstones.add(ended.name, ended.registration);
    node.orphans.orphansReceived('c@h:3', {
      ...{ kind: FrameKind.Orphans, node: 'dead@h:7', incarnation: 1 },
      ...{ first: true, last: true, purpose: 'gossip', seq: 0, rows: [rowContentOf(ended)] },
    });
    expect(node.orphanNames()).toEqual(['ended']);
    runtime.pass(10_000);
    expect(node.receivedTombstones).toContain('ended');
  });

  it('restores an orphan on a node that had dropped it in favor of another row', () => {
    const { runtime, nodes } = trackers(3);
    const [victim, one, other] = nodes;
    const lamp = victim!.track('lamp');
    runtime.pass(1);
    die(nodes);
    runtime.pass(POLL_MS);
    // The node that had taken the name loses a conflict to the dead node.
    const holder = one!.track('lamp', { registration: lamp.registration });
    runtime.pass(1);
    one!.orphans.dropSuperseded('lamp', holder);
    one!.rows.untrack(holder, UntrackReason.withdrawn);
    expect([one!.orphanNames(), other!.orphanNames()]).toEqual([[], ['lamp']]);
    runtime.pass(10_000);
    expect([one!.orphanNames(), other!.orphanNames()]).toEqual([['lamp'], ['lamp']]);
    one!.tombstones.add(lamp.name, lamp.registration);
    runtime.pass(10_000);
    expect(other!.receivedTombstones).toContain('lamp');
  });

  describe("when a dead node's worker had won a name conflict", () => {
    /**
     * Sets up a conflict that `loser` lost to the victim, after the other nodes had dropped the victim's row
     * in favor of the loser's. Call `removeLoser` to remove the loser's row.
     */
    function withLostConflict(before: (victim: TrackerNode, loser: TrackerNode) => void = () => undefined) {
      const { runtime, nodes } = trackers(4);
      const [victim, loser, ...others] = nodes as [TrackerNode, TrackerNode, ...TrackerNode[]];
      const { registration } = victim.track('lamp');
      runtime.pass(1);
      before(victim, loser);
      runtime.pass(1);
      for (const other of others) other.declareDead(victim.id);
      const younger = loser.track('lamp', { registration });
      runtime.pass(1);
      for (const other of others) other.orphans.dropSuperseded('lamp', other.index.get('lamp')!);
      runtime.pass(POLL_MS);
      loser.orphans.yieldedTo(loser.index.rowsOf('lamp').find(({ node }) => node === victim.id)!);
      const removeLoser = (): void => {
        loser.rows.untrack(younger, UntrackReason.yielded);
        runtime.pass(1);
      };
      return { runtime, victim, loser, others, removeLoser };
    }

    it('sends the orphan to all peers immediately', () => {
      const { runtime, victim, loser, others, removeLoser } = withLostConflict();
      removeLoser();
      loser.declareDead(victim.id);
      runtime.pass(1);
      for (const node of [loser, ...others]) expect(node.orphanNames()).toEqual(['lamp']);
    });

    it("resends the orphan to peers that still had the loser's row", () => {
      const { runtime, victim, loser, others, removeLoser } = withLostConflict();
      loser.declareDead(victim.id);
      runtime.pass(1);
      for (const node of others) expect(node.orphanNames()).toEqual([]);
      removeLoser();
      runtime.pass(3_000);
      for (const node of others) expect(node.orphanNames()).toEqual(['lamp']);
    });

    it("keeps the orphan even if more up-to-date survivors don't have it", () => {
      const { runtime, victim, loser, others, removeLoser } = withLostConflict((from, to) => {
        from.transport.unlink(to.id);
        from.track('last');
      });
      removeLoser();
      loser.declareDead(victim.id);
      runtime.pass(POLL_MS);
      for (const node of [loser, ...others]) expect(node.orphanNames()).toEqual(['lamp', 'last']);
    });
  });
});
