/** Returns the delay before another attempt. The jitter spreads out the clients of a node that has stopped. */
export function backoffMs(failures: number): number {
  return Math.min(10_000, 250 * 2 ** failures) * (0.25 + 0.75 * Math.random());
}
