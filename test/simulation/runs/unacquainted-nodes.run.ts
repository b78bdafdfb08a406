// Two nodes that don't know each other are linked to the same voter. The voter hasn't heard that the first one has joined, so its
// quorum view doesn't name that node to the second one. At most one of the two may get a lease (guarantee P2).
import { FrameKind } from '../../../lib/protocol/frame.js';
import { SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const [VOTER, SECOND, FIRST] = [7000, 7001, 7002];
const NAMES = Array.from({ length: 16 }, (_, index) => `once-${index}`);
/** Longer than a lease, after which a new process becomes a voter. */
const ESTABLISHED_MS = 4_000;
const ROUND_MS = 100;
const ROUNDS = 5;

export function strangers(seed: number): Promise<Outcome> {
  const swarm = new SimulatedSwarm({
    seed,
    quorum: 2,
    loses: (_, from, to, { kind }) =>
      (kind === FrameKind.StatusChange && from.port === FIRST) ||
      (kind === FrameKind.MemberList && to.port === SECOND),
  });
  const violations: string[] = [];
  return outcomeOf(swarm, { violations, run: () => play(swarm, violations) });
}

async function play(swarm: SimulatedSwarm, violations: string[]): Promise<void> {
  const { network, scheduler } = swarm;
  for (const port of [VOTER, FIRST]) network.cut(`10.0.0.1:${SECOND}`, `10.0.0.1:${port}`);
  const voter = swarm.boot(VOTER).node;
  const second = swarm.boot(SECOND).node;
  await swarm.advance(ESTABLISHED_MS);
  const { node: first, started } = swarm.boot(FIRST);
  await swarm.settle(started);
  await use(swarm, [first]);
  network.healBetween(second.key, voter.key);
  await scheduler.runUntil(() => second.kernel.nodes().length > 1, 60_000);
  network.cut(first.key, voter.key);
  await use(swarm, [second, first]);
  if (swarm.fences.records.length === 0) violations.push('no worker has handled a message');
  violations.push(...swarm.fences.violations());
}

/** Registers and calls all names. Requests may fail, because a node may have no lease. */
async function use(swarm: SimulatedSwarm, nodes: readonly SimulatedNode[]): Promise<void> {
  for (let round = 0; round < ROUNDS; round++) {
    for (const { kernel, key } of nodes) {
      for (const name of NAMES) {
        const call = { pattern: 'add', data: `${key} ${name} ${swarm.now}`, timeoutMs: undefined, chain: [] };
        const work = kernel.lookup(name)
          ? kernel.call(name, call)
          : kernel.register(name, 'Once', undefined, {});
        work.catch((error: unknown) => swarm.log(`"${name}" from ${key}: ${String(error)}`));
      }
    }
    await swarm.advance(ROUND_MS);
  }
}
