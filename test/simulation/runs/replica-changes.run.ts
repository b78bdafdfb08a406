// Many workers get new replica nodes, and then a node crashes (guarantees P9 and P10). Most of the workers
// are idle, so no later save can hide a missing replica, and there are more of them than fit in one
// `ReplicaWindow`.
import { SwarmError } from '../../../lib/common/errors/index.js';
import { RowStatus } from '../../../lib/kernel/registry/row.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { isUp, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { areStatesReplicated } from '../harness/state-histories.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NODES = 3;
const NAMES = 300;
const NAMES_PER_BUSY_ONE = 25;
const SHORTEST_LATENCY_MS = 2;
/** Shorter than any round trip, so that a replica node never has a busy worker's latest revision. */
const CHANGE_EVERY_MS = 2;
const LEAVES_WITHIN_MS = 3_000;
/** Time within which a new node receives its replicas and its first workers. */
const COPIED_WITHIN_MS = 150;
/** A silent node is declared down after 3.5 s, so an outage can end before, during, or after the failover. */
const OUTAGE_MS = { least: 2_500, most: 6_000 };
const WAIT_MS = 15_000;

/** The highest number that a worker has received for each key. */
type Marks = Record<string, number>;

function mark(worker: object, added: Marks): Marks {
  const { marks } = worker as { marks: Marks };
  for (const [key, value] of Object.entries(added)) marks[key] = Math.max(marks[key] ?? 0, value);
  return marks;
}

const MARKER = workerType('Marker', {
  fields: [{ key: 'marks', name: 'marks' }],
  isReplicated: true,
  create: () => ({ marks: {} }),
  handler: () => ({ accepts: 'message', invoke: (worker, added) => ({ ...mark(worker, added as Marks) }) }),
  conflict: (worker, other) => void mark(worker, (other as { marks: Marks }).marks),
});

/** The events that give workers new replica nodes. */
export const REPLICA_CHANGES = [
  'join',
  'die',
  'restart',
  'leave',
  'leaveUnderLoad',
  'heal',
  'cut',
  'pause',
] as const;
export type ReplicaChange = (typeof REPLICA_CHANGES)[number] | 'healAndAddZone';

export function replicaNodeChange(seed: number, change: ReplicaChange, names = NAMES): Promise<Outcome> {
  const swarm = new SimulatedSwarm({
    seed,
    // A third of the runs have slow links, and half have skewed clocks.
    latencyMs: (random) => SHORTEST_LATENCY_MS * (1 + random() ** 3 * (seed % 3 === 0 ? 20 : 1)),
    clocks: (port) => ({ wallAheadMs: (seed % 2) * ((port + seed) % 3) * 2_000 }),
    ...(change === 'healAndAddZone' && { nodesAt: () => ({ zone: 'first' }) }),
    definitions: () => new Map([['Marker', MARKER]]),
  });
  return outcomeOf(swarm, new ReplicaNodeChange(swarm, change, names));
}

class ReplicaNodeChange {
  readonly violations: string[] = [];
  /** The acknowledged changes, by worker name. */
  private readonly answered: Map<string, { marks: Marks }>;
  private readonly names: readonly string[];
  private readonly busyNames: readonly string[];
  private calls = 0;

  constructor(
    private readonly swarm: SimulatedSwarm,
    private readonly change: ReplicaChange,
    names: number,
  ) {
    this.names = Array.from({ length: names }, (_, index) => `name-${index}`);
    this.busyNames = this.names.slice(0, Math.ceil(names / NAMES_PER_BUSY_ONE));
    this.answered = new Map(this.names.map((name) => [name, { marks: {} }]));
  }

  async run(): Promise<void> {
    const { swarm } = this;
    await swarm.form(NODES);
    const first = this.anyNode();
    await swarm.settle(
      Promise.all(this.names.map((name) => first.kernel.register(name, 'Marker', undefined, {}))),
    );
    await swarm.settle(this.markAll(first, this.names, 'first'));
    await this[this.change]();
    swarm.crash(this.anyNode(), true);
    await this.recovered();
    await swarm.settle(swarm.boot().started);
    await this.recovered();
    await this.check();
  }

