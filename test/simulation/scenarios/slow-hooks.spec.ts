// A move's hook outlasts `handoff.timeoutMs` while its node is shutting down.
import { expect, it } from 'vitest';
import { resume } from '../../../lib/kernel/workers/api/handoff-decision.js';
import type { SimulationOptions } from '../harness/simulated-swarm.js';
import { startNotebook } from '../harness/notebook.js';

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

it('moves the state fields if begin keeps hanging', async () => {
  expect(await drain('begin', [HANGS])).toEqual(['first']);
});
