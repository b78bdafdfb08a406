// What a receiver knows about its senders. A sender's _mark_ is the stamp of its last applied message. Old marks are
// forgotten, and the _horizon_ is the highest of those: an unknown sender's message behind it may be a repeat.
import { keepLatest } from '../../../common/collections/keep-latest.js';
import { PayloadTooLargeError } from '../../../common/errors/index.js';
import type { ArchivedMarks, Delivery, Withdrawal } from '../../../protocol/relay-messages.js';
import { END, HORIZON, MARKS, type RelayParts, STAMPS_PER_MS } from './relay-fields.js';

const KEEP_MS = 30 * 24 * 3_600_000;
/** Applies to the waiting messages and to all other marks separately, so that neither displaces the other. */
const MAX_MARKS = 50_000;

/** A sender's ID with this suffix has a second mark: the stamp of the last message that it has withdrawn. */
const WITHDRAWN = ' withdrawn';
/** Likewise for a message that has failed. It and the later ones are known to be unapplied, wherever the horizon moves. */
const WAITING = ' waiting';

export class Marks {
  private waitingKeys: Set<string> | undefined;
  /** The stamps of the messages that an overload has turned away, by sender. */
  private missed: Map<string, number> | undefined;

  constructor(private readonly parts: RelayParts) {}

  /** The keys of the waiting messages, least recently attempted first. It only enforces the limit, and isn't rolled back. */
  private get waiting(): Set<string> {
    return (this.waitingKeys ??= new Set(
      [...this.parts.fields[MARKS].keys()].filter((key) => key.endsWith(WAITING)),
    ));
  }

  of(sender: string): number {
    return this.parts.fields[MARKS].get(sender) ?? 0;
  }

  isWithdrawn({ from, stamp }: Withdrawal): boolean {
    return stamp <= this.of(from + WITHDRAWN);
  }

  /** True if the message may have been applied although no mark says so. */
  isForgotten({ from, stamp }: Withdrawal): boolean {
    return (
      stamp <= (this.parts.fields[HORIZON] ?? 0) &&
      !this.of(from) &&
      stamp < (this.of(from + WAITING) || Infinity)
    );
  }

  applied({ from, stamp }: Withdrawal): void {
    this.dropWaiting(from + WAITING, stamp);
    this.set(from, stamp);
  }

  withdrawn({ from, stamp }: Withdrawal): void {
    this.dropWaiting(from + WAITING, stamp);
    // The sender's next messages can be just as old, so it must stay known, but no longer than its withdrawal.
    if (this.isForgotten({ from, stamp })) this.parts.fields[MARKS].set(from, stamp - 1);
    this.set(from + WITHDRAWN, stamp);
  }

  /** Remembers a message that is known to be unapplied. Returns true if that has changed the state. */
  keepWaiting(message: Withdrawal): boolean {
    const { from, stamp } = message;
    if (stamp <= this.of(from) || this.isForgotten(message) || this.isWithdrawn(message)) return false;
    const { waiting } = this;
    const key = from + WAITING;
    waiting.delete(key);
    waiting.add(key);
    if (stamp <= this.of(key)) return false;
    if (waiting.size > MAX_MARKS) this.dropWaiting(waiting.values().next().value!, Infinity);
    try {
      this.parts.fields[MARKS].set(key, stamp);
      return true;
    } catch (error) {
      if (!(error instanceof PayloadTooLargeError)) throw error;
      // The message's own failure reports the full state.
      if (!this.of(key)) waiting.delete(key);
      return false;
    }
  }

  /** Notes a message for `keepMissed`. A running handler's rollback would undo a change to the state. */
  miss({ from, stamp, after }: Delivery): void {
    if (after === 0) keepLatest((this.missed ??= new Map()), from, stamp, MAX_MARKS);
  }

  /** Called before a delivery can move the horizon. */
  keepMissed(): void {
    const { fields } = this.parts;
    if (!this.missed || fields[END] || fields[HORIZON] === undefined) return;
    for (const [from, stamp] of this.missed) this.keepWaiting({ from, stamp });
    this.missed = undefined;
  }

  add(other: ArchivedMarks): void {
    const { fields } = this.parts;
    fields[HORIZON] = mergeMarks(fields[MARKS], fields[HORIZON] ?? 0, other);
    this.waitingKeys = undefined;
  }

  private dropWaiting(key: string, upTo: number): void {
    if (this.of(key) > upTo) return;
    this.parts.fields[MARKS].delete(key);
    this.waitingKeys?.delete(key);
  }

  private set(key: string, stamp: number): void {
    const { owner, fields } = this.parts;
    const marks = fields[MARKS];
    const now = owner.hosted.parts.clockBounds.read().earliest * STAMPS_PER_MS;
    const passed: string[] = [];
    let hasForgotten = false;
    marks.delete(key);
    for (const [sender, last] of marks) {
      const isFull = marks.size >= MAX_MARKS && marks.size - this.waiting.size >= MAX_MARKS;
      if (!isFull && last >= now - KEEP_MS * STAMPS_PER_MS) break;
      if (sender.endsWith(WAITING)) passed.push(sender);
      // A horizon from a clock that was ahead would refuse every new sender.
      else if (last <= now) {
        marks.delete(sender);
        // An older release can have left one for a message that was applied.
        this.dropWaiting(sender + WAITING, last);
        fields[HORIZON] = Math.max(fields[HORIZON] ?? 0, last);
        hasForgotten = true;
      }
    }
    marks.set(key, stamp);
    if (hasForgotten) for (const one of passed) this.moveToEnd(one);
  }

  /** Spares later calls of `set` from passing a waiting message again. */
  private moveToEnd(key: string): void {
    const stamp = this.of(key);
    this.dropWaiting(key, this.of(key.slice(0, -WAITING.length)));
    if (this.parts.fields[MARKS].delete(key)) this.parts.fields[MARKS].set(key, stamp);
  }
}

interface MarkMap extends Iterable<readonly [string, number]> {
  get(sender: string): number | undefined;
  set(sender: string, stamp: number): unknown;
  delete(sender: string): unknown;
}

/**
 * Adds another side's marks, and returns the new horizon. A mark that one side lacks is dropped if it's behind that
 * side's horizon: that side may have pruned a later one, and the earlier mark would admit a repeat.
 */
export function mergeMarks(marks: MarkMap, horizon: number, other: ArchivedMarks): number {
  const own = [...marks];
  for (const [sender, stamp] of own)
    if (stamp <= other.horizon && !other.marks.has(sender)) marks.delete(sender);
  for (const [sender, stamp] of other.marks)
    if (stamp > (marks.get(sender) ?? horizon)) marks.set(sender, stamp);
  // A waiting message must not outlast a mark that shows it as applied.
  for (const [sender, stamp] of [...own, ...other.marks])
    if ((marks.get(sender + WAITING) ?? Infinity) <= stamp) marks.delete(sender + WAITING);
  return Math.max(horizon, other.horizon);
}
