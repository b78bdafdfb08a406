// Gives a worker the group changes that its successor acknowledged while this node was stalled or lacked a quorum. The older
// row can win their conflict, and unless the worker has been stored, only the loser's row has those changes.
import { type Row, RowStatus } from '../../registry/row.js';
import type { HandoffParts } from '../handoff-parts.js';

export class MissedGroups {
  /** The groups that each worker last had in common with its successor, and the newest token among its rivals then. */
  private readonly common = new WeakMap<Row, { groups: readonly string[]; seen: number }>();
  /** The groups that a start had before it changed them during a stall. A successor hasn't inherited those changes. */
  private readonly inherited = new WeakMap<Row, { at: number; pauses: number; groups: readonly string[] }>();

  constructor(
    private readonly parts: Pick<
      HandoffParts,
      'runtime' | 'membership' | 'index' | 'rows' | 'durability' | 'placements'
    >,
  ) {}

  /** True while a worker may have a successor whose row hasn't arrived. */
  areUnknown(row: Row): boolean {
    return row.isRunning && this.mayBeOutdated(row);
  }

  /** Called before a group change. Returns true if it has to wait. A start's own change never does. */
  holdsChange(row: Row, isOwn: boolean): boolean {
    // The successor's row can arrive just as the stall ends, and its older changes must come first.
    this.apply(row.name);
    if (!this.mayBeOutdated(row)) return false;
    if (row.isRunning) return true;
    if (this.inheritedBy(row)) return !isOwn;
    const { runtime, membership } = this.parts;
    if (isOwn)
      this.inherited.set(row, { at: runtime.now(), pauses: membership.detector.pauses, groups: row.groups });
    return false;
  }

  /** Called immediately when a name has another row, because the stall may end before the conflict is checked. */
  note(name: string): void {
    const own = this.parts.rows.get(name);
    if (!own || this.common.has(own) || !(this.mayBeOutdated(own) || this.mayBeFenced(own))) return;
    if (this.successorsOf(own, 0).length === 0) return;
    // The conflict can outlast the stall.
    this.parts.rows.setSuccessorFloor(own, this.parts.rows.successorFloorOf(own));
    this.common.set(own, { groups: this.inheritedBy(own) ?? own.groups, seen: 0 });
  }

  /** True if a running worker got its successor while this node was stalled, and not in a partition. */
  wasReplacedInStall(row: Row): boolean {
    return this.common.has(row);
  }

  apply(name: string): void {
    const { rows } = this.parts;
    const own = rows.get(name);
    const common = own && this.common.get(own);
    if (!common) return;
    const successors = this.successorsOf(own, common.seen);
    const [newest] = successors;
    if (!newest) return;
    // Once the latest successor has yielded, an earlier one's row must not bring its groups back.
    const activation = successors.find((row) => row.status !== RowStatus.prepared);
    if (activation) rows.setSuccessorFloor(own, Math.max(rows.successorFloorOf(own), activation.fence - 1));
    const [before, after] = [common.groups, this.parts.index.groupsOf(newest, successors)];
    this.common.set(own, { groups: after, seen: Math.max(common.seen, newest.fence) });
    for (const group of [...before, ...after])
      if (before.includes(group) !== after.includes(group))
        rows.changeGroup(own, group, after.includes(group));
  }

  /** A start can change its groups before the stall is detected, so `stall.count` can't identify that stall. */
  private inheritedBy(row: Row): readonly string[] | undefined {
    const { detector, stall } = this.parts.membership;
    const inherited = this.inherited.get(row);
    return inherited?.pauses === detector.pauses && stall.includes(inherited.at)
      ? inherited.groups
      : undefined;
  }

  private mayBeOutdated(row: Row): boolean {
    const { membership, durability } = this.parts;
    return !row.isPinned && membership.stall.isStalled && !durability.loadsGroups(row);
  }

  /** With a quorum, only one side of a partition changes groups, and the other side's worker is suspended. */
  private mayBeFenced(row: Row): boolean {
    const { placements, durability } = this.parts;
    return row.isSuspended && placements.quorumOf(row.type) !== undefined && !durability.loadsGroups(row);
  }

  /** Returns the newer rows, newest first. A move's target counts only once, because it can outlast its source's row. */
  private successorsOf(own: Row, seen: number): Row[] {
    const { name, node, registration } = own;
    const { index, rows } = this.parts;
    const floor = rows.successorFloorOf(own);
    const isNewer = ({ status, fence }: Row): boolean =>
      fence > (status === RowStatus.prepared ? Math.max(floor, seen) : floor);
    return index
      .rowsOf(name)
      .filter((row) => row.node !== node && row.registration === registration && isNewer(row))
      .toSorted((one, other) => other.fence - one.fence);
  }
}
