// A stored worker's former host resumes, and meets the successor before the store has told it of its lost claim.
import { expect, it } from 'vitest';
import { NAME, partsOf, startNotebook } from '../harness/notebook.js';

it.each([0, 50, 400, 3_000])('keeps the successor running if the store takes %i ms', async (ms) => {
  const { swarm, host, successor, call } = await startNotebook({ isStored: true });
  swarm.pause(host);
  await swarm.advance(8_000);
  await call('add', 'second');
  expect(partsOf(successor).rows.get(NAME)?.isRunning).toBe(true);
  const stops: string[] = [];
  successor.kernel.onEvent((event) => event.type === 'worker-stopped' && stops.push(event.reason));
  swarm.database.delayMs = (key) => (key === host.key ? ms : 0);
  swarm.resume(host);
  await swarm.advance(30_000);
  expect(stops).not.toContain('conflict');
  expect(await call('add', 'third')).toEqual(['first', 'second', 'third']);
});
