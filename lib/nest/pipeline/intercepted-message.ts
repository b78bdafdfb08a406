// Follows one message through its interceptors. They can replace an error, retry the method, or reply without waiting for it, so
// the reply doesn't tell whether the message has failed. This class finds that out, and sets `MessageContext.thrown`.
//
// It never cancels a late method, because that would break the interceptors that cache or retry it.
import type { NestInterceptor } from '@nestjs/common';
import { defer, isObservable, type Observable, Subject, tap } from 'rxjs';
import { promiseWithResolvers } from '../../common/runtime/promise-with-resolvers.js';
import { isThenable } from '../../common/runtime/thenables.js';
import { type CallScope, scopeStorage } from '../../kernel/workers/handlers/call-scope.js';
import type { MessageContext } from '../../kernel/workers/handlers/message-context.js';
import { itemsOf } from './handler-items.js';
import { untilCallerGone } from './handler-reply.js';

/** One attempt of the method, or one subscription of an interceptor to `next.handle()`, which is called a stage. */
interface Run {
  /**
   * An attempt is `pending` until its promise has settled. One value is a success, because many interceptors use
   * `firstValueFrom()`. A stage is `abandoned` if its interceptor unsubscribes while it's `waiting` for that value.
   */
  state: 'pending' | 'waiting' | 'succeeded' | 'failed' | 'abandoned';
  /** True until a stage's completion, error, or unsubscription. */
  isOpen?: boolean;
  error?: unknown;
}

const hasSucceeded = ({ state }: Run): boolean => state === 'succeeded';
const isUnsettled = ({ state }: Run): boolean => state === 'waiting' || state === 'abandoned';
const hasError = ({ error }: Run): boolean => error !== undefined;

/** Returns the one of several parallel runs whose outcome counts. A success may have provided the reply, so it wins. */
function decisive(runs: readonly Run[]): Run | undefined {
  return (
    runs.find(hasSucceeded) ??
    runs.find(({ state }) => state === 'pending') ??
    runs.findLast(hasError) ??
    runs.at(-1)
  );
}

/** Adds a parallel run, and drops those that can't become decisive, because an interceptor can resubscribe forever. */
function joined(runs: readonly Run[], run: Run): Run[] {
  const outcome = runs.find(hasSucceeded) ?? runs.findLast(hasError);
  return [
    ...runs.filter((one) => one === outcome || one.state === 'pending' || one.state === 'waiting'),
    run,
  ];
}

export class InterceptedMessage {
  /** The stages of each interceptor, outermost first. A retry replaces the earlier ones, and a parallel attempt joins them. */
  private readonly levels: Run[][] = [];
  private attempts: Run[] = [];
  /** The index of the outermost interceptor that has run attempts in parallel. */
  private forkIndex = Infinity;
  private hasReplied = false;
  private readonly scope = scopeStorage.getStore();
  /** A later handler that has subscribed to this rolled-back message's failed method, as it does through a cache. */
  private borrower: CallScope | undefined;
  /** Notifies `waitForMethod` of a run's new state. */
  private changes: Subject<void> | undefined;

  constructor(
    readonly instance: object,
    private readonly context: MessageContext,
  ) {}

  private get stages(): Run[] {
    return this.levels.flatMap((runs) => decisive(runs) ?? []);
  }

  /** True if work continues that no timeout can stop: the method's promise, or what the stages do with its result, such as a commit. */
  isRunning(stages = this.stages): boolean {
    const state = decisive(this.attempts)?.state;
    return state === 'succeeded' ? stages.some(isUnsettled) : state === 'pending';
  }

  /** Wraps the interceptors, outermost first, to see what each one gets from `next.handle()`. */
  observe(interceptors: readonly NestInterceptor[]): NestInterceptor[] {
    return interceptors.map((interceptor, index) => ({
      intercept: (host, next) =>
        interceptor.intercept(host, { handle: () => this.watchStage(next.handle(), index) }),
    }));
  }

  /** Returns the method's result. An Observable is cut off when the caller is gone, and a streaming generator becomes an Observable. */
  runMethod(method: () => unknown): unknown {
    const attempt: Run = { state: 'pending' };
    this.attempts = this.forkIndex < Infinity || this.hasReplied ? joined(this.attempts, attempt) : [attempt];
    try {
      // Nest has restored this message's async context, in which a borrower's changes would be discarded.
      const result = this.borrower?.isRunning ? scopeStorage.run(this.borrower, method) : method();
      return this.watchResult(result, attempt);
    } catch (error) {
      throw this.failed(error, attempt);
    }
  }

