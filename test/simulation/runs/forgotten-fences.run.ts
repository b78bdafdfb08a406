// Two nodes have fenced a third. One of the two restarts and links to the fenced node before it links to the
// other. It has forgotten which nodes it fenced and which leases it granted (guarantee P2).
import type { KernelOptions } from '../../../lib/kernel/assembly/kernel-options.js';
import type { FencedAnswer } from '../harness/fence-log.js';
import { isUp, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NAMES = Array.from({ length: 40 }, (_, index) => `once-${index}`);
const LOAD_EVERY_MS = 7;
/** Longer than it takes to fence a node, so that the fenced node's lease is still valid at the restart. */
const LONG_LEASE_MS = 10_000;
/** Time that the other nodes need to fence a partitioned node. */
const FENCED_MS = 5_000;
/** Time after the restart until all old leases have expired and every eligible node has a new lease. */
const SETTLED_MS = 8_000;

/**
 * Runs the variant in which the fenced node still has a lease, which must expire before its workers fail
 * over.
 */
export function forgottenFence(seed: number): Promise<Outcome> {
  const history = new ForgottenFence(seed, { leaseMs: LONG_LEASE_MS });
  return outcomeOf(history.swarm, { violations: history.violations, run: () => history.keepAlive() });
}

/**
 * Runs the variant in which the fenced node's lease has expired. It gets a new lease before it meets the node
 * that remembers fencing it.
 */
export function forgottenTakeover(seed: number): Promise<Outcome> {
  const history = new ForgottenFence(seed, {});
  return outcomeOf(history.swarm, { violations: history.violations, run: () => history.meetAgain() });
}

class ForgottenFence {
  readonly swarm: SimulatedSwarm;
  readonly violations: string[] = [];
  private token = 0;

  constructor(seed: number, kernel: Partial<KernelOptions>) {
    this.swarm = new SimulatedSwarm({ seed, quorum: 2, kernel });
  }

  async keepAlive(): Promise<void> {
    const { swarm } = this;
    const [a, b, c] = await this.startUnderLoad();
    for (const { key } of [a, b]) swarm.network.cut(key, c.key);
    // Wait until both nodes have fenced the third, but before its lease has expired.
    await swarm.advance(LONG_LEASE_MS - 2_500);
    const [missing] = a.kernel.inspect().missing;
    if (missing?.fencedBy.length !== 2) this.violations.push('it was not fenced');
    swarm.network.cut(a.key, b.key);
    swarm.network.healBetween(b.key, c.key);
    this.restart(b);
    await swarm.advance(2 * LONG_LEASE_MS);
    this.violations.push(...swarm.fences.violations());
  }

  async meetAgain(): Promise<void> {
    const { swarm, violations } = this;
    const [a, b, c] = await this.startUnderLoad();
    const { incarnation } = c.kernel.self;
    for (const { key } of [a, b]) swarm.network.cut(key, c.key);
    await swarm.advance(FENCED_MS);
    swarm.network.cut(a.key, b.key);
    swarm.network.healBetween(b.key, c.key);
    const again = this.restart(b);
    await swarm.advance(SETTLED_MS);
    if (c.kernel.self.incarnation === incarnation) violations.push('it goes on as who was fenced');
    if (!hasLease(c)) violations.push('P8: it has no lease, although one acknowledges it');
    swarm.network.healBetween(a.key, again.key);
    await swarm.advance(SETTLED_MS);
    if (!hasLease(a)) violations.push('P8: who remembers has no lease, although one acknowledges it');
    swarm.network.heal();
    await swarm.advance(SETTLED_MS);
    violations.push(...swarm.fences.violations());
  }

  /** Starts three established nodes and puts their workers under constant load. */
  private async startUnderLoad(): Promise<[SimulatedNode, SimulatedNode, SimulatedNode]> {
    const { swarm } = this;
    await swarm.form(3);
    await swarm.advance(LONG_LEASE_MS + 1_000);
    const [a, b, c] = swarm.nodes;
    const { kernel } = a!;
    await swarm.settle(Promise.all(NAMES.map((name) => kernel.register(name, 'Once', undefined, {}))));
    this.load();
    await swarm.advance(1_000);
    return [a!, b!, c!];
  }

  /** Crashes a node and starts a new process with the same ID. */
  private restart(node: SimulatedNode): SimulatedNode {
    this.swarm.crash(node);
    return this.swarm.boot(Number(node.key.slice(node.key.lastIndexOf(':') + 1))).node;
  }

  private load(): void {
    const { swarm } = this;
    swarm.scheduler.schedule(swarm.now + LOAD_EVERY_MS, () => this.load());
    for (const { kernel, key } of swarm.awake) {
      if (!isUp(kernel)) continue;
      const name = NAMES[this.token % NAMES.length]!;
      const call = { pattern: 'add', data: `token ${++this.token}`, timeoutMs: 1_000, chain: [] };
      kernel.call(name, call).then(
        (answer) => swarm.fences.accepted(name, answer as FencedAnswer, key),
        (error: unknown) => swarm.log(`${call.data} to ${name} from ${key}: ${String(error)}`),
      );
    }
  }
}

function hasLease({ kernel }: SimulatedNode): boolean {
  return kernel.inspect().leases.some(({ leftMs }) => leftMs > 0);
}
