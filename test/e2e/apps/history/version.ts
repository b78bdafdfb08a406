/** Identifies one version of an append-only list. */
export interface Version {
  readonly length: number;
  /** A hash of the items and their order. */
  readonly hash: number;
}

export const EMPTY: Version = { length: 0, hash: 0 };

/** Returns the version that results from appending an item. */
export function withItem({ length, hash }: Version, item: number): Version {
  return { length: length + 1, hash: (hash * 1_000_003 + item) % 2_147_483_647 };
}
