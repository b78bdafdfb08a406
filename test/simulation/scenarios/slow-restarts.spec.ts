// A worker's start fits into registerTimeoutMs, but takes too long for a move.
import { expect, it } from 'vitest';
import { NAME, partsOf, startNotebook } from '../harness/notebook.js';

it.each([false, true])(
  'restarts a failed worker on its owner if the start outlasts handoff.timeoutMs (latest release: %s)',
  async (isOwnerReleased) => {
    let start: (() => Promise<void>) | undefined;
    const { swarm, host, successor, third, call, until } = await startNotebook(
      { isStored: true, start: () => start?.() },
      { isReleased: (index) => isOwnerReleased && index === 3 },
    );
    await swarm.settle(swarm.stop(host));
    start = () => new Promise((resolve) => partsOf(third).runtime.after(7_000, resolve));
    const { node: owner, started } = swarm.boot(7000);
    await swarm.settle(started);
    await until(() => swarm.story.some((line) => line.includes('keeps running here')));
    const { supervisor, rows } = partsOf(successor);
    supervisor.requestFailure(NAME, rows.get(NAME)!.fence, new Error('it failed'));
    expect(await call('add', 'second')).toEqual(['first', 'second']);
    expect(swarm.visibleRow(third, NAME)?.node).toBe(owner.kernel.self.id);
  },
);
