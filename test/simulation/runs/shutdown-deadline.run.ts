// A node shuts down while its workers hang, refuse to move, or fail to start elsewhere. It must still leave
// by its deadline (guarantee P7).
import { SimulatedSwarm } from '../harness/simulated-swarm.js';
import type { StartPlan } from '../harness/simulated-worker.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NAMES = 30;
const [SHORTEST_MS, LONGEST_MS] = [200, 30_000];
/** The ways in which workers respond to a move. */
const HANDOFFS: ReadonlyArray<StartPlan['handoff']> = [
  undefined,
  'throws',
  'hangs',
  'ignores',
  'restarts',
  'end-throws',
  'end-hangs',
  'slow',
];

export function unwillingWorkers(seed: number): Promise<Outcome> {
  const swarm = new SimulatedSwarm({ seed });
  const violations: string[] = [];
  return outcomeOf(swarm, { violations, run: () => run(swarm, violations) });
}

async function run(swarm: SimulatedSwarm, violations: string[]): Promise<void> {
  await swarm.form(3);
  const { kernel, key } = swarm.nodes[0]!;
  const names = Array.from({ length: NAMES }, (_, index) => `name-${index}`);
  const anyOf = <T>(all: readonly T[]): T => all[Math.floor(swarm.random() * all.length)]!;
  await Promise.all(
    names.map((name) =>
      swarm.settle(kernel.register(name, 'Counter', { handoff: anyOf(HANDOFFS) ?? null }, {})),
    ),
  );
  for (const name of names.filter(() => swarm.random() < 0.1))
    kernel
      .call(name, { pattern: 'hang', data: undefined, timeoutMs: undefined, chain: [] })
      .catch(() => undefined);
  await swarm.advance(100);
  const timeoutMs = SHORTEST_MS + swarm.random() ** 2 * (LONGEST_MS - SHORTEST_MS);
  const began = swarm.now;
  await swarm.settle(kernel.drain({ timeoutMs }));
  const tookMs = swarm.now - began;
  // A timer that is due at the deadline fires in the next millisecond.
  if (tookMs > timeoutMs + 1)
    violations.push(`P7: ${key} has left after ${tookMs.toFixed(0)} ms of ${timeoutMs.toFixed(0)}`);
}
