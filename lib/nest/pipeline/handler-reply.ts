import { isObservable, lastValueFrom, Observable, takeUntil } from 'rxjs';
import { isThenable } from '../../common/runtime/thenables.js';
import type { MessageContext } from '../../kernel/workers/handlers/message-context.js';
import type { SwarmContext } from '../../kernel/workers/api/swarm-context.js';
import { itemsOf, sendItems } from './handler-items.js';

/**
 * Converts a handler's or filter's return value into a reply. Promises are awaited, and an Observable
 * resolves to its last value, or to `undefined` if it's empty. Any other value is returned synchronously. If the
 * caller asked for a stream, all items are sent to it instead.
 *
 * @param isLimited true if `untilCallerGone` has already been applied to the handler's own result
 */
export function resolveReply(result: unknown, given: SwarmContext, isLimited = false): unknown {
  if (result === null || typeof result !== 'object') return result;
  const context = given as MessageContext;
  const { stream } = context;
  const items = stream && itemsOf(result, context, stream);
  if (items) return sendItems(items, context, stream);
  if (isObservable(result))
    return lastValueFrom(isLimited ? result : untilCallerGone(result, context), { defaultValue: undefined });
  if (isThenable(result))
    return Promise.resolve(result).then((value) => resolveReply(value, context, isLimited));
  return result;
}

/**
 * Completes an Observable when the caller cancels or times out, because an endless Observable would block the
 * worker forever. Apply this only to the handler's own result, so that interceptor operators, such as a commit,
 * still run.
 */
export function untilCallerGone(source: Observable<unknown>, context: MessageContext): Observable<unknown> {
  const callerGone = new Observable<void>((subscriber) => context.onCallerGone(() => subscriber.next()));
  return source.pipe(takeUntil(callerGone));
}
