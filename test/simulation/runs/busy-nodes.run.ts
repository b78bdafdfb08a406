// A node's event loop is blocked again and again, but never for long enough to be suspected. Its peers must not take it
// for absent, nor it them, so every reply includes all earlier changes (guarantees P1 and P10).
import { durableWorkers } from '../harness/durable-worker.js';
import { partsOf } from '../harness/notebook.js';
import {
  isUp,
  type SimulatedNode,
  SimulatedSwarm,
  type SimulationOptions,
} from '../harness/simulated-swarm.js';
import type { ShownState } from '../harness/state-histories.js';
import { type Outcome, outcomeOf } from './outcome.js';

const NAMES = Array.from({ length: 12 }, (_, index) => `name-${index}`);
const BLOCKS_MS = [2_000, 1_100, 400];
/** Below the shortest latency, so that each round trip takes a block. */
const TICK_MS = 0.1;
const PATIENCE_MS = 120_000;

export class BusyCluster {
  readonly swarm: SimulatedSwarm;
  readonly violations: string[] = [];
  private rounds = 0;

  constructor(private readonly options: SimulationOptions) {
    this.swarm = new SimulatedSwarm({
      ...options,
      definitions: (app) => durableWorkers(app, () => this.swarm),
    });
  }

  /** Starts the nodes and their workers. The seed decides whether the first has the smallest or the largest ID. */
  async form(count: number): Promise<SimulatedNode[]> {
    const nodes = Array.from({ length: count }, () => this.boot());
    await this.until(() => this.swarm.isFormed, 'the cluster never formed');
    await this.write(nodes[0]!);
    return nodes;
  }

  boot(): SimulatedNode {
    const { length } = this.swarm.nodes;
    return this.swarm.boot(7050 + (this.options.seed % 2 === 0 ? length : -length)).node;
  }

  keepBusy({ runtime, key }: SimulatedNode): void {
    const { scheduler, network } = this.swarm;
    const blockMs = BLOCKS_MS[Math.floor(this.options.seed / 2) % BLOCKS_MS.length]!;
    const block = (): void => {
      runtime.pause();
      network.pause(key);
      scheduler.schedule(scheduler.now + blockMs, tick);
    };
    const tick = (): void => {
      runtime.resume();
      network.resume(key);
      scheduler.schedule(scheduler.now + TICK_MS, block);
    };
    this.swarm.log(`${key} is busy, with blocks of ${blockMs} ms`);
    scheduler.schedule(scheduler.now + TICK_MS, block);
  }

  /** Pauses all nodes but one, and replaces that one with a busy node. Returns the paused nodes. */
  async replacePeerOfPaused(count: number): Promise<SimulatedNode[]> {
    const { swarm } = this;
    const paused = await this.form(count + 1);
    const replaced = paused.pop()!;
    for (const node of paused) {
      swarm.pause(node);
      await swarm.advance(10_000);
    }
    const busy = this.boot();
    for (const { key } of paused) swarm.network.cut(key, busy.key);
    await this.write(busy);
    await swarm.settle(swarm.stop(replaced));
    this.keepBusy(busy);
    await swarm.advance(10);
    swarm.network.heal();
    return paused;
  }

  async resume(...nodes: SimulatedNode[]): Promise<void> {
    for (const node of nodes) this.swarm.resume(node);
    await this.swarm.advance(1);
  }

  /** From now on, no node may declare another one down. */
  forbidVerdicts(nodes = this.swarm.alive): void {
    for (const { kernel, key } of nodes)
      kernel.onEvent((event) => {
        if (event.type === 'node-down') this.violations.push(`P1: ${key} declared ${event.node} down`);
      });
  }

  /** Changes every worker, and creates the missing ones, as `ref()` does. */
  async write({ kernel, key }: SimulatedNode): Promise<void> {
    const round = ++this.rounds;
    const timeoutMs = PATIENCE_MS;
    await this.until(() => isUp(kernel), `${key} never joined`);
    const writes = NAMES.map(async (name) => {
      await kernel.register(name, 'Counter', undefined, { timeoutMs }).catch((error: Error) => {
        if (error.name !== 'AlreadyRegisteredError') throw error;
      });
      const add = { pattern: 'add', data: `${name} ${round}`, timeoutMs, chain: [] };
      const { tokens } = (await kernel.call(name, add)) as ShownState;
      if (tokens.length !== round)
        this.violations.push(`P10: "${name}" has ${tokens.length} of ${round} changes`);
    });
    await this.swarm.settle(Promise.all(writes), 2 * PATIENCE_MS);
  }

  async until(condition: () => boolean, failure: string): Promise<void> {
    if (!(await this.swarm.scheduler.runUntil(condition, PATIENCE_MS))) throw new Error(failure);
  }
}

