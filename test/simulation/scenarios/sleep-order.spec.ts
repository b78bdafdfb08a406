// A worker falls asleep while one node keeps sending to it, and wakes on another node.
import { describe, expect, it } from 'vitest';
import type { DistributionStrategy } from '../../../lib/kernel/distribution/index.js';
import { ignore } from '../../../lib/kernel/workers/api/handoff-decision.js';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { durableWorkers } from '../harness/durable-worker.js';
import { SimulatedSwarm } from '../harness/simulated-swarm.js';

const IDLE_MS = 10_000;
const TOKENS = Array.from({ length: 100 }, (_, index) => index);
/** Each name has its own coordinator, which a sender uses as a shortcut to a sleeping worker. */
const NAMES = Array.from({ length: 8 }, (_, index) => `name-${index}`);
const onNewest: DistributionStrategy = { place: (nodes) => ({ nodeFor: () => nodes.at(-1)?.id }) };

describe.each([
  ['a third node', 1],
  ['its new host', 2],
])('a worker that wakes elsewhere, with messages from %s', (_, sender) => {
  it.each([
    ['calls', 'call', 0],
    ['casts', 'cast', 0],
    ['calls during a slow start', 'call', 2_000],
  ] as const)('handles %s in order', async (_title, kind, startMs) => {
    const handled: Array<[name: string, token: unknown]> = [];
    const asleep = new Set<string>();
    const after = (ms: number) =>
      new Promise<void>((resolve) => void swarm.nodes[0]!.runtime.after(ms, resolve));
    const log = (counter: WorkerDefinition): WorkerDefinition => ({
      ...counter,
      start: async (instance, context, args) => {
        await counter.start?.(instance, context, args);
        if (asleep.size > 0) await after(startMs);
      },
      begin: () => ignore(),
      // Messages that arrive during the hook wait on the former host.
      sleep: (instance) => (asleep.add((instance as { name: string }).name), after(30)),
      handler: () => ({
        accepts: 'message',
        invoke: (_instance, token, { worker }) => void handled.push([worker.name, token]),
      }),
    });
    const swarm: SimulatedSwarm = new SimulatedSwarm({
      seed: 1,
      hasDatabase: true,
      latencyMs: (random) => (random() < 0.2 ? 20 : 0.2),
      definitions: (app) =>
        new Map([['Counter', log(durableWorkers(app, () => swarm, onNewest, IDLE_MS).get('Counter')!)]]),
    });
    await swarm.form(1);
    const register = (name: string) => swarm.nodes[0]!.kernel.register(name, 'Counter', undefined, {});
    await swarm.settle(Promise.all(NAMES.map((name) => register(name))));
    await swarm.form(2);
    const { kernel } = swarm.nodes[sender]!;
    const hosts = () => NAMES.map((name) => kernel.lookup(name)?.node);
    await swarm.scheduler.runUntil(() => asleep.size === NAMES.length, 2 * IDLE_MS);
    expect(hosts()).toEqual(NAMES.map(() => swarm.nodes[0]!.kernel.self.id));

    const replies: Array<Promise<unknown>> = [];
    for (const data of TOKENS) {
      for (const name of NAMES)
        if (kind === 'cast') kernel.cast(name, { pattern: 'log', data });
        else replies.push(kernel.call(name, { pattern: 'log', data, timeoutMs: undefined, chain: [] }));
      await swarm.advance(2);
    }
    await swarm.settle(Promise.all(replies));
    await swarm.scheduler.runUntil(() => handled.length === NAMES.length * TOKENS.length, 5_000);
    expect(hosts()).toEqual(NAMES.map(() => swarm.nodes[2]!.kernel.self.id));
    for (const name of NAMES)
      expect(handled.flatMap(([by, token]) => (by === name ? [token] : []))).toEqual(TOKENS);
  });
});