  /**
   * Waits for a method that an interceptor is still subscribed to, as it is after a `Promise.race()`. The wait is
   * limited, because a stalled interceptor or Observable would block the worker forever.
   */
  async waitForMethod(): Promise<void> {
    const isWaiting = (): boolean => {
      const { stages, attempts } = this;
      const isLost = stages.some((stage) => hasError(stage) || stage.state === 'abandoned');
      return !isLost && stages.some(isUnsettled) && !attempts.some(hasSucceeded);
    };
    if (!isWaiting()) return;
    const { promise, resolve } = promiseWithResolvers<void>();
    const timer = this.context.afterCallTimeout(resolve);
    const watch = (this.changes ??= new Subject()).subscribe(() => isWaiting() || resolve());
    await promise;
    timer.cancel();
    watch.unsubscribe();
  }

  private update(run: Run, state: Run['state']): void {
    run.state = state;
    this.noteFailure();
    this.changes?.next();
  }

  /** Called when the outermost interceptor has replied or thrown. */
  end(hasThrown: boolean): void {
    const { context, stages } = this;
    this.hasReplied = true;
    this.noteFailure();
    // A timeout is a usual way to end a stream.
    if (this.isRunning(stages) || context.stream) return;
    const failed = stages.find(hasError);
    if (failed) context.thrown ??= failed.error;
    if (!stages.some(isUnsettled)) return;
    this.abandoned();
    // An inner interceptor may yet run the method. A call with a key is rolled back, so that only its repeat changes the state.
    if (hasThrown && context.hasCaller) context.isCutOff = true;
  }

  /** Until the reply, another attempt can make up for an error. */
  private noteFailure(): void {
    const error = decisive(this.attempts)?.error;
    if (this.hasReplied && error !== undefined) this.context.thrown ??= error;
  }

  private abandoned(): void {
    if (this.context.mustFinish)
      this.context.thrown ??= new Error('an interceptor stopped waiting before the handler had finished');
  }

  private watchStage(results: Observable<unknown>, index: number): Observable<unknown> {
    const { levels } = this;
    return defer(() => {
      // A first subscription is still this message's, even if a queue makes it during another handler.
      const isRepeat = this.scope?.rollback && levels[index]?.at(-1)?.state === 'failed';
      const subscriber = isRepeat ? scopeStorage.getStore() : undefined;
      if (subscriber?.isRunning && subscriber.actor === this.scope!.actor) this.borrower = subscriber;
      const stage: Run = { state: 'waiting', isOpen: true };
      // An interceptor that has already passed on a result isn't retrying.
      if (levels[index]?.some(({ isOpen }) => isOpen) || levels[index - 1]?.some(hasSucceeded))
        this.forkIndex = Math.min(this.forkIndex, index);
      if (index < this.forkIndex) levels.splice(index);
      levels[index] = joined(levels[index] ?? [], stage);
      const succeed = (): void => this.update(stage, 'succeeded');
      const complete = (): void => {
        stage.isOpen = false;
        succeed();
      };
      const error = (thrown: unknown): void => {
        stage.isOpen = false;
        stage.state = 'failed';
        if (!this.isRunning(this.stages.slice(index))) stage.error = thrown ?? null;
        this.changes?.next();
      };
      const unsubscribe = (): void => {
        stage.isOpen = false;
        if (stage.state === 'waiting') this.update(stage, 'abandoned');
      };
      return results.pipe(tap({ next: succeed, complete, error, unsubscribe }));
    });
  }

  private watchResult(result: unknown, attempt: Run): unknown {
    const { context } = this;
    const items =
      (context.stream && itemsOf(result, context, context.stream)) ??
      (isObservable(result) ? untilCallerGone(result, context) : undefined);
    if (!items && isThenable(result))
      return Promise.resolve(result).then(
        (value) => this.watchResult(value, attempt),
        (error: unknown) => {
          throw this.failed(error, attempt);
        },
      );
    this.update(attempt, items ? 'waiting' : 'succeeded');
    if (!items) return result;
    // The message ends without waiting for this Observable.
    if (this.hasReplied && !this.attempts.some(hasSucceeded)) this.abandoned();
    const succeed = (): void => this.update(attempt, 'succeeded');
    return items.pipe(
      tap({ next: succeed, complete: succeed, error: (error: unknown) => this.failed(error, attempt) }),
    );
  }

  private failed(error: unknown, attempt: Run): unknown {
    attempt.error = error ?? null;
    this.update(attempt, 'failed');
    return error;
  }
}
