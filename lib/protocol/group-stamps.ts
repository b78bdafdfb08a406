// Records when a worker's groups changed, so that two rows of one worker can be merged: for each group, the later change
// wins (a last-writer-wins set). A change without a stamp leaves the record in place, so that no copy of it can undo that change.

/** The most changes that a row lists. Without a limit, it would keep every group that its worker has ever left. */
const MAX_CHANGES = 32;

/** When a row's groups changed, in stamps of the hybrid logical clock. */
export interface GroupStamps {
  /** The row ignores the changes up to this stamp, and doesn't list them. It has those that preceded its own. */
  readonly floor: number;
  /** The latest stamped change of each group, oldest first. Other rows adopt it only while the membership matches. */
  readonly changes: ReadonlyArray<readonly [group: string, stamp: number, joins: boolean]>;
}

export const NO_STAMPS: GroupStamps = { floor: 0, changes: [] };

/** Returns the stamp that another row's change of this group must exceed. */
export function stampOf({ floor, changes } = NO_STAMPS, group: string): number {
  return changes.find(([changed]) => changed === group)?.[1] ?? floor;
}

/** Records a change, and drops the oldest one if there are too many. */
export function withStamp(stamps = NO_STAMPS, group: string, stamp: number, joins: boolean): GroupStamps {
  const others = stamps.changes.filter(([changed]) => changed !== group);
  const changes = others.concat([[group, stamp, joins]]).toSorted((a, b) => a[1] - b[1]);
  const dropped = changes.length > MAX_CHANGES ? changes.shift()![1] : 0;
  return { floor: Math.max(stamps.floor, dropped), changes };
}
