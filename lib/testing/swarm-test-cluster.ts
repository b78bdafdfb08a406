// Imported instead of read from `globalThis`, where a test may have replaced the clock and the timers.
import { performance } from 'node:perf_hooks';
import { setTimeout as pause } from 'node:timers/promises';

import type { DynamicModule, INestApplicationContext, LoggerService, LogLevel, Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import type { DiscoveryProvider } from '../discovery/discovery-provider.interface.js';
import type { Kernel } from '../node/kernel.interface.js';
import { NodeRuntime } from '../runtime/node.runtime.js';
import type { KernelLogger, Runtime } from '../runtime/runtime.interface.js';
import { seededRandom } from '../runtime/virtual.runtime.js';
import { KernelHolder } from '../services/kernel.holder.js';
import { TEST_PARTS, type TestParts } from '../module/test-parts.js';
import type { SwarmModuleOptions } from '../options/swarm.options.js';
import { MemoryNetwork } from '../transport/memory/memory.network.js';
import type { Address } from '../protocol/node-info.js';
import { pendingWorkIn } from './pending-work.js';

/** Options of `SwarmTestCluster.create`. */
export interface SwarmTestClusterOptions {
  /** Number of nodes. */
  readonly nodes: number;
  /**
   * Returns the application module of one node. It must pass the given options to `SwarmModule.forRoot`, as
   * they are or with more: `SwarmModule.forRoot({ ...options, mailboxLimit: 10 })`. The options connect the
   * node to the simulated network.
   *
   * The nodes are named `node-1`, `node-2` and so on, and all of them may host workers. If the application
   * has its own `nodeWhitelist` or `nodeBlacklist`, spread the given options after it.
   */
  readonly module: (options: SwarmModuleOptions) => Type<unknown> | DynamicModule;
  /** Makes the random jitter of the nodes repeatable. Runs still differ, because time is real. @default 1 */
  readonly seed?: number | undefined;
  /**
   * The logger of Nest and the swarm. Nest has one logger per process, so this setting applies to the whole
   * process.
   *
   * @default false, nothing is logged
   */
  readonly logger?: LoggerService | LogLevel[] | false | undefined;
}

/** Below the default timeout of 5 s in Jest and Vitest, whose own error would not say what is missing. */
const SETTLE_TIMEOUT_MS = 4_000;
const CHECK_INTERVAL_MS = 5;
/**
 * Short times, so that failures are detected within one second instead of three, and no test waits long for
 * missing answers.
 */
const SHORT_TIMES: SwarmModuleOptions = {
  heartbeatMs: 200,
  suspectAfterMs: 1000,
  pollMs: 200,
  coalesceMs: 20,
  aloneAfterMs: 200,
  leaseMs: 1000,
  settledTimeoutMs: SETTLE_TIMEOUT_MS,
  handoff: { timeoutMs: 1000, forwardMs: 1000 },
  drain: { timeoutMs: 5000 },
};
const SILENT: KernelLogger = { error() {}, log() {}, warn() {}, debug() {}, verbose() {} };

/** Real time with repeatable randomness. */
class SeededRuntime extends NodeRuntime {
  private readonly nextRandom: () => number;

  constructor(seed: number) {
    super();
    this.nextRandom = seededRandom(seed);
  }

  override random(): number {
    return this.nextRandom();
  }
}

interface TestNode {
  readonly address: Address;
  /** `undefined` after the node was killed or stopped. */
  app: INestApplicationContext | undefined;
}

/**
 * A swarm of several nodes in one process, connected by a network in memory. For tests of an application with
 * its workers.
 *
 * Nest applications and time are real, only sockets are replaced. `NODE_ENV=test` has no effect here. Nodes
 * are counted from 0.
 *
 * @example
 * ```ts
 * const cluster = await SwarmTestCluster.create({ nodes: 3, module: (options) => AppModule.with(options) });
 * await cluster.app(0).get(SwarmRegistry).register('lamp', DeviceWorker);
 * await cluster.kill(1);
 * await cluster.settled();
 * await cluster.close();
 * ```
 */
export class SwarmTestCluster {
  private readonly cuts: Array<readonly [TestNode, TestNode]> = [];

  private constructor(
    private readonly network: MemoryNetwork,
    private readonly nodes: readonly TestNode[],
  ) {}

  /**
   * Starts all nodes at the same time and waits until they form one idle swarm.
   *
   * @throws the error of a node that failed to start, or Error if a module did not use the given options; all
   *   other nodes are closed then
   */
  static async create(options: SwarmTestClusterOptions): Promise<SwarmTestCluster> {
    const { nodes: size, module, seed = 1, logger = false } = options;
    if (!(Number.isSafeInteger(size) && size >= 1))
      throw new RangeError('nodes must be a whole number of at least 1');
    const network = new MemoryNetwork(new SeededRuntime(seed));
    const nodes = Array.from({ length: size }, (_, index): TestNode => {
      return { address: { host: '127.0.0.1', port: index + 1 }, app: undefined };
    });
    const cluster = new SwarmTestCluster(network, nodes);
    const addresses = nodes.map(({ address }) => address);
    const boots = await Promise.allSettled(
      nodes.map(async (node, index) => {
        const runtime = new SeededRuntime(seed * size + index);
        let stopNode: (() => Promise<void>) | undefined;
        const parts: TestParts & { readonly runtime: Runtime } = {
          transport: network.transport(node.address),
          runtime,
          nodeBuilt: (stop) => (stopNode = stop),
          ...(logger === false && { logger: SILENT }),
        };
        const given = optionsOf(node.address, addresses, parts);
        try {
          node.app = await NestFactory.createApplicationContext(module(given), {
            logger,
            abortOnError: false,
          });
        } catch (error) {
          // A hook of another module may have failed after the node was up. Nobody else can stop the node,
          // because the application is not returned.
          await stopNode?.();
          throw error;
        }
        // Such a node would use real sockets or no swarm at all, and later steps of the test would fail with
        // misleading errors.
        if (!stopNode) throw new Error(unusedOptions(index));
      }),
    );
    try {
      const failed = boots.find((boot) => boot.status === 'rejected');
      if (failed) throw failed.reason;
      await cluster.settled();
    } catch (error) {
      await cluster.close();
      throw error;
    }
    return cluster;
  }

  /**
   * Returns the Nest application of a node, for example for `app(0).get(SwarmRegistry)`.
   *
   * @throws Error if the node was killed or stopped
   */
  app(index: number): INestApplicationContext {
    const { app } = this.node(index);
    if (!app) throw new Error(`node ${index} was killed or stopped`);
    return app;
  }

  /**
   * Ends a node as SIGKILL does: its links break, and it accepts no new ones. Its application is closed as
   * well, so that nothing of it continues in this process. Unlike in a killed process, its destroy hooks run.
   */
  async kill(index: number): Promise<void> {
    const app = this.app(index);
    const node = this.node(index);
    node.app = undefined;
    this.network.crash(keyOf(node));
    try {
      // The node cannot reach any other node, so trying to hand its workers off would only take time.
      await app.get(KernelHolder, { strict: false }).kernel.drain({ timeoutMs: 1 });
    } finally {
      await app.close();
    }
  }

  /** Ends a node as SIGTERM does: its application closes, hands its workers off and leaves the swarm. */
  async stop(index: number): Promise<void> {
    const app = this.app(index);
    this.node(index).app = undefined;
    await app.close();
  }

  /**
   * Cuts the network between two nodes in both directions. The nodes are not informed, as when packets are
   * lost.
   */
  cut(a: number, b: number): void {
    const ends = [this.node(a), this.node(b)] as const;
    this.network.cut(keyOf(ends[0]), keyOf(ends[1]));
    this.cuts.push(ends);
  }

  /** Removes all cuts. */
  heal(): void {
    this.network.heal();
    this.cuts.length = 0;
  }

  /**
   * Resolves when the remaining nodes form one idle swarm: each node sees all others up, their registries are
   * equal, no worker is starting or moving, and no message waits.
   *
   * After `cut`, this takes a second or two, until the nodes have detected the cut. Two nodes that a third
   * one still connects stay in one swarm. Otherwise they form two swarms. Each of these must be idle by
   * itself, and each runs workers for all names.
   *
   * @param options `timeoutMs`, by default 4 seconds: below the default timeout of Jest and Vitest, whose own
   *   error would not say what is missing
   * @throws Error that says what is missing
   */
  async settled({
    timeoutMs = SETTLE_TIMEOUT_MS,
  }: { readonly timeoutMs?: number | undefined } = {}): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    const isCut = (a: Kernel, b: Kernel): boolean => this.isCut(kernels.get(a), kernels.get(b));
    let kernels = this.kernels();
    for (; ; kernels = this.kernels()) {
      const reason = pendingWorkIn([...kernels.keys()], isCut);
      if (reason === undefined) return;
      if (performance.now() > deadline) {
        throw new Error(`the cluster is not settled after ${timeoutMs} ms: ${reason}`);
      }
      await pause(CHECK_INTERVAL_MS);
    }
  }

  /** Closes all nodes. Idempotent. */
  async close(): Promise<void> {
    const apps = this.nodes.map(({ app }) => app);
    for (const node of this.nodes) node.app = undefined;
    await Promise.all(apps.map((app) => app?.close()));
  }

  private node(index: number): TestNode {
    const node = this.nodes[index];
    if (!node)
      throw new RangeError(`there is no node ${index}; nodes are counted from 0 to ${this.nodes.length - 1}`);
    return node;
  }

  private kernels(): Map<Kernel, TestNode> {
    const kernels = new Map<Kernel, TestNode>();
    for (const node of this.nodes)
      if (node.app) kernels.set(node.app.get(KernelHolder, { strict: false }).kernel, node);
    return kernels;
  }

  private isCut(a: TestNode | undefined, b: TestNode | undefined): boolean {
    return this.cuts.some(([one, other]) => (one === a && other === b) || (one === b && other === a));
  }
}

function unusedOptions(index: number): string {
  return `the module of node ${index} does not use the options that it is given; import SwarmModule.forRoot(options) in it, instead of a forRoot of its own`;
}

function keyOf({ address }: TestNode): string {
  return `${address.host}:${address.port}`;
}

function optionsOf(
  address: Address,
  others: readonly Address[],
  parts: TestParts & { readonly runtime: Runtime },
): SwarmModuleOptions {
  const discovery: DiscoveryProvider = { name: 'testCluster', candidates: async () => others };
  return {
    ...SHORT_TIMES,
    cluster: 'test',
    node: { name: `node-${address.port}`, ...address },
    discovery: others.length > 1 ? [discovery] : [],
    // The application's own list refers to its real nodes, and these have other names.
    nodeWhitelist: undefined,
    nodeBlacklist: [],
    [TEST_PARTS]: parts,
  } as SwarmModuleOptions;
}
