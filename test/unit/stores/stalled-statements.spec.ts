import { expect, it } from 'vitest';
import { VirtualRuntime, VirtualScheduler } from '../../../lib/common/runtime/virtual-runtime.js';
import { StalledStatements } from '../../../lib/stores/stalled-statements.js';

function withTwoStalled(countOnServer: () => Promise<number>) {
  const scheduler = new VirtualScheduler(() => 0.5);
  const stalled = new StalledStatements(new VirtualRuntime(scheduler), countOnServer, () => undefined);
  stalled.add();
  stalled.add();
  return async (ms: number) => scheduler.advance(ms).then(() => stalled.count);
}

it("counts statements until the server no longer runs them, but not other nodes' too", async () => {
  let running = 9;
  const countAfter = withTwoStalled(async () => running);
  expect(await countAfter(60_000)).toBe(2);
  running = 1;
  expect(await countAfter(500)).toBe(1);
  running = 0;
  expect(await countAfter(500)).toBe(0);
});

it("doesn't hold up statements for more than a second if the server is silent", async () => {
  const countAfter = withTwoStalled(() => new Promise(() => undefined));
  expect([await countAfter(999), await countAfter(1)]).toEqual([2, 0]);
});

it('forgets the statements if the server is unreachable', async () => {
  const countAfter = withTwoStalled(() => Promise.reject(new Error('connection refused')));
  expect(await countAfter(500)).toBe(0);
});
