// One node loses its database or has a wrong clock, or all nodes do. A node with a fault of its own steps aside, and no
// retried call fails. A shared fault moves no worker, and one that comes and goes moves them only once (guarantee P16).
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { ListCalls } from '../harness/list-calls.js';
import type { SimulatedRelease } from '../harness/builds.js';
import {
  namesWhere,
  type SimulatedNode,
  SimulatedSwarm,
  type SimulationOptions,
} from '../harness/simulated-swarm.js';
import { storedLists } from '../harness/stored-lists.js';
import { outcomeOf, type Outcome } from './outcome.js';

export const NAMES = Array.from({ length: 18 }, (_, index) => `List-${index}`);
export const HOUR_MS = 3_600_000;
/** The time within which an unfit node's workers must reply from other nodes. */
export const STEP_ASIDE_MS = 10_000;
/** The part of that time that is left for the work of real processes, which takes no virtual time. */
const MARGIN_MS = 2_000;
/** Longer than the first probation. */
export const RETURN_MS = 25_000;
const CALL_TIMEOUT_MS = 30_000;
const CALL_EVERY_MS = 200;

/** Injects a fault into a node, and returns its repair. */
type NodeFault = (swarm: SimulatedSwarm, node: SimulatedNode) => () => void;

function jump(aheadMs: number): NodeFault {
  return (_, { clocks }) => {
    clocks.wallAheadMs = aheadMs;
    return () => void (clocks.wallAheadMs = 0);
  };
}

export const NODE_FAULTS = {
  refusedStatements({ database }, { key }) {
    database.unreachable.add(key);
    return () => void database.unreachable.delete(key);
  },
  hangingStatements: ({ database }, { key }) => database.stall(key),
  lostResults: ({ database }, { key }) => database.holdResults(key),
  clockAhead: jump(HOUR_MS),
  clockBehind: jump(-HOUR_MS),
} satisfies Record<string, NodeFault>;
export type NodeFaultName = keyof typeof NODE_FAULTS;

/** A cluster of stored lists whose first node is the oldest. */
export class UnfitCluster {
  readonly swarm: SimulatedSwarm;
  readonly calls: ListCalls;
  private readonly found: string[] = [];
  private readonly pending = new Set<Promise<unknown>>();
  private load: (() => void) | undefined;
  /** The number of activations that have started, which grows with every move. */
  starts = 0;

  constructor(seed: number, options: Partial<SimulationOptions> = {}) {
    this.swarm = new SimulatedSwarm({
      seed,
      hasDatabase: true,
      definitions: (app) => storedLists(app, { retryCalls: true }),
      ...options,
    });
    this.calls = new ListCalls(this.swarm);
  }

  get violations(): string[] {
    return [...this.found, ...this.calls.violations];
  }

  async boot(aheadMs = 0): Promise<SimulatedNode> {
    const { node, started } = this.swarm.boot(undefined, undefined, aheadMs);
    node.kernel.onEvent(({ type }) => void (this.starts += Number(type === 'worker-started')));
    await this.swarm.settle(started);
    return node;
  }

  async form(size: number): Promise<void> {
    while (this.swarm.nodes.length < size) await this.boot().then(() => this.swarm.advance(500));
    await this.swarm.settle(Promise.all(NAMES.map((name) => this.append(name))));
    await this.swarm.advance(2_000);
  }

  /** Returns the lists that run on a node. */
  hostedBy({ kernel }: SimulatedNode): string[] {
    return NAMES.filter((name) => kernel.lookup(name)?.node === kernel.self.id);
  }

  /** Keeps writing to the lists through all nodes, and to new names, until `stopLoad`. */
  startLoad(): void {
    const { swarm } = this;
    let count = 0;
    const next = (): void => {
      if (this.load !== next) return;
      void this.append(++count % 10 === 0 ? `Sleepy-${count % 70}` : this.anyOf(NAMES));
      swarm.scheduler.schedule(swarm.now + CALL_EVERY_MS, next);
    };
    this.load = next;
    next();
  }

  async stopLoad(): Promise<void> {
    this.load = undefined;
    await this.swarm.settle(Promise.all(this.pending));
  }

  /** Writes to a list through any node. A failure is a violation. */
  async append(name: string): Promise<void> {
    const reply = this.calls.send(this.anyOf(this.swarm.alive), name, 'append', CALL_TIMEOUT_MS);
    this.pending.add(reply);
    const outcome = await reply;
    this.pending.delete(reply);
    this.check(!(outcome instanceof Error), `a retried call to "${name}" failed: ${String(outcome)}`);
  }

  check(isOk: boolean, violation: string): void {
    if (!isOk) this.found.push(`P16: ${violation}`);
  }

  anyOf<const T>(items: readonly T[]): T {
    return items[Math.floor(this.swarm.random() * items.length)]!;
  }
}

