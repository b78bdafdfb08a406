// One node is partitioned too briefly for a suspicion, while its workers are handling and receiving messages.
// The partition may delay messages but must not fail any. As with TCP, lost data is retransmitted some time
// after the partition heals.
import { SimulatedSwarm } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NAMES = 12;
const CUTS = 4;
const [SHORTEST_MS, LONGEST_MS] = [1_000, 2_000];
const HANDLER_MS = 4_000;
const SEND_EVERY_MS = 50;
/** Generous, because several slow messages may queue up for one worker. */
const TIMEOUT_MS = 60_000;
/** TCP's initial retransmission timeout, which doubles with each attempt. */
const FIRST_RESEND_MS = 200;

/** Runs the scenario on three nodes, repeatedly partitioning one of them. */
export function shortCuts(seed: number): Promise<Outcome> {
  const swarm = new SimulatedSwarm({ seed, resendMs });
  const violations: string[] = [];
  return outcomeOf(swarm, { violations, run: () => run(swarm, violations) });
}

function resendMs(heldMs: number): number {
  let at = FIRST_RESEND_MS;
  for (let pauseMs = 2 * at; at < heldMs; pauseMs *= 2) at += pauseMs;
  return at - heldMs;
}

async function run(swarm: SimulatedSwarm, violations: string[]): Promise<void> {
  await swarm.form(3);
  const names = Array.from({ length: NAMES }, (_, index) => `name-${index}`);
  const [first] = swarm.nodes;
  await Promise.all(names.map((name) => swarm.settle(first!.kernel.register(name, 'Counter', {}, {}))));
  const anyOf = <T>(all: readonly T[]): T => all[Math.floor(swarm.random() * all.length)]!;
  const work: Array<Promise<unknown>> = [];
  const call = (pattern: string, data: unknown): void => {
    const [{ kernel, key }, name] = [anyOf(swarm.nodes), anyOf(names)];
    const answer = kernel.call(name, { pattern, data, timeoutMs: TIMEOUT_MS, chain: [] });
    const failed = (error: unknown): void =>
      void violations.push(
        `P7: ${pattern} of ${name} from ${key} failed after a short cut: ${String(error)}`,
      );
    work.push(answer.catch(failed));
  };
  for (let cut = 0; cut < CUTS; cut++) {
    for (let calls = 0; calls < 4; calls++) call('slow', HANDLER_MS * swarm.random());
    await swarm.advance(100);
    const away = anyOf(swarm.nodes);
    for (const { key } of swarm.nodes) if (key !== away.key) swarm.network.cut(key, away.key);
    const cutMs = SHORTEST_MS + swarm.random() * (LONGEST_MS - SHORTEST_MS);
    for (const until = swarm.now + cutMs; swarm.now < until; await swarm.advance(SEND_EVERY_MS))
      call('total', undefined);
    swarm.network.heal();
    await swarm.advance(6_000);
  }
  await swarm.settle(Promise.all(work), 2 * TIMEOUT_MS);
}
