// Identifies the worker that caused an uncaught exception, just before Node.js exits. A node can delay that exit to save
// the crash, but never prevent it: the same error is then thrown again.
import { inspect } from 'node:util';
import { scopeStorage } from '../../kernel/workers/handlers/call-scope.js';

/**
 * @param isFatal false if the application handles uncaught exceptions, so the process may keep running
 * @returns a promise that the exit waits for, if `isFatal`. It must settle soon.
 */
type Listener = (worker: string, error: unknown, isFatal: boolean) => Promise<void> | void;

/**
 * The uncaught exception listeners, one per node. They share a single `process` listener, because tests run
 * many nodes in one process.
 */
const listeners = new Set<Listener>();

/**
 * Calls `listener` with the worker's name when an uncaught exception comes from a worker's code, including
 * its timers, sockets, and promises. Returns a function that removes the listener.
 */
export function onUncaughtError(listener: Listener): () => void {
  if (listeners.size === 0) process.on('uncaughtExceptionMonitor', monitor);
  listeners.add(listener);
  return () => {
    listeners.delete(listener);
    if (listeners.size === 0) process.off('uncaughtExceptionMonitor', monitor);
  };
}

function monitor(error: unknown): void {
  const worker = scopeStorage.getStore()?.worker;
  if (worker === undefined) return;
  const isFatal =
    !process.hasUncaughtExceptionCaptureCallback() &&
    process.listeners('uncaughtException').every((listener) => listener === printWhileExiting);
  for (const listener of listeners) {
    try {
      const saved = listener(worker, error, isFatal);
      if (saved && process.listenerCount('uncaughtException') === 0) exitAfter(saved, error);
    } catch {
      // Don't mask the original error, which the application needs to see.
    }
  }
}

/** Node.js looks for an `uncaughtException` listener only after its monitors have run, so this one already applies to `error`. */
function exitAfter(saved: Promise<void>, error: unknown): void {
  // The event loop can run empty first, or the application can shut down.
  process.exitCode = 1;
  process.on('uncaughtException', printWhileExiting);
  const rethrow = (): void => {
    process.off('uncaughtException', printWhileExiting).off('uncaughtExceptionMonitor', monitor);
    throw error;
  };
  void saved.finally(() => process.nextTick(rethrow));
}

/** Prints each error immediately, because only the first is thrown again, and the process may be killed before that. */
function printWhileExiting(error: unknown): void {
  process.stderr.write(`${inspect(error)}\n`);
}
