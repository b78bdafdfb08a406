// A move's hook outlasts `handoff.timeoutMs` while its node is shutting down.
import { expect, it } from 'vitest';
import { resume } from '../../../lib/kernel/workers/api/handoff-decision.js';
import { namesWhere, type SimulationOptions } from '../harness/simulated-swarm.js';
import { NAME, outcomeOf, startNotebook } from '../harness/notebook.js';

const HANGS = 1_000_000;

/**
 * Shuts down a worker's node, and returns the worker's notes afterward. Like a connection, its handoff data can be taken only once.
 *
 * @param durations how long each run of the hook takes. The last one repeats.
 */
async function drain(hook: string, durations: number[], options: Partial<SimulationOptions> = {}) {
  const data = ['handed off'];
  let runs = 0;
  async function run(phase: string): Promise<void> {
    if (phase !== hook) return;
    const ms = durations[runs++] ?? durations.at(-1)!;
    await new Promise<void>((resolve) => third.runtime.after(ms, resolve));
  }
  const { swarm, host, third, call } = await startNotebook(
    {
      async begin() {
        const taken = durations[runs] === HANGS ? [] : data.splice(0);
        await run('begin');
        return resume(taken);
      },
      stay: (_instance, taken) => void data.push(...(taken as string[])),
      async end(instance, taken) {
        await run('end');
        (instance as { notes: string[] }).notes.push(...(taken as string[]));
      },
    },
    options,
  );
  await swarm.settle(swarm.stop(host));
  return call('read');
}

it.each([
  ['begin', 12_000],
  ['end', 9_000],
])('hands off the data of a slow %s hook', async (hook, ms) => {
  expect(await drain(hook, [ms])).toEqual(['first', 'handed off']);
});

it('waits for a slow end hook on the latest release', async () => {
  expect(await drain('end', [9_000], { isReleased: (index) => index > 0 })).toEqual(['first', 'handed off']);
});

it.each([
  ['begin', [HANGS, 10]],
  ['end', [HANGS, HANGS, 10]],
])('leaves time to repeat %s if it hangs', async (hook, durations) => {
  expect(await drain(hook, durations)).toEqual(['first', 'handed off']);
});

it('repeats a begin hook that throws after a start has timed out', async () => {
  const sessions = new Map<object, unknown>();
  let begins = 0;
  let ends = 0;
  const { swarm, host, call } = await startNotebook({
    begin(instance) {
      if (++begins === 1) sessions.set(instance, 'handed off');
      if (begins === 2) throw new Error('still reconnecting');
      return resume(sessions.get(instance) ?? 'lost');
    },
    async end(instance, session) {
      if (++ends === 1) await new Promise(() => undefined);
      sessions.set(instance, session);
      (instance as { notes: unknown[] }).notes[1] = session;
    },
  });
  await swarm.settle(swarm.stop(host));
  expect(await call('read')).toEqual(['first', 'handed off']);
});

it('moves the state fields if begin keeps hanging', async () => {
  expect(await drain('begin', [HANGS])).toEqual(['first']);
});

it.each([
  ['hanging', 0, 5],
  ['healthy', 3, 15],
])('keeps the state of %s workers that wait behind hanging hooks', async (_, healthy, count) => {
  const hanging = new Set<object>();
  const { swarm, host, third } = await startNotebook(
    {
      begin(instance) {
        if (hanging.size < count - healthy) hanging.add(instance);
        return hanging.has(instance) ? new Promise(() => undefined) : resume(null);
      },
    },
    { kernel: { handoff: { timeoutMs: 5_000, concurrency: 1, forwardMs: 10_000 } } },
  );
  const call = (name: string, pattern: string) =>
    swarm.settle(
      outcomeOf(third.kernel.call(name, { pattern, data: 'first', timeoutMs: 30_000, chain: [] })),
    );
  const local = namesWhere(count, (home) => home(7000, 7001, 7002) === 7000);
  const names = local.filter((name) => name !== NAME).slice(0, count - 1);
  for (const name of names) {
    await swarm.settle(third.kernel.register(name, 'Notebook', undefined, {}));
    await call(name, 'add');
  }
  await swarm.settle(swarm.stop(host));
  let kept = 0;
  for (const name of [NAME, ...names]) if (String(await call(name, 'read')) === 'first') kept++;
  expect(kept).toBeGreaterThanOrEqual(healthy || count);
});
