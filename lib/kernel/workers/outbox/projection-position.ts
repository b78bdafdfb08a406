// How far a projection has got. The position is saved with every change, so any activation can continue from it.
import type { MapKey } from '../collections/slots.js';

/** The most changed keys that are remembered, and the most entries that one round of a rebuild adds. */
export const PAGE = 1_000;

export interface Position {
  /** The version of the latest change. */
  readonly version: number;
  /** The version up to which every change is written. */
  readonly written: number;
  /** The hash of the value at `version`, or null if there is no value. */
  readonly digest: string | null;
  /** When the oldest unwritten change was made. */
  readonly since: number | null;
  /** The unwritten entries, each with the version that last changed it. */
  readonly keys: ReadonlyArray<readonly [key: MapKey, version: number]>;
  /** Set while all entries are being written, in the order of their IDs. */
  readonly rebuild: {
    /** The version at which this pass began. */
    readonly from: number;
    readonly afterId: number;
    /** True if too many keys have changed since. Starting over right away might never reach the last entries. */
    readonly isRepeated?: true;
  } | null;
}

export const START: Position = { version: 0, written: 0, digest: null, since: null, keys: [], rebuild: null };

export interface Change {
  readonly version: number;
  readonly digest: string | null;
  readonly keys: readonly MapKey[] | 'all';
  readonly now: number;
}

export function afterChange(at: Position, { version, digest, keys: changed, now }: Change): Position {
  const next = { ...at, version, digest, since: at.since ?? now, keys: [] };
  const rebuild = { from: version, afterId: 0 };
  if (changed === 'all') return { ...next, rebuild };
  const keys = new Map([...at.keys, ...changed.map((key) => [key, version] as const)]);
  if (keys.size <= PAGE) return { ...next, keys: [...keys] };
  return { ...next, rebuild: at.rebuild ? { ...at.rebuild, isRepeated: true } : rebuild };
}

/**
 * @param read the position when the round began, at the time `readAt`
 * @param lastId the ID of the round's last entry, if its rebuild has more
 */
export function afterWrite(
  at: Position,
  read: Position,
  readAt: number,
  lastId: number | undefined,
): Position {
  const next = { ...at, keys: at.keys.filter(([, version]) => version > read.version) };
  const done = { ...next, written: read.version, since: at.version === read.version ? null : readAt };
  if (!read.rebuild) return done;
  if (at.rebuild?.from !== read.rebuild.from) return next;
  if (lastId !== undefined) return { ...next, rebuild: { ...at.rebuild, afterId: lastId } };
  if (!at.rebuild.isRepeated) return { ...done, rebuild: null };
  return { ...next, written: at.rebuild.from, rebuild: { from: at.version, afterId: 0 } };
}
