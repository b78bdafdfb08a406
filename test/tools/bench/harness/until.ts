const LOOK_EVERY_MS = 2;
const PATIENCE_MS = 60_000;

/**
 * Polls until `isSo` returns true.
 *
 * @throws Error after one minute
 */
export async function until(isSo: () => Promise<boolean>): Promise<void> {
  const began = performance.now();
  while (!(await isSo())) {
    if (performance.now() - began > PATIENCE_MS)
      throw new Error(`the condition wasn't met within ${PATIENCE_MS} ms`);
    await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS));
  }
}
