// Follows one message through its interceptors. They can replace an error, retry the method, or reply without waiting for it, so
// the reply doesn't tell whether the message has failed. This class finds that out, and sets `MessageContext.thrown`.
import type { NestInterceptor } from '@nestjs/common';
import { defer, EMPTY, isObservable, type Observable, Subject, takeUntil, tap } from 'rxjs';
import { isThenable } from '../../common/runtime/thenables.js';
import { scopeStorage } from '../../kernel/workers/handlers/call-scope.js';
import type { MessageContext } from '../../kernel/workers/handlers/message-context.js';
import { itemsOf } from './handler-items.js';
import { untilCallerGone } from './handler-reply.js';

const TOO_LATE = 'the handler was canceled, because its message has already failed or timed out';

/** One run of the method. */
interface Attempt {
  /** True until the method's promise has settled. */
  isPending: boolean;
}

/** An interceptor's latest subscription to `next.handle()`. */
interface Stage {
  /** True after a value, the completion, or an error. One value is enough, because many interceptors use `firstValueFrom()`. */
  isSettled: boolean;
  isUnsubscribed: boolean;
  error: unknown;
}

export class InterceptedMessage {
  private readonly scope = scopeStorage.getStore();
  /** Outermost first. */
  private readonly stages: Stage[] = [];
  private latest: Attempt | undefined;
  private hasResult = false;
  private hasReplied = false;
  /** Set once the method must not run anymore, and counts the attempts since. */
  private refusals: number | undefined;
  private canceled: Subject<never> | undefined;

  constructor(
    readonly instance: object,
    private readonly context: MessageContext,
    private readonly isReadOnly: boolean,
  ) {}

  /** True if work continues that no timeout can stop: the method's promise, or what an interceptor does with its result, such as a commit. */
  get isRunning(): boolean {
    return this.hasResult ? this.stages.some(({ isSettled }) => !isSettled) : this.latest?.isPending === true;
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
    if (this.refusals !== undefined) {
      // An error lets a transaction roll back, but `retry()` would repeat it forever.
      if (this.refusals++ > 0) return EMPTY;
      throw new Error(TOO_LATE);
    }
    const attempt = (this.latest = { isPending: true });
    this.hasResult = false;
    if (context.thrown !== undefined) context.thrown = undefined;
    try {
      return this.watchResult(method(), attempt);
    } catch (error) {
      throw this.failed(error, attempt);
    }
  }

  /** Called when the outermost interceptor has replied or thrown. */
  end(hasThrown: boolean): void {
    this.hasReplied = true;
    this.noteFailure();
    // Nobody would repeat a cast.
    if (hasThrown && this.context.hasCaller) this.cancel();
  }

  private noteFailure(): void {
    const { context, stages } = this;
    // A timeout is a usual way to end a stream.
    if (this.isRunning || context.stream) return;
    const failed = stages.find(({ error }) => error !== undefined);
    if (failed) context.thrown ??= failed.error;
    if (!context.mustFinish) return;
    if (!this.hasResult && stages.some(({ isSettled, isUnsubscribed }) => isUnsubscribed && !isSettled))
      context.thrown ??= new Error('an interceptor stopped waiting before the handler had finished');
    if (context.thrown !== undefined) this.cancel();
  }

  /** Keeps the method from running beside this message's retry. An inner interceptor that uses promises never learns of a timeout. */
  private cancel(): void {
    if (this.isReadOnly) return;
    this.refusals ??= 0;
    if (this.stages.length > 0) (this.canceled ??= new Subject()).error(new Error(TOO_LATE));
  }

  private watchStage(results: Observable<unknown>, index: number): Observable<unknown> {
    return defer(() => {
      // A cache has kept this Observable, and subscribes to it again for a later message.
      if (this.refusals !== undefined && this.isInLaterMessage()) this.refusals = this.canceled = undefined;
      const stage: Stage = { isSettled: false, isUnsubscribed: false, error: undefined };
      this.stages.splice(index, Infinity, stage);
      const settle = (): void => void (stage.isSettled = true);
      const error = (thrown: unknown): void => {
        settle();
        stage.error = thrown ?? null;
      };
      return results.pipe(
        tap({ next: settle, complete: settle, error, unsubscribe: () => (stage.isUnsubscribed = true) }),
      );
    });
  }

  private isInLaterMessage(): boolean {
    const scope = scopeStorage.getStore();
    return scope !== this.scope && scope?.isRunning === true;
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
      this.hasResult = true;
      return result;
    }
    if (this.hasReplied) this.noteFailure();
    const succeed = (): void => void (this.hasResult = true);
    return items.pipe(
      tap({ next: succeed, complete: succeed, error: (error: unknown) => this.failed(error, attempt) }),
      takeUntil((this.canceled ??= new Subject())),
    );
  }

  private failed(error: unknown, attempt: Attempt): unknown {
    attempt.isPending = false;
    // An attempt that has timed out can fail after its retry has been acknowledged.
    if (attempt === this.latest) this.context.thrown = error ?? null;
    return error;
  }
}
