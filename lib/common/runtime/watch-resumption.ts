import { nextTick } from 'node:process';
import { promiseHooks } from 'node:v8';
import { attempt } from '../errors/attempt.js';

/** Tells two pieces of code apart by their async context. */
export interface ResumptionWatcher {
  isCause(): boolean;
  /** Called from any other code that uses a promise after the cause has run, and before the microtask queue is empty. */
  mayHaveResumed(): void;
}

/**
 * Watches for the code that the calling code, the cause, resumes by settling a promise. Every promise of the process is
 * slower until the returned function is called. Returns `undefined` if the runtime has no promise hooks.
 */
export function watchResumption(watcher: ResumptionWatcher): (() => void) | undefined {
  let hasCauseRun = false;
  const onPromise = (): void => {
    if (!watcher.isCause()) return hasCauseRun ? watcher.mayHaveResumed() : undefined;
    if (hasCauseRun) return;
    hasCauseRun = true;
    // A tick that a microtask has queued runs after all microtasks.
    void Promise.resolve().then(() => nextTick(() => (hasCauseRun = false)));
  };
  onPromise();
  return attempt(() => promiseHooks.createHook({ init: onPromise, settled: onPromise }) as () => void);
}
