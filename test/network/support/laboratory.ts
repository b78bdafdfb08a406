// Builds isolated networks that tests can really partition. Each node gets a network namespace, and the
// bridges that connect them live in one more, so neither the host's network nor other laboratories are
// affected.
import { spawnSync } from 'node:child_process';
import { ip, namespaces, removeAll, run } from './namespaces.js';

/**
 * The prefix for namespace names. The creator's PID follows it, so that later runs can recognize leftovers.
 */
const PREFIX = 'nsw-';
/**
 * The nodes' subnet, which every laboratory can reuse. It's in the loopback range because a node without a
 * secret may only listen there, but inside the namespaces, these addresses belong to interfaces that can be
 * partitioned.
 */
const SUBNET = '127.77.0';
const ROUTE_LOOPBACK = '/proc/sys/net/ipv4/conf/all/route_localnet';

let opened = 0;

/**
 * Tries to create and partition a network. Returns the reason that it can't be done here, or `undefined` if
 * it can.
 */
export async function whyNoLaboratory(): Promise<string | undefined> {
  if (process.platform !== 'linux') return `network namespaces require Linux, not ${process.platform}`;
  if (process.getuid?.() !== 0) return 'network namespaces need root';
  for (const tool of ['ip', 'nft']) {
    if (spawnSync(tool, ['-V'], { stdio: 'ignore' }).error)
      return `${tool} is not installed (Debian: iproute2, nftables)`;
  }
  try {
    const laboratory = await Laboratory.open(2);
    try {
      await laboratory.partition([0], [1]);
      await laboratory.block(0, 1);
      await laboratory.heal();
    } finally {
      await laboratory.close();
    }
    return undefined;
  } catch (error) {
    return `network namespaces are not allowed here: ${(error as Error).message}`;
  }
}

/**
 * Removes the namespaces that killed test runs left behind, along with their processes, including stopped
 * ones.
 */
export async function clearLeftovers(): Promise<void> {
  const left = (await namespaces()).filter((name) => {
    const pid = Number(/^nsw-(\d+)-/.exec(name)?.[1]);
    return pid > 0 && pid !== process.pid && !isAlive(pid);
  });
  await removeAll(left);
}

/**
 * A virtual network whose nodes start out on one bridge and can be partitioned. Nodes are numbered from 0.
 */
export class Laboratory {
  private readonly blocked = new Set<number>();

  private constructor(
    private readonly hub: string,
    readonly size: number,
  ) {}

  static async open(size: number): Promise<Laboratory> {
    const laboratory = new Laboratory(`${PREFIX}${process.pid}-${++opened}`, size);
    try {
      await laboratory.build();
    } catch (error) {
      await laboratory.close();
      throw error;
    }
    return laboratory;
  }

  address(node: number): string {
    return `${SUBNET}.${node + 1}`;
  }

  /** Returns the command prefix that runs a program in a node's namespace. */
  launcher(node: number): readonly [command: string, ...args: string[]] {
    return ['ip', 'netns', 'exec', this.namespace(node)];
  }

  /**
   * Splits the nodes into sides, silently dropping packets between them. Any node that isn't listed is
   * isolated.
   */
  async partition(...sides: ReadonlyArray<readonly number[]>): Promise<void> {
    const others = this.all.filter((node) => !sides.some((side) => side.includes(node)));
    const moves = [...sides, ...others.map((node) => [node])].flatMap((nodes, side) =>
      nodes.map((node) => `link set v${node} master br${side}`),
    );
    await ip(moves, this.hub);
  }

  /** Drops all packets sent from one node to another until `heal` is called, and optionally resets their connections. */
  async block(from: number, to: number, how: 'drop' | 'reset' = 'drop'): Promise<void> {
    this.blocked.add(to);
    const rule = `add rule inet cut in ip saddr ${this.address(from)}`;
    await this.nft(to, [
      'add table inet cut',
      'add chain inet cut in { type filter hook input priority 0; }',
      ...(how === 'reset'
        ? [`${rule} tcp flags & rst == rst accept`, `${rule} meta l4proto tcp reject with tcp reset`]
        : []),
      `${rule} drop`,
    ]);
  }

  /** Drops all packets between two nodes. Other nodes can still reach both. */
  async separate(one: number, other: number, how?: 'drop' | 'reset'): Promise<void> {
    await Promise.all([this.block(one, other, how), this.block(other, one, how)]);
  }

  /** Removes all partitions and blocks. */
  async heal(): Promise<void> {
    const healed = [...this.blocked];
    this.blocked.clear();
    await Promise.all([
      ip(
        this.all.map((node) => `link set v${node} master br0`),
        this.hub,
      ),
      ...healed.map((node) => this.nft(node, ['delete table inet cut'])),
    ]);
  }

  /** Kills any processes still in the namespaces, and removes the namespaces. */
  async close(): Promise<void> {
    const own = new Set([this.hub, ...this.all.map((node) => this.namespace(node))]);
    await removeAll((await namespaces()).filter((name) => own.has(name)));
  }

  private get all(): number[] {
    return Array.from({ length: this.size }, (_, node) => node);
  }

  private async build(): Promise<void> {
    const { hub, all } = this;
    await ip([
      `netns add ${hub}`,
      ...all.map((node) => `netns add ${this.namespace(node)}`),
      ...all.map(
        (node) =>
          `link add v${node} netns ${hub} type veth peer name eth0 address ${hardware(node)} netns ${this.namespace(node)}`,
      ),
    ]);
    await ip(
      [
        // Create one bridge per node, which is the most sides that a partition can have.
        ...all.flatMap((side) => [`link add br${side} type bridge`, `link set br${side} up`]),
        ...all.map((node) => `link set v${node} master br0 up`),
      ],
      hub,
    );
    await Promise.all(all.map((node) => this.connect(node)));
  }

  private async connect(node: number): Promise<void> {
    const others = this.all.filter((other) => other !== node);
    await this.inside(node, ['sh'], [`echo 1 > ${ROUTE_LOOPBACK}`]);
    await ip(
      [
        `addr add ${this.address(node)}/24 dev eth0`,
        'link set eth0 up',
        // Add static ARP entries, so that a failed ARP lookup can't reveal a partition.
        ...others.map(
          (other) => `neigh add ${this.address(other)} lladdr ${hardware(other)} dev eth0 nud permanent`,
        ),
      ],
      this.namespace(node),
    );
  }

  private namespace(node: number): string {
    return `${this.hub}-${node}`;
  }

  private nft(node: number, rules: readonly string[]): Promise<void> {
    return this.inside(node, ['nft', '-f', '-'], rules);
  }

  private inside(node: number, commandLine: readonly string[], input: readonly string[]): Promise<void> {
    const [command, ...args] = this.launcher(node);
    return run(command, [...args, ...commandLine], input).then(() => undefined);
  }
}

/** Returns a node's MAC address. */
function hardware(node: number): string {
  return `02:00:00:00:00:${(node + 1).toString(16).padStart(2, '0')}`;
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}