const SITUATIONS = {
  async 'a node joins beside it and a calm node'(cluster: BusyCluster) {
    const [busy] = await cluster.form(2);
    cluster.keepBusy(busy!);
    cluster.forbidVerdicts();
    await cluster.write(cluster.boot());
  },

  async 'a node joins beside it alone'(cluster: BusyCluster) {
    const [busy] = await cluster.form(1);
    cluster.keepBusy(busy!);
    await cluster.write(cluster.boot());
  },

  async 'it joins'(cluster: BusyCluster) {
    await cluster.form(2);
    const busy = cluster.boot();
    cluster.keepBusy(busy);
    cluster.forbidVerdicts();
    await cluster.write(busy);
  },

  async 'it resumes from a pause'(cluster: BusyCluster) {
    const { swarm } = cluster;
    const [busy, calm] = await cluster.form(2);
    swarm.pause(busy!);
    await swarm.advance(10_000);
    await cluster.write(calm!);
    swarm.resume(busy!);
    cluster.keepBusy(busy!);
    await swarm.advance(1);
    await cluster.write(busy!);
  },

  async "another node resumes from a pause, and finds it in its peer's place"(cluster: BusyCluster) {
    const [paused] = await cluster.replacePeerOfPaused(1);
    await cluster.resume(paused!);
    await cluster.write(paused!);
  },

  async 'a node joins beside it and a node that resumes from a pause'(cluster: BusyCluster) {
    const [paused] = await cluster.replacePeerOfPaused(1);
    const fresh = cluster.boot();
    await cluster.resume(paused!);
    await cluster.write(fresh);
  },

  async 'a new node finds only a node that resumes from a pause'(cluster: BusyCluster) {
    const { swarm } = cluster;
    const [paused] = await cluster.replacePeerOfPaused(1);
    const fresh = cluster.boot();
    swarm.undiscovered.add(fresh.key);
    await cluster.resume(paused!);
    partsOf(fresh).transport.dial(paused!.kernel.self);
    await cluster.write(fresh);
  },

  async 'a joining node shuts down beside a node that resumes from a pause'(cluster: BusyCluster) {
    const { swarm } = cluster;
    const [paused] = await cluster.replacePeerOfPaused(1);
    const fresh = cluster.boot();
    await cluster.resume(paused!);
    await swarm.advance(1_500);
    await swarm.settle(swarm.stop(fresh, 2_000));
    await cluster.write(paused!);
  },

  async "two nodes resume from a pause, and find it in their peer's place"(cluster: BusyCluster) {
    const paused = await cluster.replacePeerOfPaused(2);
    await cluster.resume(...paused);
    await cluster.write(paused[0]!);
  },

  async 'its link is reset'(cluster: BusyCluster) {
    const [busy, calm] = await cluster.form(2);
    cluster.keepBusy(busy!);
    cluster.forbidVerdicts();
    await cluster.swarm.advance(5_000);
    cluster.swarm.network.breakLink(busy!.key, calm!.key);
    await cluster.swarm.advance(30_000);
  },

  async 'one of its peers needs a relay to reach it'(cluster: BusyCluster) {
    const [busy, calm] = await cluster.form(3);
    cluster.keepBusy(busy!);
    cluster.forbidVerdicts();
    await cluster.swarm.advance(5_000);
    cluster.swarm.network.cut(busy!.key, calm!.key);
    await cluster.swarm.advance(60_000);
  },

  async 'its peer loses power'(cluster: BusyCluster) {
    const [busy, lost] = await cluster.form(2);
    cluster.keepBusy(busy!);
    cluster.swarm.network.cut(busy!.key, lost!.key);
    cluster.swarm.crash(lost!, true);
    await cluster.until(() => busy!.kernel.nodes().length === 1, 'P7: the crash was never noticed');
  },
};

export type BusySituation = keyof typeof SITUATIONS;
export const BUSY_SITUATIONS = Object.keys(SITUATIONS) as BusySituation[];
/** Covers both orders of IDs with every length of block. */
export const BUSY_SEEDS = 2 * BLOCKS_MS.length;

export function busyNode(seed: number, situation: BusySituation): Promise<Outcome> {
  const cluster = new BusyCluster({ seed });
  const { swarm, violations } = cluster;
  for (const name of NAMES) swarm.losses.changed.add(name);
  return outcomeOf(swarm, {
    violations,
    async run() {
      await SITUATIONS[situation](cluster);
      await cluster.until(() => swarm.isFormed, 'the nodes never linked');
      for (const node of swarm.alive) await cluster.write(node);
      violations.push(...swarm.losses.violations);
    },
  });
}
