// A replicated state carries its lineage: when it was created, and which activations changed it. If a pause or a
// partition leaves two states for one name, their lineages show whether one includes the other's changes
// (guarantee P10). It's a version vector that keeps only its latest entries.
//
// The saved form uses the numbers and texts of record-format.ts:
//
//   lineage = creation time, number of entries, (text(activation), revision)*, the state's revision
import { millisecondsBetween } from '../../../common/runtime/hybrid-logical-clock.js';
import type { NodeId } from '../../../protocol/node-info.js';
import { RecordReader, sizedName } from './record-format.js';

/** A shorter lineage has dropped no entry. Old states have no more than this. */
const MIN_ENTRIES = 8;
/** A paused node can return with a state of any age, but every replica pays for each entry. */
const KEEP_MS = 86_400_000;
const MAX_ENTRIES = 128;

/** A revision that an activation changed. A lineage has each activation's last. */
export interface Change {
  /** The activation's first fencing token and its node. Two nodes can issue the same token. */
  readonly activation: string;
  readonly revision: number;
}

export interface Lineage {
  /** The fencing token of the activation that created the state, or 0 if it's unknown. */
  readonly createdAt: number;
  /** The last activations that changed the state, oldest first. */
  readonly entries: readonly Change[];
}

/** Which of two states survives a conflict. */
export interface Verdict {
  readonly keeps: 'own' | 'other';
  /** True if the surviving state may lack changes that the other state has. */
  readonly isLoss: boolean;
}

const NO_ENTRIES: readonly Change[] = [];

/**
 * Parses a state's lineage. An old state can have changes that its lineage lacks, so if the state has a
 * different revision, its changes get an entry of their own.
 *
 * @param text the saved form, or `undefined` if the state has none
 * @param createdAt the creation time to assume in that case
 */
export function readLineage(text: string | undefined, revision: number, createdAt = 0): Lineage {
  const reader = new RecordReader(text ?? `${createdAt},0,0,`);
  const created = reader.number();
  const entries = Array.from({ length: reader.number() }, () => ({
    activation: reader.name(),
    revision: reader.number(),
  }));
  const known = reader.number();
  if (revision !== known) entries.push({ activation: `${created}+${known}`, revision });
  return { createdAt: created, entries };
}

/**
 * Decides which state survives. A state that includes the other wins. Otherwise, the state that was created first
 * wins, and `own` breaks a tie.
 *
 * @param saved the part of `own` that must not be lost
 */
export function compareLineages(own: Lineage, other: Lineage, saved = own): Verdict {
  if (includes(own, other)) return { keeps: 'own', isLoss: false };
  if (includes(other, saved)) return { keeps: 'other', isLoss: false };
  const keepsOther =
    own.createdAt === other.createdAt ? hasOutgrown(other, saved) : other.createdAt < own.createdAt;
  return { keeps: keepsOther ? 'other' : 'own', isLoss: true };
}

/** True if the first lineage has every change of the other. */
export function includes({ entries }: Lineage, other: Lineage): boolean {
  const last = other.entries.at(-1);
  return !last || entries.some((one) => one.activation === last.activation && one.revision >= last.revision);
}

/** True if a lineage lacks a change for certain. A full one may have dropped its entry. */
export function lacksChange({ entries }: Lineage, { activation, revision }: Change): boolean {
  const entry = entries.find((one) => one.activation === activation);
  return entry ? entry.revision < revision : entries.length < MIN_ENTRIES;
}

/** True if a lineage includes a change that belongs to another lineage's past. */
export function includesChange({ entries }: Lineage, change: Change, source: Lineage): boolean {
  const revisionOf = ({ activation }: Change): number =>
    entries.find((one) => one.activation === activation)?.revision ?? 0;
  if (revisionOf(change) > 0) return revisionOf(change) >= change.revision;
  const index = source.entries.findIndex(({ activation }) => activation === change.activation);
  // Neither lists the activation, so the change is included if it precedes a revision that the two have in common.
  if (index < 0)
    return source.entries.some((one) => Math.min(one.revision, revisionOf(one)) >= change.revision);
  // A full lineage has dropped the entries that precede its oldest.
  const later = source.entries.slice(index + 1);
  return entries.length >= MIN_ENTRIES && later.some((one) => one.activation === entries[0]!.activation);
}

/** True if a lineage no longer reaches back to the other's last change, which it then probably includes. */
function hasOutgrown({ entries }: Lineage, other: Lineage): boolean {
  return entries.length >= MIN_ENTRIES && (other.entries.at(-1)?.revision ?? 0) < entries[0]!.revision;
}

/** Drops the entries whose successors started long before `fence`. */
function recent(entries: readonly Change[], fence: number): readonly Change[] {
  if (entries.length <= MIN_ENTRIES) return entries;
  const firstRecent = entries.findIndex(({ activation }) => {
    // An entry that `readLineage` has added has no token.
    const token = /^(\w+) /.exec(activation)?.[1];
    return token !== undefined && millisecondsBetween(Number.parseInt(token, 36), fence) < KEEP_MS;
  });
  // A paused activation compares its saved changes, and the last of those may be its predecessor's.
  const count = firstRecent < 0 ? 0 : entries.length - firstRecent + 2;
  return entries.slice(-Math.min(Math.max(count, MIN_ENTRIES), MAX_ENTRIES));
}