  /** Adds a node, and returns while it's receiving its replicas. */
  async join(): Promise<void> {
    const { swarm } = this;
    await swarm.settle(swarm.boot().started);
    await swarm.advance(COPIED_WITHIN_MS * swarm.random() ** 2);
  }

  /** Crashes a node, and returns as soon as `inspect()` reports that no worker lacks a replica. */
  async die(): Promise<void> {
    this.swarm.crash(this.anyNode());
    await this.recovered();
  }

  /** Restarts a node under the same ID before its peers notice that it's gone. */
  async restart(): Promise<void> {
    const { swarm } = this;
    const node = this.anyNode();
    swarm.crash(node);
    await swarm.settle(swarm.boot(Number(node.key.split(':')[1])).started);
    await this.recovered();
  }

  /**
   * Shuts a node down, and returns as soon as it has left. Its workers are unregistered first, so it waits
   * only for its replicas to be replaced.
   */
  async leave(): Promise<void> {
    const { swarm } = this;
    const node = this.anyNode();
    const own = this.names.filter((name) => swarm.ownRows(name)[0]?.node === node.key);
    for (const name of own) this.answered.delete(name);
    await swarm.settle(Promise.all(own.map((name) => node.kernel.unregister(name))));
    const [one, other] = swarm.alive.filter((stays) => stays !== node);
    // Delay the new replicas.
    swarm.network.cut(one!.key, other!.key);
    swarm.scheduler.schedule(swarm.now + LEAVES_WITHIN_MS, () => swarm.network.heal());
    await swarm.settle(swarm.stop(node));
  }

  async leaveUnderLoad(): Promise<void> {
    const { swarm } = this;
    const node = this.anyNode();
    const caller = swarm.alive.find((other) => other !== node)!;
    const calls = this.keepMarking(caller, 'busy', CHANGE_EVERY_MS, LEAVES_WITHIN_MS, () => node.alive);
    const began = swarm.now;
    await swarm.settle(swarm.stop(node));
    if (swarm.now - began >= LEAVES_WITHIN_MS)
      this.violations.push(`P9: ${node.key} had to hold copies for as long as their states changed`);
    await swarm.settle(calls);
  }

  /** Changes all workers on both sides of a partition. The busy workers keep changing while it heals. */
  async heal(): Promise<void> {
    const { swarm } = this;
    await swarm.settle(swarm.boot().started);
    await this.recovered();
    const left = swarm.alive.slice(0, 1 + Math.floor(swarm.random() * NODES));
    const right = swarm.alive.slice(left.length);
    for (const one of left) for (const other of right) swarm.network.cut(one.key, other.key);
    await this.until('both sides run all workers', () => this.isEachRunning(2));
    const callers = [left[0]!, right[0]!];
    for (const caller of callers) await swarm.settle(this.markAll(caller, this.names, `cut ${caller.key}`));
    swarm.network.heal();
    const isSplit = (): boolean => this.busyNames.some((name) => swarm.ownRows(name).length > 1);
    await swarm.settle(
      Promise.all(callers.map((node) => this.keepMarking(node, `heal ${node.key}`, 10, WAIT_MS, isSplit))),
    );
    await this.recovered();
  }

  /** After a conflict, moves the replicas of workers that stay where they are, which takes a safer zone. */
  async healAndAddZone(): Promise<void> {
    await this.heal();
    await this.swarm.settle(this.swarm.boot(undefined, { zone: 'second' }).started);
    await this.recovered();
  }

  /** Cuts random links, which leaves the cluster in one to four parts. */
  async cut(): Promise<void> {
    const { swarm } = this;
    await swarm.settle(swarm.boot().started);
    await swarm.advance(1_000 * swarm.random());
    for (const [index, one] of swarm.alive.entries())
      for (const other of swarm.alive.slice(0, index))
        if (swarm.random() < 0.7) swarm.network.cut(one.key, other.key);
    await this.markThroughOutage(() => swarm.network.heal());
  }

  async pause(): Promise<void> {
    const node = this.anyNode();
    this.swarm.pause(node);
    await this.markThroughOutage(() => this.swarm.resume(node));
  }

