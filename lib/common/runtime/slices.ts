import type { Runtime } from './runtime.interface.js';

/**
 * How long all sliced jobs together may block the event loop per tick. This leaves headroom under the
 * documented 5 ms for a job's last item and for I/O.
 */
export const SLICE_MS = 2;

/** The number of items between clock checks. */
const ITEMS_PER_CLOCK_READ = 16;

/**
 * Runs `work` for each item, yielding to the event loop every `SLICE_MS`. The first slice runs synchronously.
 * Stops early if `work` returns false, and calls `done` either way. For an expensive item, `work` can return the
 * number of items that it counts as, so that the clock is checked sooner.
 */
export function runSliced<T>(
  runtime: Runtime,
  items: Iterable<T>,
  work: (item: T) => boolean | number | void,
  done: () => void = () => undefined,
): void {
  const iterator = items[Symbol.iterator]();
  const slice = (): void => {
    const beganAt = runtime.now();
    for (let count = 0; ;) {
      const next = iterator.next();
      const result = !next.done && work(next.value);
      if (result === false) return done();
      count += typeof result === 'number' ? result : 1;
      if (count < ITEMS_PER_CLOCK_READ) continue;
      if (runtime.now() >= runtime.sliceEnd(beganAt)) return runtime.deferSlice(slice);
      count = 0;
    }
  };
  slice();
}
