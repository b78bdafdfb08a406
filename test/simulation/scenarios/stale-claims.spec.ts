// A stored worker's former host resumes, and meets the successor before the store has told it of its lost claim.
import { expect, it, vi } from 'vitest';
import { backendOf, NAME, partsOf, startNotebook } from '../harness/notebook.js';

it.each([
  ...[0, 50, 400, 3_000].map((ms) => ['store is slow', ms] as const),
  // The successor's own save locks the row.
  ...[400, 8_000].map((ms) => ['row is locked', ms] as const),
])('keeps the successor running if the %s for %i ms', async (what, ms) => {
  const { swarm, host, successor, call } = await startNotebook({ isStored: true });
  swarm.pause(host);
  await swarm.advance(8_000);
  await call('add', 'second');
  expect(partsOf(successor).rows.get(NAME)?.isRunning).toBe(true);
  const stops: string[] = [];
  successor.kernel.onEvent((event) => event.type === 'worker-stopped' && stops.push(event.reason));
  if (what === 'store is slow') swarm.database.delayMs = (key) => (key === host.key ? ms : 0);
  else {
    const locked = vi
      .spyOn(backendOf(host), 'save')
      .mockImplementation(async (_cluster, requests) =>
        requests.map(() => ({ isDone: false, isLocked: true })),
      );
    swarm.scheduler.schedule(swarm.now + ms, () => locked.mockRestore());
  }
  swarm.resume(host);
  await swarm.advance(30_000);
  expect(stops).not.toContain('conflict');
  expect(await call('add', 'third')).toEqual(['first', 'second', 'third']);
});
