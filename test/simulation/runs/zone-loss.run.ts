// All nodes of one zone crash at once, and no worker may lose an acknowledged change (guarantee P9). The
// workers are idle while the cluster changes, so no later save can hide a replica that stayed in their zone.
import { RowStatus } from '../../../lib/kernel/registry/row.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { areStatesReplicated } from '../harness/state-histories.js';
import { outcomeOf, type Outcome } from './outcome.js';

const ZONES = ['a', 'b', 'c'] as const;
const NODES_PER_ZONE = 2;
const FIRST_PORT = 7000;
const NAMES = Array.from({ length: 120 }, (_, index) => `name-${index}`);
/** Time within which workers move to their owners, and replicas follow. */
const REBALANCED_WITHIN_MS = 2_000;
const WAIT_MS = 15_000;

/** Adds the payload to its total, and replies with the total. */
const TALLY = workerType('Tally', {
  fields: [{ key: 'total', name: 'total' }],
  isReplicated: true,
  create: () => ({ total: 0 }),
  handler: () => ({
    accepts: 'message',
    invoke: (worker, added) => ((worker as { total: number }).total += added as number),
  }),
});

/** The events that precede the loss of a zone. */
export const ZONE_PRELUDES = ['replies', 'secondZone', 'moves', 'failover'] as const;
export type ZonePrelude = (typeof ZONE_PRELUDES)[number];

/** Runs the scenario. If there are three zones, the seed determines which one is lost. */
export function zoneLoss(seed: number, prelude: ZonePrelude): Promise<Outcome> {
  const swarm = new SimulatedSwarm({
    seed,
    nodesAt: (port) => ({ zone: ZONES[Math.floor((port - FIRST_PORT) / NODES_PER_ZONE)] }),
    definitions: () => new Map([['Tally', TALLY]]),
  });
  return outcomeOf(swarm, new ZoneLoss(swarm, prelude, seed));
}

class ZoneLoss {
  readonly violations: string[] = [];

  constructor(
    private readonly swarm: SimulatedSwarm,
    private readonly prelude: ZonePrelude,
    private readonly seed: number,
  ) {}

  async run(): Promise<void> {
    const doomed = await this[this.prelude]();
    await this.lose(doomed);
    const totals = await this.addToAll(0);
    for (const [index, name] of NAMES.entries())
      if (totals[index] !== 1)
        this.violations.push(`P9: at the end "${name}" has restarted empty after the loss of a zone`);
  }

  /** Returns as soon as new workers have acknowledged their first change. */
  async replies(): Promise<SimulatedNode[]> {
    await this.start(ZONES.length * NODES_PER_ZONE);
    return this.nodesOfZone(this.seed);
  }

  /** Starts with one zone, which is lost after the first node of another zone has joined. */
  async secondZone(): Promise<SimulatedNode[]> {
    await this.start(NODES_PER_ZONE);
    await this.join();
    return this.nodesOfZone(0);
  }

  /** Adds nodes one at a time, which moves workers into their replicas' zones. */
  async moves(): Promise<SimulatedNode[]> {
    await this.start(NODES_PER_ZONE + 1);
    while (this.swarm.alive.length < ZONES.length * NODES_PER_ZONE) await this.join();
    return this.nodesOfZone(this.seed);
  }

  /** Loses another zone first, so that its workers fail over into their replicas' zones. */
  async failover(): Promise<SimulatedNode[]> {
    await this.lose(await this.replies());
    return this.nodesOfZone(this.seed + 1);
  }

  private async start(nodes: number): Promise<void> {
    const { swarm } = this;
    await swarm.form(nodes);
    const { kernel } = swarm.alive[0]!;
    await swarm.settle(Promise.all(NAMES.map((name) => kernel.register(name, 'Tally', undefined, {}))));
    await this.addToAll(1);
  }

  private async join(): Promise<void> {
    await this.swarm.settle(this.swarm.boot().started);
    await this.swarm.advance(REBALANCED_WITHIN_MS);
  }

  /** Returns the nodes of the zone at this position in `ZONES`, which wraps around. */
  private nodesOfZone(position: number): SimulatedNode[] {
    const first = (position % ZONES.length) * NODES_PER_ZONE;
    return this.swarm.nodes.slice(first, first + NODES_PER_ZONE);
  }

  /** Crashes nodes at once, and returns when every worker runs and is replicated again. */
  private async lose(nodes: readonly SimulatedNode[]): Promise<void> {
    const { swarm } = this;
    // With an even seed, the zone loses power, so its peers aren't told that the connections have closed.
    if (this.seed % 2 === 0)
      for (const node of nodes) for (const other of swarm.alive) swarm.network.cut(node.key, other.key);
    for (const node of nodes) swarm.crash(node, true);
    for (const end = swarm.now + WAIT_MS; !this.hasRecovered(); await swarm.advance(5))
      if (swarm.now >= end) throw new Error("the workers didn't recover from the loss of a zone");
  }

  private hasRecovered(): boolean {
    const { swarm } = this;
    const isAlone = swarm.alive.length === 1;
    return (
      (isAlone || areStatesReplicated(swarm)) &&
      NAMES.every((name) => swarm.ownRows(name).some(({ status }) => status === RowStatus.running))
    );
  }

  private addToAll(added: number): Promise<unknown[]> {
    const { kernel } = this.swarm.alive[0]!;
    const call = { pattern: 'add', data: added, timeoutMs: undefined, chain: [] };
    return this.swarm.settle(Promise.all(NAMES.map((name) => kernel.call(name, call))));
  }
}
