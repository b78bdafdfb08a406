// Follows one message through its interceptors. They can replace an error, retry the method, or reply without waiting for it. So
// the reply tells neither whether to save the method's changes (`MessageContext.thrown`), nor when the next message may start
// (`MessageContext.track`).
import type { NestInterceptor } from '@nestjs/common';
import { defer, isObservable, type Observable, Subject, takeUntil, tap } from 'rxjs';
import { isThenable } from '../../common/runtime/thenables.js';
import { scopeStorage } from '../../kernel/workers/handlers/call-scope.js';
import type { MessageContext } from '../../kernel/workers/handlers/message-context.js';
import { itemsOf } from './handler-items.js';
import { untilCallerGone } from './handler-reply.js';

/** One run of the method. */
interface Attempt {
  /** True until the method's promise has settled. */
  isPending: boolean;
}

export class InterceptedMessage {
  private latest: Attempt | undefined;
  /** True once the method has succeeded. An Observable's first value is enough, because many interceptors use `firstValueFrom()`. */
  private hasResult = false;
  /** An error that an interceptor has passed to an outer one since the latest attempt started. */
  private error: unknown;
  /** True if an interceptor has stopped waiting before it had a value. */
  private isAbandoned = false;
  /** The number of subscriptions that are waiting for the method. */
  private waiting = 0;
  private onIdle: (() => void) | undefined;
  private stopItems: Subject<void> | undefined;
  private outcome: 'succeeded' | 'failed' | undefined;

  constructor(
    readonly instance: object,
    private readonly context: MessageContext,
    private readonly isReadOnly: boolean,
  ) {}

  /** Wraps the interceptors, outermost first, to see what each one gets from `next.handle()`. */
  observe(interceptors: readonly NestInterceptor[]): NestInterceptor[] {
    return interceptors.map((interceptor, index) => {
      const stage = { subscriptions: 0, isLast: index === interceptors.length - 1 };
      return {
        intercept: (host, next) =>
          interceptor.intercept(host, { handle: () => this.watchStage(next.handle(), stage) }),
      };
    });
  }

  /** Returns the method's result. An Observable is cut off when the caller is gone, and a streaming generator becomes an Observable. */
  runMethod(method: () => unknown): unknown {
    const { context } = this;
    if (this.outcome === 'failed' && !this.isReadOnly) {
      // It would overlap the next message, which may be this one's retry.
      const error = new Error(
        "the handler didn't run, because an interceptor called it after the message had failed or timed out",
      );
      context.log(error);
      throw error;
    }
    const attempt = (this.latest = { isPending: true });
    this.hasResult = false;
    this.error = undefined;
    if (context.thrown !== undefined) context.thrown = undefined;
    try {
      return this.watchResult(method(), attempt);
    } catch (error) {
      throw this.failed(error, attempt);
    }
  }

  /** Called when the outermost interceptor has replied or thrown. */
  end(hasThrown: boolean): void {
    const { context } = this;
    this.noteIfUnfinished();
    const isFailed = hasThrown || this.error !== undefined || context.thrown !== undefined;
    this.outcome = isFailed ? 'failed' : 'succeeded';
    if (this.waiting === 0 || this.isReadOnly) return;
    // An inner interceptor is still subscribed, for example through `lastValueFrom()`. A stream may be endless.
    if (context.stream) {
      if (isFailed) this.stopItems?.next();
    } else if (isFailed || this.isAbandoned || !this.hasResult)
      context.track(new Promise<void>((resolve) => (this.onIdle = resolve)));
  }

  private get isRunning(): boolean {
    return !this.hasResult && (this.latest?.isPending === true || this.waiting > 0);
  }

  private watchStage(
    results: Observable<unknown>,
    stage: { subscriptions: number; isLast: boolean },
  ): Observable<unknown> {
    return defer(() => {
      // A cache has kept this Observable, and subscribes to it again for a later message.
      if (this.outcome && scopeStorage.getStore()?.isRunning) this.outcome = 'succeeded';
      const number = ++stage.subscriptions;
      let hasValue = false;
      if (stage.isLast) this.waiting++;
      return results.pipe(
        tap({
          next: () => (hasValue = true),
          unsubscribe: () => (this.isAbandoned ||= !hasValue),
          error: (error: unknown) => {
            if (number !== stage.subscriptions || this.outcome) return;
            this.error = error ?? null;
            // After a timeout, the running method's outcome decides.
            if (!this.isRunning) this.context.thrown ??= this.error;
          },
          finalize: () => {
            if (!stage.isLast || --this.waiting > 0 || !this.onIdle) return;
            this.noteIfUnfinished();
            this.onIdle();
          },
        }),
      );
    });
  }

  private watchResult(result: unknown, attempt: Attempt): unknown {
    const { context } = this;
    const streamed = context.stream && itemsOf(result, context, context.stream);
    const items =
      streamed?.pipe(takeUntil((this.stopItems ??= new Subject()))) ??
      (isObservable(result) ? untilCallerGone(result, context) : undefined);
    if (!items && isThenable(result))
      return Promise.resolve(result).then(
        (value) => this.watchResult(value, attempt),
        (error: unknown) => {
          throw this.failed(error, attempt);
        },
      );
    attempt.isPending = false;
    const succeed = (): void => void (this.hasResult = true);
    if (!items) succeed();
    else if (this.outcome) this.noteIfUnfinished();
    return (
      items?.pipe(
        tap({ next: succeed, complete: succeed, error: (error: unknown) => this.failed(error, attempt) }),
      ) ?? result
    );
  }

  private failed(error: unknown, attempt: Attempt): unknown {
    attempt.isPending = false;
    // An attempt that has timed out can fail after its retry has been acknowledged.
    if (attempt === this.latest) this.context.thrown = error ?? null;
    return error;
  }

  /** Unlike a promise, an Observable does no more work once nothing waits for it. */
  private noteIfUnfinished(): void {
    const { context } = this;
    if (this.hasResult || this.isRunning) return;
    if (this.error !== undefined) context.thrown ??= this.error;
    else if (this.isAbandoned && context.mustFinish)
      context.thrown ??= new Error('an interceptor stopped waiting before the handler had finished');
  }
}
