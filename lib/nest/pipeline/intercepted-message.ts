// Follows one message through its interceptors. They can replace an error, retry the method, or reply without waiting for it, so
// the reply doesn't tell whether the message has failed. This class finds that out, and sets `MessageContext.thrown`.
//
// It only observes. Canceling a late method would break the interceptors that cache or retry it, and waiting could block the worker.
import type { NestInterceptor } from '@nestjs/common';
import { defer, isObservable, type Observable, tap } from 'rxjs';
import { isThenable } from '../../common/runtime/thenables.js';
import type { MessageContext } from '../../kernel/workers/handlers/message-context.js';
import { itemsOf } from './handler-items.js';
import { untilCallerGone } from './handler-reply.js';

/** One run of the method. */
interface Attempt {
  /** True until the method's promise has settled. */
  isPending: boolean;
}

/** An interceptor's latest subscription to `next.handle()`. */
interface Stage {
  /** True after a value, the completion, or an error. One value is enough, because many interceptors use `firstValueFrom()`. */
  isSettled: boolean;
  /** True if the interceptor unsubscribed before that. */
  isAbandoned: boolean;
  /** True until the completion, an error, or the unsubscription. */
  isOpen: boolean;
  error: unknown;
}

export class InterceptedMessage {
  /** Outermost first. */
  private readonly stages: Stage[] = [];
  /** The index of the outermost interceptor that has run attempts in parallel. */
  private forkIndex = Infinity;
  /** The attempt whose error counts. That's the latest one, unless another has succeeded after its failure. */
  private latest: Attempt | undefined;
  /** The last error of any attempt. */
  private error: unknown;
  /** True once any attempt has had a result. Unlike `hasResult`, a new attempt doesn't reset it. */
  private hasSucceeded = false;
  private hasResult = false;
  private hasReplied = false;

  constructor(
    readonly instance: object,
    private readonly context: MessageContext,
  ) {}

  /** True if work continues that no timeout can stop: the method's promise, or what the stages do with its result, such as a commit. */
  isRunning(stages = this.stages): boolean {
    return this.hasResult ? stages.some(({ isSettled }) => !isSettled) : this.latest?.isPending === true;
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
    const { context } = this;
    const attempt = (this.latest = { isPending: true });
    this.hasResult = false;
    if (context.thrown !== undefined && !this.hasReplied) context.thrown = undefined;
    try {
      return this.watchResult(method(), attempt);
    } catch (error) {
      throw this.failed(error, attempt);
    }
  }

  /** Called when the outermost interceptor has replied or thrown. */
  end(hasThrown: boolean): void {
    const { context, stages } = this;
    this.hasReplied = true;
    // A timeout is a usual way to end a stream.
    if (this.isRunning() || context.stream) return;
    const failed = stages.find(({ error }) => error !== undefined);
    if (failed) context.thrown ??= failed.error;
    if (!this.hasSucceeded && this.forkIndex < Infinity && context.thrown === undefined)
      context.thrown = this.error;
    if (stages.some(({ isAbandoned }) => isAbandoned)) this.abandoned();
    // An inner interceptor may yet run the method. A call with a key is rolled back, so that only its repeat changes the state.
    if (hasThrown && context.hasCaller && stages.some(({ isSettled }) => !isSettled)) context.isCutOff = true;
  }

  private abandoned(): void {
    if (this.context.mustFinish)
      this.context.thrown ??= new Error('an interceptor stopped waiting before the handler had finished');
  }

  private watchStage(results: Observable<unknown>, index: number): Observable<unknown> {
    return defer(() => {
      const stage: Stage = { isSettled: false, isAbandoned: false, isOpen: true, error: undefined };
      const [previous] = this.stages.splice(index, Infinity, stage);
      if (previous?.isOpen) this.forkIndex = Math.min(this.forkIndex, index);
      const settle = (): void => void (stage.isSettled = true);
      const complete = (): void => {
        settle();
        stage.isOpen = false;
      };
      const error = (thrown: unknown): void => {
        complete();
        if (!this.isRunning(this.stages.slice(index))) stage.error = thrown ?? null;
      };
      const unsubscribe = (): void => {
        stage.isAbandoned = !stage.isSettled;
        stage.isOpen = false;
      };
      return results.pipe(tap({ next: settle, complete, error, unsubscribe }));
    });
  }

  private watchResult(result: unknown, attempt: Attempt): unknown {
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
    attempt.isPending = false;
    if (!items) {
      this.succeeded(attempt);
      return result;
    }
    // Nothing will subscribe to this Observable.
    if (this.hasReplied && !this.hasResult && this.stages.at(-1)?.isAbandoned) this.abandoned();
    const succeed = (): void => this.succeeded(attempt);
    return items.pipe(
      tap({ next: succeed, complete: succeed, error: (error: unknown) => this.failed(error, attempt) }),
    );
  }

  private succeeded(attempt: Attempt): void {
    const { context, forkIndex } = this;
    this.hasResult = this.hasSucceeded = true;
    if (attempt === this.latest || this.hasReplied || context.thrown === undefined) return;
    // A parallel attempt has failed, but this one can still provide the reply. The outer stages belong to both.
    this.latest = attempt;
    context.thrown = undefined;
    this.stages.splice(forkIndex);
  }

  private failed(error: unknown, attempt: Attempt): unknown {
    attempt.isPending = false;
    this.error = error ?? null;
    // An attempt that has timed out can fail after its retry has been acknowledged.
    if (attempt === this.latest) this.context.thrown = this.error;
    return error;
  }
}
