// Records when a worker's groups changed, so that two rows of one worker can be merged: for each group, the later change
// wins (a last-writer-wins set). A stamp always belongs to the change that set the row's current membership.

/** The most changes that a row lists. Without a limit, it would keep every group that its worker has ever left. */
const MAX_CHANGES = 32;

/** When a row's groups changed, in stamps of the hybrid logical clock. */
export interface GroupStamps {
  /** The row ignores the changes up to this stamp, and doesn't list them. It has those that preceded its own. */
  readonly floor: number;
  /** The latest change of each group, oldest first. */
  readonly changes: ReadonlyArray<readonly [group: string, stamp: number]>;
}

export const NO_STAMPS: GroupStamps = { floor: 0, changes: [] };

/** Returns the stamp that another row's change of this group must exceed. */
export function stampOf({ floor, changes } = NO_STAMPS, group: string): number {
  return changes.find(([changed]) => changed === group)?.[1] ?? floor;
}

/** Records a change. One whose stamp is 0 only erases the group's previous change. */
export function withStamp(stamps = NO_STAMPS, group: string, stamp: number): GroupStamps | undefined {
  const others = stamps.changes.filter(([changed]) => changed !== group);
  const changes = others.concat(stamp > 0 ? [[group, stamp]] : []).toSorted((a, b) => a[1] - b[1]);
  const dropped = changes.length > MAX_CHANGES ? changes.shift()![1] : 0;
  const floor = Math.max(stamps.floor, dropped);
  return floor > 0 || changes.length > 0 ? { floor, changes } : undefined;
}
