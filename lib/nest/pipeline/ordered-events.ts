// A worker can listen to its own feed, and emit another event from there. RxJS then gives later subscribers the second event
// before the first.
import type { Observable, Subject, Subscription } from 'rxjs';

/** Passes a feed's new events to `emit`, in the order of the `next()` calls if the feed is a Subject. */
export function subscribeInOrder(
  feed: Observable<unknown>,
  emit: (value: unknown) => void,
  error: (error: unknown) => void,
): Subscription {
  const subscribe = (next: typeof emit): Subscription => {
    // A BehaviorSubject or ReplaySubject emits its earlier values while it's being subscribed to.
    let isReplaying = true;
    const subscription = feed.subscribe({ next: (value) => isReplaying || next(value), error });
    isReplaying = false;
    return subscription;
  };
  const { observers } = feed as Partial<Subject<unknown>>;
  if (!observers?.length) return subscribe(emit);
  // An event is emitted as late as its order allows, because the worker's listeners may still complete it.
  const pending: unknown[] = [];
  const flush = (): void => (pending.length > 0 ? emit(pending.pop()) : undefined);
  const first = subscribe((value) => {
    flush();
    pending.push(value);
  });
  observers.unshift(observers.pop()!);
  first.add(subscribe(flush));
  return first;
}
