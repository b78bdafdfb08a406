// A cluster of quorum workers without a store, and the oracle for their state (guarantee P9). Each worker
// keeps a ledger of the calls that it has handled, and replies with the whole ledger.
import { SwarmError } from '../../../lib/common/errors/index.js';
import { staticQuorumRing } from '../../../lib/kernel/distribution/index.js';
import { RowStatus } from '../../../lib/kernel/registry/row.js';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { advanceUntil, haveRecovered } from './recovery.js';
import { SimulatedSwarm, type SimulatedNode, type SimulationOptions } from './simulated-swarm.js';

export const LEDGER: Partial<WorkerDefinition> = {
  fields: [{ key: 'entries', name: 'entries' }],
  create: () => ({ entries: [] }),
  handler: () => ({
    accepts: 'message',
    invoke(worker, entry) {
      const { entries } = worker as { entries: unknown[] };
      if (entry !== null) entries.push(entry);
      return [...entries];
    },
  }),
};

export interface LedgerOptions extends Omit<SimulationOptions, 'definitions' | 'quorum'> {
  readonly size: number;
  readonly names?: number;
  /** Replaces the ledger's fields and handlers. */
  readonly worker?: Partial<WorkerDefinition>;
}

export class QuorumLedgers {
  readonly swarm: SimulatedSwarm;
  readonly names: readonly string[];
  readonly violations: string[] = [];
  /** The names for which `state-lost` was emitted, once per event. */
  readonly reportedLost: string[] = [];
  /** False if the failures exceed what P9 covers. A loss is then allowed, but must be reported. */
  isCovered = true;
  /** The entries that callers have seen, each with the number of `state-lost` events before its call. */
  private readonly seen = new Map<string, Map<number, number>>();
  private lastEntry = 0;
  private isolated: SimulatedNode[] = [];
  private readonly seats: number;

  constructor({ size, names = 12, worker = LEDGER, ...options }: LedgerOptions) {
    const type = workerType('Ledger', {
      ...worker,
      isReplicated: true,
      strategy: staticQuorumRing({ size }),
    });
    this.swarm = new SimulatedSwarm({ ...options, definitions: () => new Map([['Ledger', type]]) });
    // A quorum of 1 behaves like `ring()`, which has no seats.
    this.seats = size === 1 ? Infinity : 2 * size - 1;
    this.names = Array.from({ length: names }, (_, index) => `name-${index}`);
    for (const name of this.names) this.seen.set(name, new Map());
  }

  /** Starts the nodes, registers the workers, and gives each of them a replicated entry. */
  async form(nodes: number): Promise<void> {
    const { swarm, names } = this;
    await swarm.form(nodes);
    for (const node of swarm.nodes) this.watch(node);
    await swarm.advance(4_000);
    const { kernel } = swarm.nodes[0]!;
    await swarm.settle(Promise.all(names.map((name) => kernel.register(name, 'Ledger', undefined, {}))));
    await this.writeAll();
    await this.restored();
  }

  /** Starts a node, under the ID of `former` if that's given, and resolves once the node is up. */
  async boot(former?: SimulatedNode): Promise<SimulatedNode> {
    const { node, started } = this.swarm.boot(former && Number(former.key.split(':')[1]));
    this.watch(node);
    for (const { key } of this.isolated) this.swarm.network.cut(key, node.key);
    await this.swarm.settle(started);
    return node;
  }

  /** Partitions these nodes from all others, including those that start later. */
  isolate(...nodes: readonly SimulatedNode[]): void {
    const { swarm } = this;
    this.isolated.push(...nodes);
    swarm.log(`isolate ${nodes.map(({ key }) => key).join(', ')}`);
    for (const node of nodes)
      for (const other of swarm.nodes)
        if (!nodes.some(({ key }) => key === other.key)) swarm.network.cut(node.key, other.key);
  }

  heal(): void {
    this.swarm.log('heal');
    this.isolated = [];
    this.swarm.network.heal();
  }

  /** Returns the node that runs a worker, followed by its replica nodes, and then the other nodes. */
  nodesOf(name: string): SimulatedNode[] {
    const { swarm } = this;
    const host = swarm.alive.find(({ key }) => key === swarm.ownRows(name)[0]?.node)!;
    const listed = swarm.visibleRow(host, name)!.replicaNodes;
    return [
      ...new Set([
        host,
        ...swarm.alive.filter(({ kernel }) => listed.includes(kernel.self.id)),
        ...swarm.alive,
      ]),
    ];
  }

  /** Adds an entry to each ledger, and resolves to the ledgers. Rejects if a call fails. */
  writeAll(caller = this.swarm.alive[0]!): Promise<number[][]> {
    return this.swarm.settle(Promise.all(this.names.map((name) => this.call(caller, name))));
  }

  /** Calls a worker, and checks that the reply has every entry that any caller had seen before the call. */
  async call(
    { kernel }: SimulatedNode,
    name: string,
    entry: number | null = ++this.lastEntry,
  ): Promise<number[]> {
    const seen = this.seen.get(name)!;
    const expected = [...seen];
    const lossesBefore = this.lossesOf(name);
    const call = { pattern: 'write', data: entry, timeoutMs: undefined, chain: [] };
    const entries = (await kernel.call(name, call)) as number[];
    const losses = this.lossesOf(name);
    const missing = expected.filter(([one, since]) => since === losses && !entries.includes(one));
    if (missing.length > 0)
      this.violate(`"${name}" lacks ${missing.length} acknowledged changes, and no state-lost event said so`);
    for (const [one] of missing) seen.delete(one);
    for (const one of entries) seen.set(one, Math.max(seen.get(one) ?? 0, lossesBefore));
    return entries;
  }

  /** Like `call`, but for a cluster that is disrupted, where calls may fail. */
  async tryToCall(caller: SimulatedNode, name: string, entry?: null): Promise<void> {
    try {
      await this.call(caller, name, entry);
    } catch (error) {
      if (!(error instanceof SwarmError)) this.violations.push(`a call has failed: ${String(error)}`);
    }
  }

  /** Stops expecting the entries that callers have seen so far, because their loss is legitimate. */
  forgetEntries(): void {
    for (const seen of this.seen.values()) seen.clear();
  }

  /** Waits until these nodes see only each other, have their seats, and run every worker with all of its replicas. */
  restored(nodes: readonly SimulatedNode[] = this.swarm.alive, names = this.names): Promise<void> {
    const { swarm } = this;
    const runsOnce = (name: string): boolean => {
      const rows = swarm.ownRows(name).filter(({ node }) => nodes.some(({ key }) => key === node));
      return rows.length === 1 && rows[0]!.status === RowStatus.running;
    };
    return this.until(
      'each worker runs once and has its replicas',
      () => names.every(runsOnce) && haveRecovered(nodes, this.seats),
    );
  }

  until(what: string, condition: () => boolean): Promise<void> {
    return advanceUntil(this.swarm, what, condition);
  }

  private watch({ kernel }: SimulatedNode): void {
    kernel.onEvent((event) => {
      if (event.type !== 'state-lost') return;
      this.reportedLost.push(event.name);
      if (this.isCovered) this.violate(`"${event.name}" was reported as lost after a minority had failed`);
    });
  }

  private lossesOf(name: string): number {
    return this.reportedLost.filter((lost) => lost === name).length;
  }

  private violate(what: string): void {
    this.violations.push(`P9: at ${this.swarm.now.toFixed(0)} ${what}`);
  }
}
