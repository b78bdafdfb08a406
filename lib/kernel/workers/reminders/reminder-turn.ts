// Runs due reminders in a turn, which takes the place of one message in the worker's mailbox. All changes
// made in a turn are saved as one revision.
//
// A turn usually runs one reminder. But every revision contains all of the worker's reminders, so saving a
// revision for each of thousands of reminders would take quadratic time. A turn therefore runs a fixed
// fraction of the reminders.
import type { SavedReminder } from '../../../stores/index.js';
import type { DurableState } from '../revisions/durable-state.js';
import type { Outgoing } from '../revisions/outgoing.interface.js';
import { soleAuthorOf } from './rejected-attempts.js';
import { ReminderAttempt } from './reminder-attempt.js';
import type { Reminders } from './reminders.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import type { TurnState } from './turn-state.interface.js';

/**
 * Limits the size of a `ReminderTurn`, which runs at most `1 / SHARE` of the worker's reminders, rounded up.
 */
const SHARE = 32;
/**
 * Maximum time during which a `ReminderTurn` starts new reminders, so that it doesn't delay messages and
 * saves.
 */
const MAX_TURN_MS = 100;

export class ReminderTurn implements Outgoing {
  private readonly reminders: Reminders;
  private readonly limit: number;
  /** True if the turn's only reminder is saved alone. See rejected-attempts.ts. */
  private readonly wasRejected: boolean;
  private readonly attempted: SavedReminder[] = [];
  /** Reminders that were saved with the `isRunning` marker, and haven't run yet. Latest first. */
  private marked: SavedReminder[] = [];
  /**
   * If the worker is atomic or has records, the reminders that are saved before the turn runs any. One that is set during the turn
   * waits for the next, because after a crash it would be set again with another message ID.
   */
  private readonly saved: ReadonlySet<SavedReminder> | undefined;

  constructor(
    private readonly owner: OwningActivation,
    private readonly state: TurnState,
  ) {
    this.reminders = state.reminders;
    this.wasRejected = this.reminders.suspectId !== undefined;
    this.limit = this.wasRejected ? 1 : Math.ceil(this.reminders.size / SHARE);
    if (state.records || owner.hosted.isAtomic) this.saved = new Set(this.reminders.kept);
  }

  /** Runs the turn's reminders one after another. Never rejects. */
  async run(): Promise<void> {
    const { owner, state, reminders } = this;
    const { durable } = state;
    owner.enterHandler();
    reminders.hasExclusiveTurn = owner.isMidHandler;
    this.takeSuspects();
    if (durable && this.marked.length > 0) await this.saveMarkers(durable);
    // The call that set a reminder is retried if its revision is lost, and then sets one with another message ID.
    else if (this.saved && durable?.isSaved === false)
      await new Promise<void>((resolve) => durable.whenSaved(resolve));
    const startedAt = state.now();
    for (let now = startedAt; now - startedAt < MAX_TURN_MS; now = state.now()) {
      if (this.attempted.length === this.limit || owner.isEnded || !owner.mayDispatch(now)) break;
      const reminder = this.next();
      if (!reminder) break;
      if (!state.prepareForHandler()) {
        reminders.release(reminder);
        break;
      }
      this.attempted.push(reminder);
      // With `concurrency` above 1, the next turn starts while this one is still running.
      reminders.requestTurn();
      const attempt = new ReminderAttempt(owner, state, reminder);
      await this.attempt(attempt, now);
      if (!attempt.isInterrupted) reminders.release(reminder);
    }
    for (const reminder of this.marked) reminders.release(reminder);
    // The mailbox counts a turn as one message, so it would run many turns before yielding to the event loop.
    if (this.attempted.length > 1)
      await new Promise<void>((resolve) => owner.hosted.parts.runtime.defer(resolve));
    owner.leaveHandler();
    reminders.hasExclusiveTurn = false;
    reminders.requestTurn();
    const soleAuthor = !owner.isEnded && soleAuthorOf(owner, reminders.suspectIdOf(this.attempted[0]));
    if (!owner.isEnded) durable?.handlerEnded(this, this.wasRejected);
    if (soleAuthor) durable!.blockUntilSaved(owner, soleAuthor);
    owner.readers?.stateSettled();
  }

  private async attempt(attempt: ReminderAttempt, now: number): Promise<void> {
    const { attempts } = this.reminders;
    this.owner.mailbox.nameHandler(attempt.reminder);
    attempts.add(attempt);
    await attempt.run(now);
    attempts.delete(attempt);
  }

  /** Does nothing, because a reminder has no caller to reply to. */
  send(): void {}

  fail(): void {
    this.reminders.unsaved(this.attempted);
  }

  /**
   * Reschedules the attempted reminders with backoff after a serialization error. The rollback made them due
   * again, so they would otherwise fail in a tight loop.
   */
  rolledBack(error: unknown): void {
    for (const reminder of this.attempted)
      this.reminders.failed(reminder, error, this.reminders.isOccurrencePending(reminder));
    this.owner.fields?.saveSoon();
  }

  /**
   * Reserves the due reminders that may have caused a crash (the suspects). A crash is counted against every
   * reminder with an `isRunning` marker, so suspects are marked as a batch only the first time. After that,
   * they run one at a time, so that only the reminder that causes the crashes is quarantined.
   */
  private takeSuspects(): void {
    const { reminders } = this;
    const suspects: SavedReminder[] = [];
    for (let next = reminders.peek(); next && suspects.length < this.limit; next = reminders.peek()) {
      const runsAlone = next.crashes !== undefined;
      if (!reminders.needsMarker(next) || !this.admits(next) || (runsAlone && suspects.length > 0)) break;
      reminders.take(next);
      suspects.push(next);
      if (runsAlone) break;
    }
    this.marked = suspects.toReversed();
  }

  private async saveMarkers(durable: DurableState): Promise<void> {
    try {
      durable.capture(true);
    } catch (error) {
      for (const reminder of this.marked.splice(0)) {
        this.reminders.failed(reminder, error, this.reminders.get(reminder) === reminder);
        this.reminders.release(reminder);
      }
    }
    return new Promise((resolve) => durable.whenSaved(resolve));
  }

  private next(): SavedReminder | undefined {
    const { reminders } = this;
    for (let marked = this.marked.pop(); marked; marked = this.marked.pop()) {
      if (reminders.get(marked) === marked) return marked;
      reminders.release(marked);
    }
    const next = reminders.peek();
    if (!next || reminders.needsMarker(next) || this.saved?.has(next) === false) return undefined;
    if (!this.admits(next)) return undefined;
    reminders.take(next);
    return next;
  }

  private admits(reminder: SavedReminder): boolean {
    return this.wasRejected || !this.reminders.suspectIdOf(reminder);
  }
}
