// Nodes run different releases of an application, and some can't read the state that others save. No node may run such a
// state, and each worker must reply as long as one node can read it (guarantee P17).
import { staticQuorumRing } from '../../../lib/kernel/distribution/index.js';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import type { SimulatedRelease } from '../harness/builds.js';
import { ListCalls } from '../harness/list-calls.js';
import { type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';
import { type Code, versionedLists } from '../harness/versioned-lists.js';
import { outcomeOf, type Outcome } from './outcome.js';

export const SETUPS = ['replicas', 'store', 'quorum'] as const;
export type Setup = (typeof SETUPS)[number];

const LISTS = Array.from({ length: 12 }, (_, index) => `List-${index}`);
const SLEEPERS = Array.from({ length: 12 }, (_, index) => `Sleepy-${index}`);
/** Enough for a failover under a quorum. */
const CALL_TIMEOUT_MS = 15_000;
const CALL_EVERY_MS = 50;
/** Longer than the longest backoff of a move. */
const QUIET_MS = 35_000;
/** A drain that takes this long has waited for its timeout. */
const SLOW_DRAIN_MS = 20_000;

interface ClusterOptions {
  /** The release of the library on the nodes with the `old` code. Defaults to the current one. */
  readonly release?: SimulatedRelease;
  readonly definition?: Partial<WorkerDefinition>;
}

export class VersionedCluster {
  readonly swarm: SimulatedSwarm;
  readonly calls: ListCalls;
  readonly names: readonly string[];
  /** The number of times that a worker without `idleMs` has started, that a move has failed, and that a loss was reported. */
  readonly counts = { starts: 0, failedMoves: 0, losses: 0 };
  private readonly codes: Code[] = [];
  private readonly found: string[] = [];

  /** With an odd seed, the `new` code has a collection. */
  constructor(seed: number, setup: Setup, { release, definition }: ClusterOptions = {}) {
    const strategy = setup === 'quorum' ? staticQuorumRing({ size: 3 }) : undefined;
    this.swarm = new SimulatedSwarm({
      seed,
      hasDatabase: setup === 'store',
      release,
      isReleased: (index) => release !== undefined && this.codes[index] === 'old',
      definitions: (app) =>
        versionedLists(app, this.codes.at(-1)!, seed % 2 === 1, { strategy, ...definition }),
    });
    this.calls = new ListCalls(this.swarm);
    this.names = setup === 'store' ? [...LISTS, ...SLEEPERS] : LISTS;
  }

  get violations(): string[] {
    return [...this.found, ...this.calls.violations];
  }

  async boot(...codes: Code[]): Promise<SimulatedNode[]> {
    const booted = codes.map((code) => {
      this.codes.push(code);
      const { node, started } = this.swarm.boot();
      node.kernel.onEvent((event) => {
        this.counts.starts += Number(event.type === 'worker-started' && event.workerType === 'List');
        this.counts.failedMoves += Number(event.type === 'handoff-failed');
        this.counts.losses += Number(event.type === 'state-lost');
      });
      return { node, started };
    });
    await this.swarm.settle(Promise.all(booted.map(({ started }) => started)));
    await this.swarm.advance(2_000);
    return booted.map(({ node }) => node);
  }

  /** Writes to every list through one node, and lets the sleepers fall asleep again. */
  async appendToAll(through: SimulatedNode): Promise<void> {
    await this.swarm.settle(Promise.all(this.names.map((name) => this.append(through, name))));
    await this.swarm.advance(1_000);
  }

  /** Keeps writing to random lists through one node while `work` is running. */
  async underLoad(through: SimulatedNode, work: () => Promise<void>): Promise<void> {
    const { swarm, names } = this;
    const replies: Array<Promise<void>> = [];
    let isOver = false;
    const next = (): void => {
      if (isOver) return;
      replies.push(this.append(through, names[Math.floor(swarm.random() * names.length)]!));
      swarm.scheduler.schedule(swarm.now + CALL_EVERY_MS, next);
    };
    next();
    await work().finally(() => (isOver = true));
    await swarm.settle(Promise.all(replies));
  }

  async stop(node: SimulatedNode): Promise<void> {
    const { left } = await this.swarm.settle(this.swarm.stop(node));
    for (const { name, reason } of left) this.check(false, `"${name}" was left behind: ${reason}`);
  }

  /** Checks that the workers stay where they are. */
  async expectQuiet(mayTryMoves: boolean): Promise<void> {
    const { starts, failedMoves } = this.counts;
    await this.swarm.advance(QUIET_MS);
    this.check(this.counts.starts === starts, `workers moved ${this.counts.starts - starts} times at rest`);
    const tried = this.counts.failedMoves - failedMoves;
    this.check(mayTryMoves || tried === 0, `${tried} moves were sent to nodes that can't read the version`);
  }

  private async append(through: SimulatedNode, name: string): Promise<void> {
    // Only a call without a class looks a sleeper up, and has its owner wake it.
    const { kernel } = through;
    const isLookedUp = name.startsWith('Sleepy') && this.swarm.random() < 0.5;
    if (isLookedUp)
      await kernel
        .call(name, { pattern: 'none', data: 0, timeoutMs: CALL_TIMEOUT_MS, chain: [] })
        .catch((error: Error) =>
          this.check(
            !/failed to start|timed out/.test(error.message),
            `a wake of "${name}" failed: ${error.message}`,
          ),
        );
    const outcome = await this.calls.send(through, name, 'append', CALL_TIMEOUT_MS);
    this.check(!(outcome instanceof Error), `a call to "${name}" failed: ${String(outcome)}`);
  }

  check(isOk: boolean, violation: string): void {
    if (!isOk) this.found.push(`P17: ${violation}`);
  }

  run(run: () => Promise<void>): Promise<Outcome> {
    const violations: string[] = [];
    return outcomeOf(this.swarm, {
      violations,
      run: () => run().finally(() => violations.push(...this.violations)),
    });
  }
}

/**
 * A deploy is rolled back halfway. Most nodes can't read the state any longer, and then one of the others crashes, and
 * another shuts down.
 */
export function rollback(seed: number, setup: Setup, code: 'new' | 'packed'): Promise<Outcome> {
  const cluster = new VersionedCluster(seed, setup);
  const { swarm } = cluster;
  return cluster.run(async () => {
    const [crashing, leaving, last] = await cluster.boot(code, code, code);
    await cluster.appendToAll(last!);
    const [old] = await cluster.boot('old', 'old');
    await cluster.underLoad(old!, async () => {
      await swarm.advance(500 * swarm.random());
      swarm.crash(crashing!);
      await swarm.advance(12_000);
      // Under a quorum, a node whose `unpack` refuses a state leaves it to a failover.
      if (setup === 'quorum' && code === 'packed') await swarm.settle(swarm.stop(leaving!));
      else await cluster.stop(leaving!);
    });
    await cluster.appendToAll(old!);
    await cluster.expectQuiet(code === 'packed');
    await cluster.appendToAll(last!);
  });
}

/** Nodes are replaced one by one, first by the `new` code and then by the `prepared` code again. Some of them crash. */
export function reversibleDeploy(seed: number, setup: Exclude<Setup, 'quorum'>): Promise<Outcome> {
  const cluster = new VersionedCluster(seed, setup);
  const { swarm } = cluster;
  return cluster.run(async () => {
    const nodes = await cluster.boot('prepared', 'prepared');
    await cluster.appendToAll(nodes[0]!);
    for (const code of ['new', 'new', 'prepared', 'prepared'] as const) {
      const replaced = nodes.shift()!;
      await cluster.underLoad(nodes[0]!, async () => {
        nodes.push(...(await cluster.boot(code)));
        if (swarm.random() < 0.5) await cluster.stop(replaced);
        else swarm.crash(replaced);
        await swarm.advance(5_000);
      });
    }
    await cluster.appendToAll(nodes[0]!);
  });
}

/** A new node's migration throws, and an old node crashes. The workers continue on the other old node. */
export function brokenMigration(seed: number, setup: Exclude<Setup, 'quorum'>): Promise<Outcome> {
  const cluster = new VersionedCluster(seed, setup);
  return cluster.run(async () => {
    const [crashing, old] = await cluster.boot('old', 'old');
    await cluster.appendToAll(old!);
    await cluster.boot('broken', 'broken');
    cluster.swarm.crash(crashing!);
    await cluster.appendToAll(old!);
    await cluster.expectQuiet(true);
    await cluster.appendToAll(old!);
  });
}

/**
 * A rollback completes, so no node can read the state. All nodes are then replaced one by one, some after a crash,
 * before the newer code returns.
 */
export function replacedWhileRefused(
  seed: number,
  setup: Exclude<Setup, 'store'>,
  code: 'new' | 'packed',
): Promise<Outcome> {
  const cluster = new VersionedCluster(seed, setup);
  const { swarm } = cluster;
  return cluster.run(async () => {
    const count = setup === 'quorum' ? 4 : 1 + Math.floor(swarm.random() * 3);
    const nodes = await cluster.boot(...Array.from({ length: count }, () => code));
    await cluster.appendToAll(nodes[0]!);
    let crashes = 0;
    for (let step = 0; step <= 2 * count; step++) {
      nodes.push(...(await cluster.boot('old')));
      const { now } = swarm;
      const replaced = nodes.shift()!;
      if (swarm.random() < 0.25) {
        crashes++;
        swarm.crash(replaced);
        await swarm.advance(12_000);
      } else {
        await swarm.settle(swarm.stop(replaced));
        cluster.check(step < count || swarm.now - now < SLOW_DRAIN_MS, `a drain took ${swarm.now - now} ms`);
      }
    }
    await cluster.boot(code);
    await cluster.appendToAll(nodes[0]!);
    // After several crashes, a restart may report a possible loss.
    cluster.check(
      crashes > 1 || cluster.counts.losses === 0,
      `${cluster.counts.losses} losses were reported`,
    );
  });
}
