import { guarded } from './callbacks.js';
import type { ObservableSource, Source, SourceObserver } from './client.interface.js';

/** Tells the React hooks about a change of user. */
export interface Restarts {
  /** Called with true after `client.close()`, and with false once the page has used the client again. */
  readonly listeners: Set<(isClose: boolean) => void>;
  /** Increases with each change of user, for hidden components, which keep their state but can't listen. */
  changes: number;
}

/** A worker's source, as the React hooks see it. */
export interface RestartableSource<T> extends Source<T> {
  readonly '~restarts'?: Restarts | undefined;
}

export function sourceOf<T>(
  key: string,
  start: (observer: Partial<SourceObserver<T>>) => () => void,
  restarts?: Restarts,
): ObservableSource<T> {
  const source: object = {
    key,
    subscribe(observer: SourceObserver<T> | ((value: T) => void)) {
      const unsubscribe = start(typeof observer === 'function' ? { next: observer } : observer);
      return Object.assign(unsubscribe, { unsubscribe });
    },
    // RxJS uses the string if it was loaded before any polyfill of the symbol.
    '@@observable': () => source,
    [Symbol.observable ?? '@@observable']: () => source,
    '~restarts': restarts,
  };
  return source as ObservableSource<T>;
}

/** Returns a source that emits its current value to each new subscriber, and the function that changes the value. */
export function variable<T>(key: string, value: T): [ObservableSource<T>, (value: T) => void] {
  const observers = new Set<Partial<SourceObserver<T>>>();
  const source = sourceOf<T>(key, (observer) => {
    observers.add(observer);
    observer.next?.(value);
    return () => void observers.delete(observer);
  });
  const set = (next: T): void => {
    value = next;
    for (const observer of [...observers]) guarded(() => observer.next?.(value));
  };
  return [source, set];
}
