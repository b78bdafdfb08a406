// Decides how many handlers a node starts before it yields to the event loop. A turn is the work that follows such a
// yield: the handlers that were waiting, and their microtasks.
//
// The clock shows what synchronous handlers have cost. An async handler, which includes any with a guard or a pipe,
// does its work after hundreds of others could have started. Their number is therefore limited by what the previous
// turn has cost.
import { SLICE_MS } from '../../../common/runtime/slices.js';

/**
 * The number of handlers that may start even though `SLICE_MS` has passed. Outside a turn, the node may have been idle
 * for most of that time.
 */
const MIN_STARTS = 16;
/** A turn may take as long as the rest of the last tick did, within these bounds, so other code can't starve workers. */
const MIN_TURN_MS = 10;
const MAX_TURN_MS = 100;

export class TurnBudget {
  // The counts since `startedAt`.
  starts = 0;
  /** The starts whose messages had expired or were refused. */
  dropped = 0;
  suspended = 0;
  finished = 0;
  /** How many async handlers may be unfinished. */
  private maxUnfinished = MIN_STARTS;
  /** When the running turn must end, or `Infinity` outside a turn. */
  private endsAt = Infinity;
  /** What the last turn took, and how many of its handlers were async. */
  private turnMs = 0;
  private turnSuspended = 0;
  /** True if the last turn has used up the budget, so the node hasn't been idle since. */
  private isBusy = false;

  /** @param startedAt when the last turn started */
  constructor(public startedAt: number) {}

  get isInTurn(): boolean {
    return this.endsAt !== Infinity;
  }

  /** Counts a handler's start, or returns false if the budget is spent. */
  take(now: number): boolean {
    const isSpent =
      this.suspended - this.finished >= this.maxUnfinished ||
      (this.starts >= MIN_STARTS ? now - this.startedAt >= SLICE_MS : now >= this.endsAt && this.starts > 0);
    if (!isSpent) this.starts++;
    else if (this.isInTurn) this.isBusy = true;
    return !isSpent;
  }

  /** @param maxAsync another limit on the number of unfinished async handlers */
  turnStarts(now: number, maxAsync: number): void {
    const { turnMs, turnSuspended } = this;
    const otherMs = this.isBusy ? now - this.startedAt - turnMs : 0;
    const allowedMs = Math.min(Math.max(otherMs, MIN_TURN_MS), MAX_TURN_MS);
    let max = Math.max(2 * this.suspended, Math.min(2 * this.maxUnfinished, MIN_STARTS));
    if (turnSuspended > 0 && turnMs > allowedMs / 2)
      max = Math.min(max, (turnSuspended * allowedMs) / turnMs);
    this.maxUnfinished = Math.max(1, Math.floor(Math.min(max, maxAsync)));
    this.startedAt = now;
    this.endsAt = now + allowedMs;
    this.starts = this.dropped = this.suspended = this.finished = 0;
    this.isBusy = false;
  }

  turnEnded(now: number): void {
    this.turnMs = now - this.startedAt;
    this.turnSuspended = this.suspended;
    this.endsAt = Infinity;
  }
}
