// A name with a quorum is unregistered while its host, along with all non-voters, is partitioned from the
// other voters. The non-voters' acknowledgments must not count, because the other voters will restart the
// worker (guarantees P2 and P4).
import { SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NODES = 5;
const QUORUM = 2;
/** The number of voters. Any two sets of `QUORUM` voters overlap. */
const COUNTING = 2 * QUORUM - 1;
const NAMES = Array.from({ length: 8 }, (_, index) => `once-${index}`);
/**
 * Warm-up time. A new process can't grant leases until all leases that its predecessor may have granted have
 * expired.
 */
const ESTABLISHED_MS = 4_000;
/** Long enough to suspect a node, fence it, and wait for its lease to expire. */
const TAKEN_OVER_MS = 12_000;
const CALL_MS = 1_000;

/** Runs the scenario on five nodes, three of which are voters. */
export function endsOfFew(seed: number): Promise<Outcome> {
  const swarm = new SimulatedSwarm({ seed, quorum: QUORUM });
  return outcomeOf(swarm, new EndsOfFew(swarm, seed % COUNTING));
}

class EndsOfFew {
  readonly violations: string[] = [];

  constructor(
    private readonly swarm: SimulatedSwarm,
    private readonly hostIndex: number,
  ) {}

  async run(): Promise<void> {
    const { swarm, violations } = this;
    await swarm.form(NODES);
    await swarm.advance(ESTABLISHED_MS);
    const oldest = [...swarm.nodes].sort(byAge);
    const host = oldest[this.hostIndex]!;
    const { kernel } = host;
    await swarm.settle(Promise.all(NAMES.map((name) => kernel.register(name, 'Once', undefined, {}))));
    const here = NAMES.filter((name) => kernel.lookup(name)?.node === kernel.self.id);
    const others = oldest.slice(0, COUNTING).filter((node) => node !== host);
    const minority = [host, ...oldest.slice(COUNTING)];
    swarm.log(`cut off ${minority.map(({ key }) => key).join(', ')}; ${host.key} has ${here.join(', ')}`);
    for (const { key } of minority) for (const other of others) swarm.network.cut(key, other.key);
    const ended = new Set<string>();
    for (const name of here)
      kernel.unregister(name).then(
        () => ended.add(name),
        (error: unknown) => swarm.log(`unregister ${name} from ${host.key}: ${String(error)}`),
      );
    await swarm.advance(TAKEN_OVER_MS);
    const { kernel: asked } = others[0]!;
    const call = { pattern: 'total', data: undefined, timeoutMs: CALL_MS, chain: [] };
    const calls = await swarm.settle(Promise.allSettled(here.map((name) => asked.call(name, call))));
    calls.forEach(({ status }, index) => {
      const name = here[index]!;
      if (status === 'fulfilled' && ended.has(name))
        violations.push(`P2, P4: "${name}" was unregistered, and answers`);
      if (status === 'rejected' && !ended.has(name))
        violations.push(`P4: "${name}" of ${host.key}, which is cut off, runs nowhere else`);
    });
    violations.push(...swarm.fences.violations());
  }
}

/** Sorts nodes oldest first, the order in which they get quorum seats. */
function byAge({ kernel: { self: a } }: SimulatedNode, { kernel: { self: b } }: SimulatedNode): number {
  return a.incarnation - b.incarnation || (a.id < b.id ? -1 : 1);
}
