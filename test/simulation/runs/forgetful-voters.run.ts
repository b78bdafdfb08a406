// Two of three nodes crash and restart with no memory, while the third is partitioned and still has its
// workers. The restart comes either immediately, while the third node's lease is still valid, or after the
// other two have taken over its workers (guarantee P2).
import type { FencedAnswer } from '../harness/fence-log.js';
import { isUp, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NODES = 3;
const QUORUM = 2;
const NAMES = Array.from({ length: 8 }, (_, index) => `once-${index}`);
/**
 * Warm-up time. A new process can't grant leases until all leases that its predecessor may have granted have
 * expired.
 */
const ESTABLISHED_MS = 4_000;
/**
 * Between 4 and 5.5 s into the partition, the two nodes have taken over, and the partitioned node is still
 * waiting for them.
 */
const TAKEN_OVER_MS = 4_000;
const PATIENT_MS = 1_500;
/** How long the scenario continues after the restart. */
const AFTERWARDS_MS = 9_000;
const LOAD_EVERY_MS = 8;
const REGISTER_EVERY_MS = 150;

export function forgetfulQuorum(seed: number): Promise<Outcome> {
  const swarm = new SimulatedSwarm({ seed, quorum: QUORUM });
  return outcomeOf(swarm, new ForgetfulQuorum(swarm));
}

class ForgetfulQuorum {
  readonly violations: string[] = [];
  private token = 0;
  private loading = true;

  constructor(private readonly swarm: SimulatedSwarm) {}

  async run(): Promise<void> {
    const { swarm } = this;
    await swarm.form(NODES);
    await swarm.advance(ESTABLISHED_MS);
    await this.register(swarm.nodes[0]!);
    this.load();
    await swarm.advance(500 + swarm.random() * 1_000);
    const { alive } = swarm;
    const alone = alive[Math.floor(swarm.random() * alive.length)]!;
    const others = alive.filter((node) => node !== alone);
    swarm.log(`cut off ${alone.key}`);
    for (const { key } of others) swarm.network.cut(key, alone.key);
    const isLate = swarm.random() < 0.5;
    if (isLate) await swarm.advance(TAKEN_OVER_MS + swarm.random() * PATIENT_MS);
    for (const node of others) swarm.crash(node);
    const back = others.map(({ key }) => swarm.boot(Number(key.slice(key.lastIndexOf(':') + 1))).node);
    if (isLate) swarm.network.heal();
    for (const until = swarm.now + AFTERWARDS_MS; swarm.now < until;) {
      for (const node of back) if (isUp(node.kernel)) void this.register(node);
      await swarm.advance(REGISTER_EVERY_MS);
    }
    this.loading = false;
    const lived = swarm.fences.records.filter(({ node, at }) => at > 0n && node !== alone.key).length;
    if (lived === 0) this.violations.push('nothing was done beside the node that is cut off');
    this.violations.push(...swarm.fences.violations());
  }

  /**
   * Registers all names. Only a node that has lost its memory would accept a name that is already registered.
   */
  private async register({ kernel, key }: SimulatedNode): Promise<void> {
    const { swarm } = this;
    const work = NAMES.map((name) =>
      kernel.register(name, 'Once', undefined, {}).then(
        () => swarm.log(`"${name}" was registered by ${key}`),
        (error: unknown) => swarm.log(`"${name}" could not be registered by ${key}: ${String(error)}`),
      ),
    );
    if (this.token === 0) await swarm.settle(Promise.all(work));
  }

  private load(): void {
    const { swarm } = this;
    if (!this.loading) return;
    swarm.scheduler.schedule(swarm.now + LOAD_EVERY_MS * (0.5 + swarm.random()), () => this.load());
    const node = swarm.alive[Math.floor(swarm.random() * swarm.alive.length)];
    const name = NAMES[Math.floor(swarm.random() * NAMES.length)]!;
    if (!node || !isUp(node.kernel)) return;
    const call = { pattern: 'add', data: `token ${++this.token}`, timeoutMs: undefined, chain: [] };
    node.kernel.call(name, call).then(
      (answer) => swarm.fences.accepted(name, answer as FencedAnswer, node.key),
      (error: unknown) => swarm.log(`${call.data} to ${name} from ${node.key}: ${String(error)}`),
    );
  }
}
