// An activation's live queries. Evaluates the stale ones in time slices, and only while no handler is in the middle
// of its changes: between two handlers, or while a handler is waiting in `save()`.
//
// A handler that may `await` lets stale queries go first, as far as the `QueryBudget` allows. No handler starts during
// a slice, so an evaluation that only passes through guards and pipes isn't disturbed. One that waits for I/O can be
// overlapped by a handler. It's then discarded, and handlers wait for its next attempt.
import { Buffer } from 'node:buffer';
import { type LiveQuery, LiveTopic, type LiveTopicOwner } from './live-topic.js';
import { QueryBudget } from './query-budget.js';
import type { ReadParts } from './read-only-run.js';
import { ResultBatches } from './result-batches.js';

/** The number of asynchronous evaluations that start together. Their cost shows only after they have started. */
const BATCH_SIZE = 8;
/** The longest that handlers wait for one evaluation, which could itself be waiting for one of them. */
const MAX_HOLD_MS = 1_000;

export class LiveQueries implements LiveTopicOwner {
  readonly results: ResultBatches;
  /** The queries that have subscribers, by audience, pattern, and payload. */
  private readonly byKey = new Map<string, LiveTopic>();
  /** The queries to evaluate, oldest first. */
  private readonly stale = new Set<LiveTopic>();
  /** The queries whose latest evaluation started after the last change. */
  private readonly current = new Set<LiveTopic>();
  private readonly budget = new QueryBudget();
  /** The number of times that a handler has started, or has continued after `save()`. */
  private turns = 0;
  /** The number of slices and evaluations that handlers must wait for. */
  private holds = 0;
  private runningEvaluations = 0;
  private isSliceDue = false;
  /** Resolves the running handler's calls to `save()`. */
  private saves: Array<() => void> = [];
  /** Set once the registration has ended and the last results are due. */
  private flushed: (() => void) | undefined;

  constructor(private readonly parts: ReadParts) {
    this.results = new ResultBatches(parts);
  }

  get size(): number {
    return this.byKey.size;
  }

  /** Removes and returns all queries, which is much cheaper than letting each remove itself when it ends. */
  takeAll(): LiveTopic[] {
    const topics = [...this.byKey.values()];
    for (const collection of [this.byKey, this.stale, this.current]) collection.clear();
    return topics;
  }

  topicOf(query: LiveQuery): LiveTopic {
    const key = `${query.audience ?? ''}${query.pattern.length}:${query.pattern}${Buffer.from(query.data).toString('latin1')}`;
    const known = this.byKey.get(key);
    if (known) return known;
    const closed = (): void => {
      this.byKey.delete(key);
      this.stale.delete(topic);
      this.current.delete(topic);
    };
    const topic = new LiveTopic(this.parts, closed, query, this);
    this.byKey.set(key, topic);
    this.current.add(topic);
    return topic;
  }

  /** Called when a handler has finished or has called `save()`. */
  stateSettled(): void {
    if (this.size === 0) return;
    for (const topic of this.current) topic.stateSettled();
    this.current.clear();
    this.wake();
  }

  becameStale(topic: LiveTopic): void {
    if (this.stale.size === 0) this.budget.queriesDue(this.now());
    this.stale.add(topic);
    this.wake();
  }

  /** Schedules a slice. Handlers that finish in the same tick share it. */
  wake(): void {
    if (this.isSliceDue || this.stale.size === 0) return;
    this.isSliceDue = true;
    this.parts.owner.hosted.parts.runtime.deferLast(this.startSlice);
  }

  /**
   * Returns true if the next handler may start, which the caller must then do. Otherwise, the mailbox is scheduled
   * again later.
   */
  admitsHandler(now: number, mayAwait: boolean): boolean {
    // Concurrent handlers may never leave a gap, so their queries don't wait for one.
    if (this.parts.owner.concurrency > 1) return true;
    if (this.holds > 0 || (mayAwait && this.hasWork(now) && this.budget.isLeft(now))) {
      this.budget.startCharging(now);
      this.wake();
      return false;
    }
    this.endWait(now);
    this.turns++;
    return true;
  }

  /** Called when the running handler has called `save()`. Resolves when the handler may continue. */
  handlerSaved(): Promise<void> | undefined {
    if (!this.parts.owner.isMidHandler || this.stale.size === 0) return undefined;
    this.budget.startCharging(this.now());
    this.wake();
    return new Promise((resolve) => void this.saves.push(resolve));
  }

