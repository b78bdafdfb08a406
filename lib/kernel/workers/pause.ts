// Blocks a worker's messages while it's paused for a move, or while a hook such as `@OnHandoff('conflict')`
// has exclusive access to it. Every wait has a timeout (guarantees P5 and P7). A `Pause` exists only while
// it's needed, to keep idle workers small.
import { OperationTimeoutError } from '../../common/errors/index.js';
import type { Runtime, Timer } from '../../common/runtime/runtime.interface.js';
import { isThenable } from '../../common/runtime/thenables.js';
import { WorkerBusyError } from './worker-busy.error.js';
import type { OwningActivation } from './handlers/owning-activation.interface.js';

/**
 * What a waiter is waiting for:
 *
 * - `idle`: none of the worker's methods are running.
 * - `access`: the waiter has exclusive access to the worker.
 * - `end`: the worker has stopped.
 * - `reopening`: the worker became idle or was resumed. If this wait times out, messages are admitted despite
 *   the pause.
 */
type Event = 'idle' | 'access' | 'end' | 'reopening';
type Outcome = 'reached' | 'timeout' | 'ended' | 'resumed' | 'paused';

interface Waiter {
  readonly event: Event;
  readonly timer: Timer;
  settled(outcome: Outcome): void;
}

export class Pause {
  private paused = false;
  /**
   * True if messages are admitted despite the pause, because a running handler may be waiting for another
   * message.
   */
  private letsMessagesIn = false;
  private isAccessGranted = false;
  /** The number of running methods other than message handlers. Excludes methods that have timed out. */
  private runningMethods = 0;
  /** Pending waits, in arrival order. */
  private readonly waiters = new Set<Waiter>();

  constructor(
    private readonly owner: OwningActivation,
    private readonly runtime: Runtime,
  ) {}

  /** True if messages must wait. */
  get blocksMessages(): boolean {
    return (
      (this.paused && !this.letsMessagesIn) || this.isAccessGranted || this.nextForAccess() !== undefined
    );
  }

  /** True if read-only messages must wait. They're served as long as a move is still waiting for a handler. */
  get blocksReads(): boolean {
    return this.isAccessGranted || this.runningMethods > 0 || (this.paused && !this.owner.isHandling);
  }

  /** True while a method has exclusive access. */
  get hasGrantedAccess(): boolean {
    return this.isAccessGranted;
  }

  /** True while a method other than a handler is running. */
  get runsMethod(): boolean {
    return this.isAccessGranted || this.runningMethods > 0;
  }

  get isUnused(): boolean {
    return !this.paused && !this.isAccessGranted && this.runningMethods === 0 && this.waiters.size === 0;
  }

  /** True between `pause()` and `resume()`. */
  get isPaused(): boolean {
    return this.paused;
  }

  /** True while a handler or any other worker method is running. */
  get isBusy(): boolean {
    return this.runningMethods > 0 || this.owner.isHandling;
  }

  /**
   * Pauses the worker and returns the result of `whenIdle`. Idempotent. Pending requests for exclusive access
   * fail to avoid a deadlock: the node moving the worker could be waiting on the node that requested access.
   *
   * @param closedMs how long to block messages. If the worker is still busy after that, messages are admitted
   * until the worker is idle.
   */
  pause(timeoutMs: number, closedMs = Infinity): boolean | Promise<boolean> {
    this.paused = true;
    this.keepMessagesOut('paused');
    this.notify('access', 'paused');
    if (this.isBusy && closedMs < timeoutMs) {
      this.wait('reopening', closedMs, (outcome) => {
        if (outcome !== 'timeout') return;
        this.letsMessagesIn = true;
        this.owner.wake();
      });
    }
    return this.whenIdle(timeoutMs);
  }

  /** Ends the pause. Pending `whenIdle` calls resolve to false. */
  resume(): void {
    this.paused = false;
    this.keepMessagesOut('resumed');
    this.notify('idle', 'resumed');
    this.owner.wake();
  }

  /**
   * Resolves to true once none of the worker's methods are running. If that takes longer than `timeoutMs`,
   * resolves to false.
   */
  whenIdle(timeoutMs: number): boolean | Promise<boolean> {
    if (!this.isBusy) return true;
    return new Promise((resolve) => {
      this.wait('idle', timeoutMs, (outcome) => resolve(outcome === 'reached'));
    });
  }

  /**
   * Runs `work` with exclusive access to the worker: no other method runs, and messages wait. `work` receives
   * the remainder of `timeoutMs`. If the worker is paused or doesn't become idle in time, rejects with
   * `WorkerBusyError`. Errors from `work` are passed through.
   */
  runExclusively(timeoutMs: number, work: (leftMs: number) => Promise<void>): Promise<void> {
    if (this.paused) return Promise.reject(new WorkerBusyError(this.owner.name, timeoutMs));
    const until = this.runtime.now() + timeoutMs;
    return new Promise((resolve, reject) => {
      this.wait('access', timeoutMs, (outcome) => {
        if (outcome === 'reached') {
          const ended = (): void => {
            this.isAccessGranted = false;
            // Save the changes right away, because another message may never arrive.
            this.owner.fields?.saveChanges();
            this.owner.readers?.stateReplaced();
            this.owner.wake();
          };
          work(until - this.runtime.now())
            .finally(ended)
            .then(resolve, reject);
        } else {
          reject(
            outcome === 'ended' ? this.owner.refusal() : new WorkerBusyError(this.owner.name, timeoutMs),
          );
          this.owner.wake();
        }
      });
      this.grantAccess();
    });
  }

