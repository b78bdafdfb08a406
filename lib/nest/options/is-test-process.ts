/** True if a test runner has started this process. Jest and Vitest set `NODE_ENV`, but `node --test` doesn't. */
export function isTestProcess(): boolean {
  return process.env['NODE_ENV'] === 'test' || Boolean(process.env['NODE_TEST_CONTEXT']);
}
