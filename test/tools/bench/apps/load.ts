/** The number of operations between clock reads. */
const PER_LOOK = 8;

/** Calls `work` for each index below `count`, `width` at a time, and returns the elapsed milliseconds. */
export async function timeFor(
  count: number,
  width: number,
  work: (index: number) => Promise<unknown>,
): Promise<number> {
  let next = 0;
  const lane = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  const began = performance.now();
  await Promise.all(Array.from({ length: width }, lane));
  return performance.now() - began;
}

/** Keeps `width` operations in flight for `forMs`, and returns the operations per second. */
export async function rateOf(width: number, forMs: number, work: () => Promise<unknown>): Promise<number> {
  let done = 0;
  let over = false;
  const began = performance.now();
  const until = began + forMs;
  const lane = async (): Promise<void> => {
    while (!over) {
      await work();
      done++;
      if (done % PER_LOOK === 0) over = performance.now() >= until;
    }
  };
  await Promise.all(Array.from({ length: width }, lane));
  return (done / (performance.now() - began)) * 1000;
}

/** Returns monotonic milliseconds that are comparable across all processes on this machine. */
export function sharedNow(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
