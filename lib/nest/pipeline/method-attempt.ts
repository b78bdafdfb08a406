// Runs a handler's method on behalf of its interceptors. They can replace its error, retry it, or reply without waiting
// for it, so its own outcome is noted first. That outcome decides whether its changes are saved.
import { isObservable, type Observable, tap } from 'rxjs';
import { isThenable } from '../../common/runtime/thenables.js';
import type { MessageContext } from '../../kernel/workers/handlers/message-context.js';
import { itemsOf } from './handler-items.js';
import { untilCallerGone } from './handler-reply.js';

const ABANDONED = new Error(
  "an interceptor replied before the handler's Observable had emitted or completed",
);

export class MethodAttempt {
  constructor(private readonly context: MessageContext) {}

  /** Returns the method's result. An Observable is cut off when the caller is gone, and a streaming generator becomes an Observable. */
  run(method: () => unknown): unknown {
    const { context } = this;
    context.lastAttempt = this;
    if (context.thrown !== undefined) this.note(undefined);
    try {
      return this.watch(method());
    } catch (error) {
      return this.rethrow(error);
    }
  }

  private watch(result: unknown): unknown {
    const { context } = this;
    const items = context.stream && itemsOf(result, context, context.stream);
    if (items) return this.watchItems(items);
    if (isObservable(result)) return this.watchItems(untilCallerGone(result, context));
    if (!isThenable(result)) return result;
    return Promise.resolve(result).then(
      (value) => this.watch(value),
      (error: unknown) => this.rethrow(error),
    );
  }

  private watchItems(items: Observable<unknown>): Observable<unknown> {
    const { context } = this;
    // Unlike a promise, an Observable does no more work once an interceptor has stopped waiting.
    if (context.mustFinish) this.note(ABANDONED);
    // One value is enough, because many interceptors use `firstValueFrom()`.
    const finish = (): void => {
      if (context.thrown === ABANDONED) this.note(undefined);
    };
    return items.pipe(
      tap({ next: finish, complete: finish, error: (error: unknown) => this.note(error ?? null) }),
    );
  }

  private rethrow(error: unknown): never {
    this.note(error ?? null);
    throw error;
  }

  /** An attempt that has timed out can fail after its retry has been acknowledged. */
  private note(thrown: unknown): void {
    if (this.context.lastAttempt === this) this.context.thrown = thrown;
  }
}
