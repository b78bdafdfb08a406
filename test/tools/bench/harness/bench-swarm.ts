import { BenchProcess } from './bench-process.js';

let lastCluster = 0;

/** Overrides for one node. */
export interface NodeSpec {
  /** If false, the node hosts no workers. */
  readonly hosting?: boolean;
  /** A command prefix that runs `node`. */
  readonly launcher?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

/** A cluster of child processes with default options. */
export class BenchSwarm {
  private constructor(
    private readonly cluster: string,
    private readonly execArgv: readonly string[],
    readonly nodes: BenchProcess[],
  ) {}

  /** Starts all processes concurrently, and waits until each one sees all the others. */
  static async boot(specs: readonly NodeSpec[], execArgv: readonly string[]): Promise<BenchSwarm> {
    const cluster = `bench-${process.pid}-${++lastCluster}`;
    const swarm = new BenchSwarm(cluster, execArgv, []);
    const starts = await Promise.allSettled(specs.map((spec) => swarm.start(spec)));
    swarm.nodes.push(...starts.flatMap((start) => (start.status === 'fulfilled' ? [start.value] : [])));
    try {
      for (const start of starts) if (start.status === 'rejected') throw start.reason;
      await swarm.all('ready', specs.length);
    } catch (error) {
      await swarm.end();
      throw error;
    }
    return swarm;
  }

  /** Adds a node, and resolves once it's up. */
  async join(spec: NodeSpec = {}): Promise<BenchProcess> {
    const node = await this.start(spec);
    this.nodes.push(node);
    return node;
  }

  /** Returns the node at `index`, in the order of the specs. */
  node(index: number): BenchProcess {
    const node = this.nodes[index];
    if (!node) throw new RangeError(`there is no node ${index}`);
    return node;
  }

  /** Runs an operation on all nodes concurrently. */
  all<T>(op: string, ...args: unknown[]): Promise<T[]> {
    return Promise.all(this.nodes.map((node) => node.ask<T>(op, ...args)));
  }

  async end(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.end()));
  }

  /** Starts a cluster, passes it to `use`, and stops it afterward. */
  static async with<T>(
    specs: readonly NodeSpec[],
    execArgv: readonly string[],
    use: (swarm: BenchSwarm) => Promise<T>,
  ): Promise<T> {
    const swarm = await BenchSwarm.boot(specs, execArgv);
    try {
      return await use(swarm);
    } finally {
      await swarm.end();
    }
  }

  private start({ hosting = true, launcher, env }: NodeSpec): Promise<BenchProcess> {
    const own = { CLUSTER: this.cluster, HOSTING: String(hosting), ...env };
    return BenchProcess.start('swarm', own, this.execArgv, launcher);
  }
}
