// Helpers for retrying with exponential backoff.
import type { Runtime } from './runtime.interface.js';

/**
 * Returns the retry delay, which is `firstMs` for 0 failures and doubles with each failure, up to
 * `longestMs`.
 */
export function backoffMs(firstMs: number, failures: number, longestMs: number): number {
  return Math.min(firstMs * 2 ** Math.min(failures, 16), longestMs);
}

/** Waits for a random time between 0.5 and 1.5 times `ms`, so that nodes don't retry in lockstep. */
export function jitteredDelay(
  { runtime }: { readonly runtime: Pick<Runtime, 'after' | 'random'> },
  ms: number,
): Promise<void> {
  return delay(runtime, ms * (0.5 + runtime.random()));
}

export function delay(runtime: Pick<Runtime, 'after'>, ms: number): Promise<void> {
  return new Promise((resolve) => void runtime.after(ms, resolve));
}
