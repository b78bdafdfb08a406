/** Runs code that the caller can do without, such as a getter that a message doesn't need. Returns `undefined` if it throws. */
export function attempt<T>(run: () => T): T | undefined {
  try {
    return run();
  } catch {
    return undefined;
  }
}
