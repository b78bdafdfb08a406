// `npm run test:retries` runs a longer version, with every fault in every setup. kills.spec.ts covers SIGKILL.
import { expect, it } from 'vitest';
import { databaseKinds, startDatabase } from '../support/databases.js';
import { PATIENT } from '../support/patience.js';
import { recipeSwarm, transferThrough } from './support/task-faults.js';

it.skipIf(!databaseKinds.includes('postgres'))('finishes transfers through SIGTERM and a full restart', () =>
  transferThrough('postgres', ['SIGTERM', 'a full restart'], 60),
);

it('exits without waiting if no step is running', async () => {
  // Waiting for any part of this drain would fail `terminate`.
  const OPTIONS = JSON.stringify({ ...PATIENT, drain: { timeoutMs: 3_600_000 } });
  const { swarm } = await recipeSwarm({ OPTIONS, DATABASE: await startDatabase('sqlite') });
  const app = await swarm.add();
  await app.ask('call', 'Transfer', 'transfer:1', 'start', { from: 'anna', to: 'ben', cents: 1 });
  await expect.poll(() => app.ask('call', 'Transfer', 'transfer:1', 'read')).toBe('declined');
  await swarm.terminate(app);
  expect(app.output).not.toContain('The shutdown waits');
});

it("interrupts an endless step that ignores its signal, and continues the step's work", async () => {
  const OPTIONS = JSON.stringify({ ...PATIENT, drain: { timeoutMs: 5_000 } });
  const { swarm } = await recipeSwarm({ OPTIONS, DATABASE: await startDatabase('sqlite') });
  let length = 0;
  for (const round of [0, 1]) {
    const app = await swarm.add();
    const call = <T>(pattern: string) => app.ask<T>('call', 'Conversation', 'chat', pattern, 'why?');
    const draftLength = async () => (await call<{ draft: string }>('read')).draft.length;
    if (round === 0) await call('ask');
    else expect(await draftLength()).toBeGreaterThanOrEqual(length);
    await expect.poll(draftLength).toBeGreaterThan(length + 20);
    length = await draftLength();
    await swarm.terminate(app);
    expect(app.output).toContain('The shutdown interrupted 1 running step(s): "model" of "chat"');
  }
});