  /**
   * Changes workers from all nodes until a second after the outage. Each change uses its own key, so that a
   * later change can't hide its loss.
   */
  private async markThroughOutage(end: () => void): Promise<void> {
    const { swarm } = this;
    const endsAt = swarm.now + OUTAGE_MS.least + (OUTAGE_MS.most - OUTAGE_MS.least) * swarm.random();
    swarm.scheduler.schedule(endsAt, end);
    const calls: Array<Promise<unknown>> = [];
    for (; swarm.now < endsAt + 1_000; await swarm.advance(5)) {
      const caller = this.anyOf(swarm.awake);
      calls.push(this.tryToMark(caller, this.anyOf(this.names), `${caller.key} at ${swarm.now.toFixed(0)}`));
    }
    await swarm.settle(Promise.all(calls));
    await this.until('the nodes are one swarm', () => swarm.isFormed);
    await this.recovered();
  }

  private async keepMarking(
    caller: SimulatedNode,
    key: string,
    everyMs: number,
    forMs: number,
    goesOn: () => boolean,
  ): Promise<void> {
    const { swarm } = this;
    const calls: Array<Promise<unknown>> = [];
    for (const end = swarm.now + forMs; swarm.now < end && goesOn();) {
      calls.push(...this.busyNames.map((name) => this.tryToMark(caller, name, key)));
      await new Promise<void>((resolve) => swarm.scheduler.schedule(swarm.now + everyMs, resolve));
    }
    await Promise.all(calls);
  }

  /** Changes a worker. The call may fail only in scenarios with a network or process failure. */
  private tryToMark(caller: SimulatedNode, name: string, key: string): Promise<unknown> {
    return this.markAll(caller, [name], key).catch((error: unknown) => {
      if (this.change === 'leaveUnderLoad' || !(error instanceof SwarmError))
        this.violations.push(`a call has failed: ${String(error)}`);
    });
  }

  private markAll(caller: SimulatedNode, names: readonly string[], key: string): Promise<unknown> {
    const added = { [key]: ++this.calls };
    return Promise.all(
      names.map((name) => this.call(caller, name, added).then(() => mark(this.answered.get(name)!, added))),
    );
  }

  private call({ kernel }: SimulatedNode, name: string, data: Marks): Promise<Marks> {
    return kernel.call(name, { pattern: 'mark', data, timeoutMs: undefined, chain: [] }) as Promise<Marks>;
  }

  private anyNode(): SimulatedNode {
    return this.anyOf(this.swarm.alive.filter(({ kernel }) => isUp(kernel)));
  }

  private anyOf<T>(items: readonly T[]): T {
    return items[Math.floor(this.swarm.random() * items.length)]!;
  }

  private isEachRunning(times: number): boolean {
    return [...this.answered.keys()].every((name) => {
      const rows = this.swarm.ownRows(name);
      return rows.length === times && rows.every(({ status }) => status === RowStatus.running);
    });
  }

  /** Waits until every worker runs once and is replicated. A lone node doesn't need replicas. */
  private recovered(): Promise<void> {
    const { swarm } = this;
    return this.until(
      'each worker runs once and has a copy',
      () => (swarm.alive.length === 1 || areStatesReplicated(swarm)) && this.isEachRunning(1),
    );
  }

  private async until(what: string, condition: () => boolean): Promise<void> {
    const { swarm } = this;
    for (const end = swarm.now + WAIT_MS; !condition(); await swarm.advance(1))
      if (swarm.now >= end) throw new Error(`it never became true that ${what}`);
  }

  private async check(): Promise<void> {
    const { swarm, answered } = this;
    const caller = this.anyNode();
    const checks = Array.from(answered, async ([name, { marks }]) => {
      const found = await this.call(caller, name, {});
      for (const [key, value] of Object.entries(marks))
        if ((found[key] ?? 0) < value)
          this.violations.push(`P9: at the end "${name}" lacks the change "${key}"`);
    });
    await swarm.settle(Promise.all(checks));
    const held = (): number => swarm.alive.reduce((sum, { kernel }) => sum + kernel.inspect().copies.held, 0);
    await this.until('each worker has one copy', () => held() === answered.size);
  }
}
