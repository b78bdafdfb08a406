// Keeps a feed's Subject open for as long as its worker runs. `source.subscribe(subject)` passes on the source's
// completion or error, and RxJS silently drops every `next()` after that.
import type { Observable, Subject } from 'rxjs';

type ErrorListener = (error: unknown) => void;

/** The listeners of each Subject that is being kept open. Several workers can share an injected Subject. */
const listeners = new WeakMap<object, Set<ErrorListener>>();

/**
 * Makes a Subject ignore `complete()`, and pass the argument of `error()` to `failed`. Returns a function that
 * restores both methods. Any other Observable is left as it is.
 */
export function keepOpen(feed: Observable<unknown>, failed: ErrorListener): () => void {
  // Not `instanceof`, because the application may have another copy of RxJS.
  if (!('isStopped' in feed)) return () => undefined;
  const subject = feed as Subject<unknown>;
  const known = listeners.get(subject) ?? new Set();
  listeners.set(subject, known.add(failed));
  // A source may already have ended the Subject, for example in `onWorkerStart`.
  if (subject.hasError) failed(subject.thrownError);
  Object.assign(subject, { isStopped: false, hasError: false, thrownError: null });
  subject.complete = () => undefined;
  subject.error = (error: unknown) => {
    for (const listener of known) listener(error);
  };
  return () => {
    known.delete(failed);
    if (known.size === 0) for (const method of ['complete', 'error']) Reflect.deleteProperty(subject, method);
  };
}
