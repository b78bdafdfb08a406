// Many sleeping workers have a reminder due at the same moment.
import { expect, it } from 'vitest';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { SimulatedSwarm } from '../harness/simulated-swarm.js';

const SLOW_START_MS = 8_000;
const DUE_MS = 5_000;

/** Puts `count` workers to sleep that start slowly, and one that doesn't, whose reminder is due `lagMs` after theirs. */
async function sleepers(nodes: number, count: number, lagMs: number) {
  const rung = { Slow: 0, Quick: 0 };
  let isSlow = false;
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    seed: 1,
    hasDatabase: true,
    definitions: ({ runtime }) => {
      const definition = (type: keyof typeof rung): WorkerDefinition => ({
        type,
        concurrency: 1,
        mailboxLimit: undefined,
        isStored: true,
        idleMs: 500,
        create: () => ({}),
        start: () =>
          isSlow && type === 'Slow'
            ? new Promise<void>((resolve) => void runtime.after(SLOW_START_MS, resolve))
            : undefined,
        handler: (pattern) => ({
          accepts: 'message',
          invoke: (_, inMs, { worker }) =>
            void (pattern === 'ring' ? rung[type]++ : worker.remind('ring', { inMs: Number(inMs) })),
        }),
      });
      return new Map((['Slow', 'Quick'] as const).map((type) => [type, definition(type)]));
    },
  });
  await swarm.form(nodes);
  const { kernel } = swarm.nodes[0]!;
  const set = (name: string, type: string, data: number) =>
    kernel.call(name, {
      pattern: 'set',
      data,
      timeoutMs: undefined,
      chain: [],
      starter: { missing: { type, args: undefined } },
    });
  const slow = Array.from({ length: count }, (_, index) => set(`slow-${index}`, 'Slow', DUE_MS));
  await swarm.settle(Promise.all([...slow, set('quick', 'Quick', DUE_MS + lagMs)]));
  await swarm.advance(2_000);
  expect(kernel.count()).toBe(0);
  isSlow = true;
  await swarm.advance(DUE_MS - 2_000);
  return { swarm, rung };
}

it.each([100, 3_000])(
  "runs a reminder on time that is due %i ms after those of another class's slow starters",
  async (lagMs) => {
    const { swarm, rung } = await sleepers(1, 700, lagMs);
    await swarm.advance(lagMs + 100);
    expect(rung).toEqual({ Slow: 0, Quick: 1 });
  },
);

it.each([1, 3])('wakes 64 workers at a time for each of %i nodes', async (nodes) => {
  const { swarm, rung } = await sleepers(nodes, 200, 0);
  await swarm.advance(SLOW_START_MS + 500);
  expect(rung.Slow).toBe(64 * nodes);
  await swarm.advance(3 * SLOW_START_MS);
  expect(rung).toEqual({ Slow: 200, Quick: 1 });
});