function runOf(cluster: UnfitCluster, run: () => Promise<void>): Promise<Outcome> {
  return outcomeOf(cluster.swarm, {
    run,
    get violations() {
      return cluster.violations;
    },
  });
}

/** One node has a fault for a while. With `release`, one of its peers runs that. */
export function ownFault(seed: number, fault: NodeFaultName, release?: SimulatedRelease): Promise<Outcome> {
  const isMixed = release !== undefined;
  const size = isMixed ? 4 : 3;
  const index = seed % size;
  const cluster = new UnfitCluster(seed, {
    release,
    isReleased: (one) => isMixed && one === (index + 1 + (seed % 3)) % size,
  });
  const { swarm } = cluster;
  return runOf(cluster, async () => {
    await cluster.form(size);
    const node = swarm.nodes[index]!;
    const own = cluster.hostedBy(node);
    cluster.startLoad();
    await swarm.advance(1_000 * swarm.random());
    const repair = NODE_FAULTS[fault](swarm, node);
    const until = swarm.now + STEP_ASIDE_MS;
    const replies = own.map((name) => cluster.append(name));
    // The statements for the last new names begin just before the node steps aside.
    for (let count = 0; count < 24; count++) {
      replies.push(cluster.append(`List-new-${count}`));
      await swarm.advance(250);
    }
    await swarm.settle(Promise.all(replies));
    const lateMs = swarm.now + MARGIN_MS - until;
    cluster.check(lateMs <= 0, `replies were ${lateMs.toFixed(0)} ms late`);
    await swarm.advance(Math.max(until - swarm.now, 0));
    cluster.check(
      cluster.hostedBy(node).length === 0,
      `the unfit node kept ${cluster.hostedBy(node).join()}`,
    );
    await cluster.stopLoad();
    repair();
    cluster.startLoad();
    await swarm.advance(RETURN_MS);
    await cluster.stopLoad();
    cluster.check(cluster.hostedBy(node).join() === own.join(), "the node didn't get its workers back");
  });
}

/** A worker's host has a fault while casts arrive whose handler waits for its save. Each must count, in order. */
export function unsavedCasts(seed: number, fault: NodeFaultName): Promise<Outcome> {
  const log = workerType('List', {
    ...{ isStored: true, fields: [{ key: 'items', name: 'items' }], create: () => ({ items: [] }) },
    handler: (pattern) => ({
      accepts: 'message',
      async invoke(instance, item, { worker }) {
        const { items } = instance as { items: unknown[] };
        if (pattern !== 'push') return items;
        items.push(item);
        return worker.save();
      },
    }),
  });
  const cluster = new UnfitCluster(seed, { definitions: () => new Map([['List', log]]) });
  const { swarm } = cluster;
  return runOf(cluster, async () => {
    await swarm.form(3);
    const [host, { kernel }] = swarm.nodes as [SimulatedNode, SimulatedNode];
    const [name] = namesWhere(1, (home) => home(7000, 7001, 7002) === 7000) as [string];
    await swarm.settle(kernel.register(name, 'List', undefined, {}));
    const sent = Array.from({ length: 100 }, (_, index) => index);
    for (const data of sent) {
      if (data === 10) NODE_FAULTS[fault](swarm, host);
      kernel.cast(name, { pattern: 'push', data });
      await swarm.advance(200);
    }
    cluster.check(kernel.lookup(name)?.node !== host.kernel.self.id, `the unfit node kept ${name}`);
    const read = { pattern: 'read', data: undefined, timeoutMs: 5_000, chain: [] };
    const items = String(await swarm.settle(kernel.call(name, read)));
    cluster.check(items === sent.join(), `casts were lost or reordered: ${items}`);
  });
}

/** All nodes have a fault. It starts and ends at a different moment on each of them. */
export function sharedFault(seed: number, fault: NodeFaultName): Promise<Outcome> {
  const cluster = new UnfitCluster(seed);
  const { swarm } = cluster;
  const isClock = fault.startsWith('clock');
  return runOf(cluster, async () => {
    await cluster.form(3);
    const { starts } = cluster;
    const repairs: Array<() => void> = [];
    // The nodes without messages notice the fault last, or never.
    for (const node of swarm.nodes) {
      repairs.push(NODE_FAULTS[fault](swarm, node));
      if (node.index <= seed % 3) for (const name of cluster.hostedBy(node)) void cluster.append(name);
      await swarm.advance(1_500 * swarm.random());
    }
    await swarm.advance(cluster.anyOf([6_000, 12_000]));
    for (const repair of repairs.toReversed()) {
      repair();
      await swarm.advance((isClock ? 1_500 : 3_500) * swarm.random());
    }
    await swarm.advance(RETURN_MS);
    await cluster.stopLoad();
    cluster.check(cluster.starts === starts, `a shared fault moved ${cluster.starts - starts} workers`);
  });
}