  /** Grants exclusive access to the first waiter if the worker is idle and allowed to run. */
  grantAccess(): void {
    if (this.paused || this.isAccessGranted || this.isBusy) return;
    const waiter = this.nextForAccess();
    if (!waiter || !this.owner.mayWork()) return;
    this.isAccessGranted = true;
    this.settle(waiter, 'reached');
  }

  /**
   * Runs a lifecycle hook, and passes through its result or error. If the worker stops during the hook, fails
   * with the owner's `refusal()` error. If an async hook takes longer than `timeoutMs`, rejects with
   * `OperationTimeoutError`.
   */
  runMethod<T>(phase: string, timeoutMs: number, method: () => T | PromiseLike<T>): T | Promise<T> {
    const wasEnded = this.owner.isEnded;
    this.runningMethods++;
    let result: T | PromiseLike<T>;
    let isAwaited: boolean;
    try {
      result = method();
      isAwaited = isThenable(result);
    } catch (error) {
      this.methodEnded();
      if (this.owner.isEnded === wasEnded) throw error;
      this.owner.lateFailure(phase, error);
      throw this.owner.refusal();
    }
    // The method may have stopped its own worker.
    const endedItself = this.owner.isEnded !== wasEnded;
    if (isAwaited) return this.awaitMethod(phase, timeoutMs, result as PromiseLike<T>, endedItself);
    this.methodEnded();
    if (endedItself) throw this.owner.refusal();
    return result as T;
  }

  private awaitMethod<T>(
    phase: string,
    timeoutMs: number,
    promised: PromiseLike<T>,
    endedItself: boolean,
  ): Promise<T> {
    let isCounted = true;
    const ended = (): void => {
      if (isCounted) this.methodEnded();
      isCounted = false;
    };
    return new Promise((resolve, reject) => {
      const waiter = this.wait('end', timeoutMs, (outcome) => {
        if (outcome === 'ended') return reject(this.owner.refusal());
        reject(new OperationTimeoutError(`@OnHandoff('${phase}') of "${this.owner.name}"`, timeoutMs));
        return ended();
      });
      if (endedItself) this.settle(waiter, 'ended');
      Promise.resolve(promised).then(
        (value) => {
          const isWaitedFor = this.withdraw(waiter);
          ended();
          if (isWaitedFor) resolve(value);
        },
        (error: unknown) => {
          const isWaitedFor = this.withdraw(waiter);
          ended();
          if (isWaitedFor) reject(error as Error);
          else this.owner.lateFailure(phase, error);
        },
      );
    });
  }

  private methodEnded(): void {
    this.runningMethods--;
    this.handlerEnded();
  }

  /** Called when a handler or any other worker method has finished. */
  handlerEnded(): void {
    if (this.isBusy) return;
    this.keepMessagesOut('reached');
    this.notify('idle', 'reached');
    this.owner.wake();
  }

  /** Makes pending `whenIdle` calls resolve to false. */
  stopWaitingForIdle(): void {
    this.notify('idle', 'ended');
  }

  /** Called when the worker stops. Settles all pending waits. */
  workerEnded(): void {
    for (const event of ['idle', 'access', 'end', 'reopening'] as const) this.notify(event, 'ended');
  }

  private keepMessagesOut(why: Outcome): void {
    this.letsMessagesIn = false;
    this.notify('reopening', why);
  }

  private wait(event: Event, timeoutMs: number, settled: Waiter['settled']): Waiter {
    const timer = this.runtime.after(timeoutMs, () => this.settle(waiter, 'timeout'));
    const waiter: Waiter = { event, timer, settled };
    this.waiters.add(waiter);
    return waiter;
  }

  private notify(event: Event, outcome: Outcome): void {
    if (this.waiters.size === 0) return;
    for (const waiter of [...this.waiters]) if (waiter.event === event) this.settle(waiter, outcome);
  }

  private settle(waiter: Waiter, outcome: Outcome): void {
    if (this.withdraw(waiter)) waiter.settled(outcome);
  }

  /** Removes a waiter. Returns false if it was already settled. */
  private withdraw(waiter: Waiter): boolean {
    if (!this.waiters.delete(waiter)) return false;
    waiter.timer.cancel();
    return true;
  }

  private nextForAccess(): Waiter | undefined {
    for (const waiter of this.waiters) if (waiter.event === 'access') return waiter;
    return undefined;
  }
}