  beginRead(): (() => boolean) | undefined {
    const { owner, changes } = this.parts;
    const { turns } = this;
    // A `conflict` or `stay` hook runs outside the mailbox.
    const isUndisturbed = (): boolean => turns === this.turns && owner.runsHandler === owner.mailbox.isBusy;
    if (this.isBetweenHandlers) return isUndisturbed;
    // A long handler that hasn't changed anything yet needn't keep a new subscriber waiting.
    const isUnchanged = (): boolean =>
      changes === this.parts.changes && owner.durable?.isUnchanged() === true;
    return isUnchanged() ? () => isUndisturbed() && isUnchanged() : undefined;
  }

  /** Evaluates the last results, after the registration has ended. Never rejects. */
  flush(): Promise<void> {
    return new Promise((resolve) => {
      this.flushed = resolve;
      this.wake();
      this.checkFlushed();
    });
  }

  private get isBetweenHandlers(): boolean {
    return !this.parts.owner.isMidHandler || this.saves.length > 0;
  }

  /** True if a query is stale and may be evaluated now. */
  private hasWork(now: number): boolean {
    if (this.stale.size === 0 || !this.isBetweenHandlers) return false;
    return this.flushed !== undefined || this.parts.owner.mayRead(now);
  }

  private readonly startSlice = (): void =>
    void this.parts.owner.hosted.parts.context.runInAsyncScope(this.runSlice, this);

  private async runSlice(): Promise<void> {
    const { runtime } = this.parts.owner.hosted.parts;
    const beganAt = runtime.now();
    const batch: Array<Promise<void>> = [];
    let tickEnded: Promise<boolean> | undefined;
    /** Resolves to false if the batch is waiting for I/O. */
    const finishBatch = (): Promise<boolean> => {
      tickEnded ??= new Promise((resolve) => runtime.defer(() => resolve(false)));
      return Promise.race([Promise.all(batch.splice(0)).then(() => true), tickEnded]);
    };
    let count = 0;
    this.holds++;
    for (const topic of this.stale) {
      const now = runtime.now();
      if (!this.hasWork(now) || (count++ > 0 && now >= runtime.sliceEnd(beganAt))) break;
      const running = this.evaluate(topic, now);
      if (running && batch.push(running) === BATCH_SIZE && !(await finishBatch())) break;
    }
    if (batch.length > 0) await finishBatch();
    this.holds--;
    this.isSliceDue = false;
    this.proceed();
  }

  private evaluate(topic: LiveTopic, now: number): Promise<void> | undefined {
    this.stale.delete(topic);
    this.current.add(topic);
    // A handler continues right after its `save()`, so it would overlap every evaluation that takes longer.
    const needsHold = topic.wasOverlapped || this.saves.length > 0;
    const running = topic.evaluate(now);
    if (!running) return undefined;
    this.runningEvaluations++;
    const release = needsHold && this.budget.isLeft(now) ? this.hold() : undefined;
    return running.then(() => {
      this.runningEvaluations--;
      release?.();
      this.checkFlushed();
    });
  }

  /** Makes handlers wait until the returned function is called. */
  private hold(): () => void {
    let isHeld = true;
    const release = (): void => {
      if (!isHeld) return;
      isHeld = false;
      timer.cancel();
      this.holds--;
      this.proceed();
    };
    const timer = this.parts.owner.hosted.parts.runtime.after(MAX_HOLD_MS, release);
    this.holds++;
    return release;
  }

  /** Decides whether the waiting handler or the next slice goes on. */
  private proceed(): void {
    const { mailbox, hosted } = this.parts.owner;
    const now = this.now();
    // With no other message waiting, `save()` takes the time to update every query.
    const mayWait = this.budget.isLeft(now) || (this.saves.length > 0 && mailbox.size === 0);
    if (this.budget.isCharging && !(mayWait && this.hasWork(now))) {
      if (this.holds > 0) return;
      this.endWait(now);
      mailbox.schedule();
    }
    this.checkFlushed();
    if (this.isSliceDue || !this.hasWork(now)) return;
    this.isSliceDue = true;
    hosted.parts.runtime.deferSlice(this.startSlice);
  }

  private endWait(now: number): void {
    this.budget.stopCharging(now);
    if (this.saves.length === 0) return;
    this.turns++;
    for (const resume of this.saves.splice(0)) resume();
  }

  private checkFlushed(): void {
    if (this.flushed && this.runningEvaluations === 0 && !this.hasWork(this.now())) this.flushed();
  }

  private now(): number {
    return this.parts.owner.hosted.parts.runtime.now();
  }
}
