/** Reports an error as uncaught, without throwing it. */
export function reportUncaught(error: unknown): void {
  const { reportError, console } = globalThis as typeof globalThis & { reportError?(error: unknown): void };
  (reportError ?? console.error)(error);
}

/** Runs the application's callback, so that its error can't affect other requests. */
export function guarded(callback: () => void): void {
  try {
    callback();
  } catch (error) {
    reportUncaught(error);
  }
}
