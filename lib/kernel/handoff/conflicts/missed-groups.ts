// Gives a local worker the group changes that are in its other rows, such as those of a successor that ran during a stall, or
// of a conflict's loser. Unless the worker has been stored, only those rows have them. See `GroupStamps`.
import { stampOf } from '../../../protocol/group-stamps.js';
import type { Row } from '../../registry/row.js';
import type { HandoffParts } from '../handoff-parts.js';

/** A row's latest change of each group. A burst can push one off the row's own list before the merge. */
type Changes = Map<string, { readonly stamp: number; readonly joins: boolean }>;

export class MissedGroups {
  /** The rows that have yet to be merged, by name. They may have left the registry since. */
  readonly unmerged = new Map<string, Map<Row, Changes>>();
  /** The workers that got a successor while this node was stalled or lacked a quorum, each with the stamp at which it noticed. */
  private readonly replaced = new WeakMap<Row, number>();

  constructor(
    private readonly parts: Pick<
      HandoffParts,
      'clock' | 'membership' | 'index' | 'rows' | 'host' | 'durability' | 'placements' | 'isStored'
    >,
  ) {}

  /** True while a worker may have a successor whose row hasn't arrived. */
  areUnknown(row: Row): boolean {
    return row.isRunning && this.mayBeOutdated(row);
  }

  /** True if a rival is sure to adopt the local worker's group changes. */
  areMergedBy({ type }: Row): boolean {
    return !this.parts.isStored(type);
  }

  /** Called before a group change. Returns true if it has to wait. A start's own change never does. */
  holdsChange(row: Row, isOwn: boolean): boolean {
    // The successor's row can arrive just as the stall ends, and its older changes must come first.
    this.apply(row.name);
    return this.mayBeOutdated(row) && (row.isRunning || !isOwn);
  }

  /** Called immediately when a name has another row, because the stall may end before the conflict is checked. */
  note(name: string): void {
    const { rows, index } = this.parts;
    const own = rows.get(name);
    if (!own || this.replaced.has(own) || !(this.mayBeOutdated(own) || this.mayBeFenced(own))) return;
    if (!index.rowsOf(name).some((row) => this.isSuccessor(row, own))) return;
    // The conflict can outlast the stall.
    rows.setSuccessorFloor(own, rows.successorFloorOf(own));
    this.replaced.set(own, this.parts.clock.next());
  }

  /** True if a running worker got its successor while this node was stalled, and not in a partition. */
  wasReplacedInStall(row: Row): boolean {
    return this.replaced.has(row);
  }

  /** Called immediately when one of a name's several rows changes, because it can be gone before the merge. */
  collect(name: string): void {
    const own = this.parts.rows.get(name);
    if (!own) return;
    for (const row of this.parts.index.rowsOf(name)) {
      if (row === own || !row.groupStamps) continue;
      const others = this.unmerged.get(name) ?? new Map<Row, Changes>();
      const changes: Changes = others.get(row) ?? new Map();
      for (const [group, stamp, joins] of row.groupStamps.changes) changes.set(group, { stamp, joins });
      this.unmerged.set(name, others.set(row, changes));
    }
  }

  apply(name: string): void {
    const others = this.unmerged.get(name);
    const own = others && this.parts.rows.get(name);
    const mayMerge = own && (this.replaced.has(own) || !this.mayBeInStore(own));
    // Only a running worker knows whether the store has its groups.
    if (own && !mayMerge && !own.isRunning) return;
    if (mayMerge)
      for (const [other, changes] of others)
        if (other.registration === own.registration) this.merge(own, other, changes);
    this.unmerged.delete(name);
  }

  private merge(own: Row, other: Row, changes: Changes): void {
    const { rows } = this.parts;
    const ownStamp = (group: string): number => stampOf(own.groupStamps, group);
    const adopt = (group: string, stamp: number): void =>
      rows.changeGroup(own, group, other.groups.includes(group), stamp);
    // Either row may lack an unlisted change, so a worker copies those only for the time in which it's known to be behind.
    const floor = Math.min(other.groupStamps?.floor ?? 0, this.replaced.get(own) ?? 0);
    if (floor > 0 && this.isSuccessor(other, own)) {
      const missed = [...new Set([...own.groups, ...other.groups])].filter(
        (group) => own.groups.includes(group) !== other.groups.includes(group) && floor >= ownStamp(group),
      );
      for (const group of missed) adopt(group, floor);
      rows.raiseGroupFloor(own, floor);
    }
    // A change without a stamp may have reversed a collected one.
    for (const [group, { stamp, joins }] of [...changes].toSorted((a, b) => a[1].stamp - b[1].stamp))
      if (stamp > ownStamp(group) && joins === other.groups.includes(group)) adopt(group, stamp);
  }

  /** The store's changes have no stamps, so an older one from a row would undo them. */
  private mayBeInStore(row: Row): boolean {
    const { isStored, host, durability } = this.parts;
    if (!isStored(row.type)) return false;
    return !row.isRunning || host.stateOf(row.name) !== undefined || durability.loadsGroups(row);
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

  private isSuccessor({ node, registration, fence }: Row, own: Row): boolean {
    return (
      node !== own.node && registration === own.registration && fence > this.parts.rows.successorFloorOf(own)
    );
  }
}
