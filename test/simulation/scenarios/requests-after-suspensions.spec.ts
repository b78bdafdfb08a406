// A node resumes with a request that its sender has repeated elsewhere, or with an outdated row for a new request.
import { describe, expect, it } from 'vitest';
import { NAME, outcomeOf, startNotebook } from '../harness/notebook.js';

const SEEDS = [1, 2, 3];
const MISSING = { missing: { type: 'Notebook', args: undefined } };

describe.each(['register', 'ref'])('a start through %s that was queued on a suspended owner', (way) => {
  async function stage(seed: number) {
    // The first lookup through `ref()` times out before the failover, so the next one has another registration.
    const options = { seed, canSuspend: true, latencyMs: () => 10, kernel: { suspectAfterMs: 6_000 } };
    const notebook = await startNotebook({ isStored: true }, options);
    const { swarm, host, third } = notebook;
    const add = (data: string, { kernel } = third) =>
      swarm.settle(
        outcomeOf(
          kernel.call(NAME, { pattern: 'add', data, timeoutMs: 30_000, chain: [], starter: MISSING }),
        ),
      );
    await swarm.settle(third.kernel.unregister(NAME));
    await swarm.advance(10_000);
    swarm.suspend(host);
    if (way === 'register') await notebook.register();
    else expect(await add('old')).toEqual(['old']);
    expect(await swarm.settle(third.kernel.unregister(NAME))).toBe(true);
    swarm.resume(host);
    return { ...notebook, add };
  }

  it.each(SEEDS)("doesn't bring the name back (seed %i)", async (seed) => {
    const { swarm, call } = await stage(seed);
    await swarm.advance(30_000);
    expect(swarm.database.table.has(NAME)).toBe(false);
    expect(await call('read')).toBe('ERR_SWARM_WORKER_NOT_FOUND');
  });

  it.each(SEEDS)("doesn't erase the next worker's change (seed %i)", async (seed) => {
    const { swarm, host, call, add } = await stage(seed);
    await swarm.advance(10);
    const reply = await add('new', host);
    await swarm.advance(30_000);
    expect(reply).toEqual(['new']);
    expect(await call('read')).toEqual(['new']);
  });
});

describe.each([{ isStored: true }, { isReplicated: true }])(
  'a node that resumes from a pause (%o)',
  (worker) => {
    it.each(SEEDS)('unregisters a registration that it has missed (seed %i)', async (seed) => {
      const { swarm, host, third, register, call } = await startNotebook(worker, { seed });
      swarm.pause(host);
      await swarm.advance(8_000);
      await swarm.settle(third.kernel.unregister(NAME));
      await swarm.advance(100);
      const { registration } = await register();
      swarm.resume(host);
      await swarm.advance(0);
      expect(await swarm.settle(host.kernel.unregister(NAME, registration))).toBe(true);
      await swarm.advance(5_000);
      expect(await call('read')).toBe('ERR_SWARM_WORKER_NOT_FOUND');
    });
  },
);

it.each([1, 10, 20, 40, 80, 120, 160, 200])(
  'survives a link that is reset %i ms into a registration',
  async (ms) => {
    const { swarm, host, successor, third, call } = await startNotebook({ isStored: true });
    await swarm.settle(third.kernel.unregister(NAME));
    await swarm.advance(10_000);
    swarm.database.delayMs = () => 100;
    const registering = outcomeOf(third.kernel.register(NAME, 'Notebook', undefined, {}));
    await swarm.advance(ms + 6);
    const adding = outcomeOf(
      successor.kernel.call(NAME, {
        pattern: 'add',
        data: 'a',
        timeoutMs: 5_000,
        chain: [],
        starter: MISSING,
      }),
    );
    swarm.network.breakLink(host.key, third.key);
    const registered = await swarm.settle(registering);
    expect(await swarm.settle(adding)).toEqual(['a']);
    // The call may have created the worker first.
    if (registered !== 'ERR_SWARM_ALREADY_REGISTERED') expect(registered).toMatchObject({ name: NAME });
    expect(await call('read')).toEqual(['a']);
  },
);

it.each([0, 5, 10, 20])(
  "keeps an unsaved worker's join, %i ms after a suspended owner resumes",
  async (ms) => {
    const options = { canSuspend: true, isUnused: true, latencyMs: () => 10 };
    const { swarm, host, successor, third, register, call } = await startNotebook(
      { isStored: true },
      options,
    );
    await swarm.settle(third.kernel.unregister(NAME));
    await swarm.advance(10_000);
    swarm.suspend(host);
    await register();
    await swarm.settle(third.kernel.unregister(NAME));
    await register();
    swarm.resume(host);
    await swarm.advance(ms);
    const joining = outcomeOf(successor.kernel.joinGroup('a', NAME));
    expect(await swarm.settle(joining)).toBeUndefined();
    for (const { key } of [host, third]) swarm.network.cut(key, successor.key);
    await swarm.advance(7_000);
    swarm.network.heal();
    await swarm.advance(30_000);
    await call('add', 'a');
    expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['a']);
  },
);
