import type { Runtime, Timer } from './runtime.interface.js';

/**
 * Runs `work` and rejects if it takes longer than `ms` milliseconds. The work isn't canceled, but a late
 * result is ignored.
 *
 * @param late the message of the timeout error
 * @throws any error from `work`
 */
export async function withTimeout<T>(
  runtime: Runtime,
  ms: number,
  late: string,
  work: () => T | Promise<T>,
): Promise<T> {
  let timer: Timer | undefined;
  const tooLate = new Promise<never>((_, reject) => {
    timer = runtime.after(ms, () => reject(new Error(late)));
  });
  try {
    return await Promise.race([work(), tooLate]);
  } finally {
    timer?.cancel();
  }
}

/** Waits for `work` to call `done`, but no longer than `ms`. `work` can return a function that cancels it. */
export function waitAtMost(
  runtime: Runtime,
  ms: number,
  work: (done: () => void) => (() => void) | void,
): Promise<void> {
  return new Promise((resolve) => {
    const timer = runtime.after(ms, () => {
      cancel?.();
      resolve();
    });
    const cancel = work(() => {
      timer.cancel();
      resolve();
    });
  });
}
