// Identifies the worker that caused an uncaught exception, just before Node.js exits. The swarm's own rejections can be exempted.
import { scopeStorage } from './call-scope.js';

type Listener = (worker: string, error: unknown) => void;

/**
 * The uncaught exception listeners, one per node. They share a single `process` listener, because tests run
 * many nodes in one process.
 */
const listeners = new Set<Listener>();
const tolerated = new Set<unknown>();

/**
 * Calls `listener` with the worker's name when an uncaught exception comes from a worker's code, including
 * its timers, sockets, and promises. Doesn't prevent the process from exiting. Returns a function that
 * removes the listener.
 */
export function onUncaughtError(listener: Listener): () => void {
  return monitorWith(listeners, listener);
}

/**
 * Keeps the process running if a worker's code rethrows this error, as an `EventTarget` does with a listener's rejection.
 * Returns a function that ends the exemption.
 */
export function tolerate(error: unknown): () => void {
  return monitorWith(tolerated, error);
}

function monitorWith<T>(entries: Set<T>, entry: T): () => void {
  const isUnused = (): boolean => listeners.size + tolerated.size === 0;
  if (isUnused()) process.on('uncaughtExceptionMonitor', monitor);
  entries.add(entry);
  return () => {
    entries.delete(entry);
    if (isUnused()) process.off('uncaughtExceptionMonitor', monitor);
  };
}

function monitor(error: unknown): void {
  const worker = scopeStorage.getStore()?.worker;
  if (worker === undefined) return;
  if (tolerated.has(error)) {
    // Node.js looks for a handler right after its monitors. A lasting one would swallow the application's errors.
    if (!process.hasUncaughtExceptionCaptureCallback()) process.once('uncaughtException', () => undefined);
    return;
  }
  for (const listener of listeners) {
    try {
      listener(worker, error);
    } catch {
      // Don't mask the original error, which the application needs to see.
    }
  }
}