/** A node's fault comes and goes, and is absent for longer than the first probation after a while. */
export function flappingFault(seed: number, fault: NodeFaultName): Promise<Outcome> {
  const cluster = new UnfitCluster(seed);
  const { swarm } = cluster;
  return runOf(cluster, async () => {
    await cluster.form(3);
    const node = swarm.nodes[seed % 3]!;
    const own = cluster.hostedBy(node);
    const flap = async (times: number, absentMs: number): Promise<number> => {
      const { starts } = cluster;
      for (let count = 0; count < times; count++) {
        const repair = NODE_FAULTS[fault](swarm, node);
        for (const name of own) void cluster.append(name);
        await swarm.advance(STEP_ASIDE_MS);
        repair();
        await swarm.advance(absentMs);
      }
      return (cluster.starts - starts) / own.length;
    };
    const quick = await flap(3, 8_000);
    cluster.check(quick === 1, `a quickly flapping fault moved each worker ${quick} times`);
    const slow = await flap(4, RETURN_MS);
    cluster.check(slow === 2, `a slowly flapping fault moved each worker ${slow} times`);
    await cluster.stopLoad();
  });
}

/** Most statements take seconds, and some time out, on one node or on all. No node has lost the database. */
export function slowDatabase(seed: number, isShared: boolean): Promise<Outcome> {
  const cluster = new UnfitCluster(seed);
  const { swarm } = cluster;
  return runOf(cluster, async () => {
    await cluster.form(3);
    const { starts } = cluster;
    const slow = swarm.nodes[seed % 3]!;
    let count = 0;
    swarm.database.delayMs = (key) => {
      if (isShared) return cluster.anyOf([100, 500, 500, 1_500, 3_000, 6_000]);
      if (key !== slow.key) return 0;
      return ++count % 5 === 0 ? 6_000 : 1_000 + 1_000 * swarm.random();
    };
    for (let second = 0; second < 30; second++) {
      for (const name of NAMES) void cluster.calls.send(cluster.anyOf(swarm.nodes), name, 'append');
      await swarm.advance(1_000);
    }
    cluster.check(cluster.starts === starts, `a slow database moved ${cluster.starts - starts} workers`);
  });
}

/** A node with a wrong clock joins a cluster of one to three nodes. */
export function wrongClockJoins(seed: number): Promise<Outcome> {
  const cluster = new UnfitCluster(seed);
  const { swarm } = cluster;
  return runOf(cluster, async () => {
    await cluster.form(1 + (seed % 3));
    const { starts } = cluster;
    const node = await cluster.boot(seed % 2 === 0 ? HOUR_MS : -HOUR_MS);
    cluster.check(
      node.kernel.monitor.vitals().unfit !== undefined,
      'a node with a wrong clock came up as fit',
    );
    await swarm.advance(RETURN_MS);
    cluster.check(cluster.starts === starts, `a wrong clock moved ${cluster.starts - starts} workers`);
  });
}

/** A paused writer can neither renew the roster nor be asked, and takes long to be replaced. A new node must find the others. */
export function joinBesidePausedWriter(seed: number): Promise<Outcome> {
  const cluster = new UnfitCluster(seed, { hasStorePeers: true, kernel: { suspectAfterMs: 15_000 } });
  const { swarm } = cluster;
  return runOf(cluster, async () => {
    await cluster.form(3);
    swarm.pause(swarm.nodes[0]!);
    // The new node would wait for a process whose machine still accepts connections.
    swarm.network.hide(swarm.nodes[0]!.key);
    const { kernel } = await cluster.boot();
    await swarm.settle(kernel.ready({}));
    cluster.check(kernel.nodes().length > 1, 'a new node came up alone');
    swarm.network.show(swarm.nodes[0]!.key);
    swarm.resume(swarm.nodes[0]!);
  });
}

/** With `storePeers()`, a node starts soon after the roster's writer has had a fault. It must join the others. */
export function joinWithoutWriter(seed: number, fault: NodeFaultName): Promise<Outcome> {
  const cluster = new UnfitCluster(seed, { hasStorePeers: true });
  const { swarm } = cluster;
  return runOf(cluster, async () => {
    await cluster.form(3);
    await swarm.advance(1_000 * swarm.random());
    NODE_FAULTS[fault](swarm, swarm.nodes[0]!);
    await swarm.advance([0, 1_000, 3_000, 6_000, 15_000][seed % 5]!);
    const { kernel } = await cluster.boot();
    await swarm.scheduler.runUntil(() => kernel.self.status === 'up', STEP_ASIDE_MS);
    const { length } = kernel.nodes();
    cluster.check(
      kernel.self.status === 'up' && length === 4,
      `a new node came up with ${length} of 4 nodes`,
    );
  });
}