/** The lineage of one activation's state, which grows with each change. */
export class OwnLineage {
  private readonly createdAt: number;
  private inherited: readonly Change[];
  /** The last revision that this activation changed, or 0 if there is none. */
  private lastChange = 0;
  private lastSavedChange = 0;
  private lastConfirmedChange = 0;
  /** The last reply that acknowledged a change. See `replySent`. */
  private lastReply: { revision: number; to: NodeId; link: number } | undefined;
  /** Maps each unsaved revision that changed nothing to the last change before it. */
  private unchanged: Map<number, number> | undefined;
  /** The saved form up to `lastChange`. It's cached, because every replica needs it. */
  private head: string | undefined;

  constructor(
    private readonly fence: number,
    private readonly node: NodeId,
    inherited: Lineage | undefined,
  ) {
    this.createdAt = inherited?.createdAt ?? fence;
    this.inherited = inherited ? recent(inherited.entries, fence) : NO_ENTRIES;
  }

  get current(): Lineage {
    return this.upTo(this.lastChange);
  }

  /** The lineage without this activation's unsaved changes, which no caller has seen. */
  get saved(): Lineage {
    return this.upTo(this.lastSavedChange);
  }

  /** Identifies this activation's change in a revision. */
  changeIn(revision: number): Change {
    return { activation: this.activation, revision };
  }

  revisionAdded(revision: number, isChange: boolean): void {
    if (isChange) this.lastChange = revision;
    else (this.unchanged ??= new Map()).set(revision, this.lastChange);
  }

  /** @param foundRevision the revision that the activation started from */
  revisionSaved(revision: number, foundRevision: number): void {
    const { unchanged } = this;
    if (revision > foundRevision) this.lastSavedChange = unchanged?.get(revision) ?? revision;
    if (!unchanged) return;
    for (const earlier of unchanged.keys()) if (earlier <= revision) unchanged.delete(earlier);
    if (unchanged.size === 0) this.unchanged = undefined;
  }

  /** Called when the author of a change learns that it's saved, from a reply or from `save()`. */
  changeConfirmed(): void {
    this.lastConfirmedChange = this.lastSavedChange;
  }

  /** @param link when the link to the caller's node opened */
  replySent(revision: number, to: NodeId, link: number): void {
    this.lastReply = { revision, to, link };
  }

  /**
   * Returns the revision of a change whose reply has reached its caller, or 0 if none is known. If the link has broken
   * since, the reply may have been lost, and the call retried on another activation.
   */
  deliveredRevision(links: { linkedSince(node: NodeId): number | undefined }): number {
    const { lastReply } = this;
    return lastReply && links.linkedSince(lastReply.to) === lastReply.link ? lastReply.revision : 0;
  }

  /**
   * Like `compareLineages`, but gives up changes that nobody is relying on, such as a reminder's, or those of a call
   * whose caller was cut off. A reader may have seen them, so that's still a loss.
   *
   * @param isUnconfirmed true if nobody relies on the inherited changes that the other state lacks either
   */
  compare(other: Lineage, isUnconfirmed = false): Verdict {
    const verdict = compareLineages(this.current, other, this.saved);
    const yields =
      verdict.isLoss &&
      other.createdAt === this.createdAt &&
      (isUnconfirmed || includes(other, this.upTo(this.lastConfirmedChange)));
    return yields ? { keeps: 'other', isLoss: true } : verdict;
  }

  /**
   * Records that another state's changes were merged or reported as lost, so that a leftover replica of that
   * state isn't considered again.
   */
  absorb(other: Lineage): void {
    const entries = [...this.inherited];
    for (const entry of other.entries) {
      const index = entries.findIndex(({ activation }) => activation === entry.activation);
      // The last entry stays last, because it stands for the whole state in a comparison.
      if (index >= 0 && entry.revision > entries[index]!.revision) entries[index] = entry;
      else if (index < 0 && entry.activation !== this.activation) entries.splice(-1, 0, entry);
    }
    this.inherited = recent(entries, this.fence);
    this.head = undefined;
  }

  /** Returns the saved form for a state with this revision. */
  textAt(revision: number, isAcknowledgedOnly: boolean): string {
    const change = isAcknowledgedOnly ? this.lastSavedChange : this.lastChange;
    if (change === 0) return `${textOf(this.createdAt, this.inherited, 0)}${revision},`;
    this.head ??= textOf(this.createdAt, this.inherited, 1) + sizedName(this.activation);
    return `${this.head}${change},${revision},`;
  }

  private get activation(): string {
    return `${this.fence.toString(36)} ${this.node}`;
  }

  private upTo(revision: number): Lineage {
    const { createdAt, inherited, activation } = this;
    if (revision === 0) return { createdAt, entries: inherited };
    return { createdAt, entries: [...inherited, { activation, revision }] };
  }
}

/** @param following the number of entries that the caller appends */
function textOf(createdAt: number, entries: readonly Change[], following: number): string {
  const texts = entries.map(({ activation, revision }) => `${sizedName(activation)}${revision},`);
  return `${createdAt},${entries.length + following},${texts.join('')}`;
}
