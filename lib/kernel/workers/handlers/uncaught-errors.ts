// Identifies the worker that caused an uncaught exception, just before Node.js exits. The swarm's own rejections can be exempted.
import { scopeStorage } from './call-scope.js';

type Listener = (worker: string, error: unknown) => void;

/**
 * The uncaught exception listeners, one per node. They share a single `process` listener, because tests run
 * many nodes in one process.
 */
const listeners = new Set<Listener>();

/**
 * Calls `listener` with the worker's name when an uncaught exception comes from a worker's code, including
 * its timers, sockets, and promises. Doesn't prevent the process from exiting. Returns a function that
 * removes the listener.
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
  for (const listener of listeners) {
    try {
      listener(worker, error);
    } catch {
      // Don't mask the original error, which the application needs to see.
    }
  }
}
