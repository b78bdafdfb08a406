// One attempt of a step: its context, its time limit, and its access to the state.
import { OperationTimeoutError } from '../../../common/errors/index.js';
import type { Timer } from '../../../common/runtime/runtime.interface.js';
import type { StepContext } from '../api/task-context.interface.js';
import { type CallingStep, scopeStorage } from '../handlers/call-scope.js';
import type { StartedOperation } from './started-operation.interface.js';
import type { OperationRun } from './started-operation.js';

export class StepAttempt implements CallingStep {
  /** Set while the step's function is running, which it can be after an abort. Resolves once it has settled. */
  unsettled: Promise<void> | undefined;
  readonly startedAt: number;
  private readonly controller = new AbortController();
  /** Rejects the `withState` calls that are in progress. */
  private readonly accesses = new Set<(error: unknown) => void>();
  /** How often each function has been passed to `withState`, by its source. */
  declare private accessCounts: Map<string, number> | undefined;
  private timer: Timer | undefined;
  private isOver = false;
  private readonly earlierStalls: number;

  constructor(
    private readonly taskRun: OperationRun,
    private readonly step: StartedOperation,
  ) {
    this.earlierStalls = taskRun.owner.hosted.parts.services.stall.count;
    this.startedAt = taskRun.owner.hosted.parts.runtime.now();
  }

  get isAbandoned(): boolean {
    return this.controller.signal.aborted || this.taskRun.isStopping;
  }

  get standing(): CallingStep['standing'] {
    const { name, hosted, isEnded, endReason } = this.taskRun.owner;
    const { services } = hosted.parts;
    const hasStalled = services.stall.count > this.earlierStalls;
    if (endReason === 'conflict' || (hasStalled && isEnded)) return 'replaced';
    return services.stall.isStalled || (hasStalled && services.mayBeTakenOver(name)) ? 'unknown' : 'current';
  }

  /** Runs the step's function. Rejects with its error, or with `OperationTimeoutError`. */
  run(
    effect: (step: StepContext) => unknown,
    identity: Pick<StepContext, 'idempotencyKey' | 'attempt'>,
    timeoutMs: number,
  ): Promise<unknown> {
    const { owner, actor } = this.taskRun;
    const { signal } = this.controller;
    const withState = ((access) => this.withState(access)) as StepContext['withState'];
    return new Promise((resolve, reject) => {
      this.timer = owner.hosted.parts.runtime.after(timeoutMs, () => {
        const error = new OperationTimeoutError(this.place, timeoutMs);
        reject(error);
        this.abort(error);
      });
      actor.runStep(this.step, () => {
        const scope = scopeStorage.getStore()!;
        scope.step = this;
        // The scope can live on in a shared socket.
        const settling = (settle: (outcome: unknown) => void) => (outcome: unknown) => {
          scope.step = this.unsettled = undefined;
          settle(outcome);
        };
        try {
          const result = Promise.resolve(effect({ ...identity, signal, withState }));
          this.unsettled = result.then(settling(resolve), settling(reject));
        } catch (error) {
          settling(reject)(error);
        }
      });
    }).finally(() => this.finish());
  }

  abort(reason?: Error): void {
    this.finish();
    this.taskRun.actor.abortSignal(this.controller, reason, this.step);
    for (const reject of this.accesses) reject(this.controller.signal.reason);
  }

  private get place(): string {
    return `the step "${this.step.name}" of ${this.taskRun.actor.place}`;
  }

  private finish(): void {
    this.isOver = true;
    this.timer?.cancel();
  }

  /** A plain count wouldn't do, because the number of a pipe's calls depends on the timing. */
  private identify(access: () => unknown): string {
    const source = String(access);
    const count = (this.accessCounts ??= new Map<string, number>()).get(source) ?? 0;
    this.accessCounts.set(source, count + 1);
    return `${count} ${source}`;
  }

  /** See `StepContext.withState`. */
  withState(access: () => unknown): Promise<unknown> {
    const { signal } = this.controller;
    const accessed = new Promise((resolve, reject) => {
      signal.throwIfAborted();
      if (this.isOver) throw new TypeError(`${this.place} called withState() after it had finished`);
      const settling = (settle: (outcome: unknown) => void) => (outcome: unknown) => {
        this.accesses.delete(reject);
        settle(outcome);
      };
      this.accesses.add(reject);
      const settlers = { resolve: settling(resolve), reject: settling(reject) };
      const call = this.identify(access);
      this.taskRun.request({ kind: 'access', operation: this.step, access, call, signal, ...settlers });
    });
    // A listener may not await it, and an ordinary move must not cause an unhandled rejection there.
    accessed.catch(() => undefined);
    return accessed;
  }
}
