// Runs a cluster of real processes on a network that can be partitioned.
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { SwarmSnapshot } from '../../../lib/kernel/monitoring/swarm-snapshot.interface.js';
import type { Reading } from '../../e2e/apps/network/counters.js';
import { AppProcess } from '../../e2e/support/app-process.js';
import { DatabaseServer } from '../../e2e/stores/support/database-server.js';
import { waitUntil } from '../../support/wait-until.js';
import { Laboratory } from './laboratory.js';

const PORT = 7946;
/** The timeout for steps that normally take a few seconds. */
export const PATIENCE_MS = 60_000;

/**
 * A worker name prefix, which selects the worker type.
 *
 * - `ring-`: uses the ring strategy, so it runs on both sides of a partition.
 * - `once-`: uses a quorum strategy, so it runs on at most one side.
 * - `stored-`: keeps its total in a database, which only one side can write.
 */
export type Prefix = 'ring-' | 'once-' | 'stored-';

export interface EventSeen {
  readonly type: string;
  readonly node?: string;
  readonly reason?: string;
  /** Milliseconds on the machine's monotonic clock. */
  readonly since: number;
}

/** A node in the test cluster. It keeps its index and address when its process restarts. */
export interface NetworkNode {
  readonly index: number;
  app: AppProcess;
  isAlive: boolean;
}

/** Returns the machine's monotonic clock in milliseconds, which is comparable across processes. */
export function now(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

export class NetworkSwarm {
  readonly nodes: NetworkNode[] = [];
  readonly names: Record<Prefix, string[]> = { 'ring-': [], 'once-': [], 'stored-': [] };
  /** The durations measured during the scenario, in milliseconds. */
  readonly times: Record<string, number> = {};
  /** Nodes that were paused or blocked, and therefore couldn't enforce their calls' deadlines. */
  readonly stalled = new Set<number>();
  private readonly folder = mkdtempSync(join(tmpdir(), 'nestjs-swarm-network-'));
  private started = 0;
  private server: DatabaseServer | undefined;
  private databaseAddress = '';

  private constructor(
    readonly network: Laboratory,
    private readonly size: number,
    /** The number of node addresses. The database, if any, gets the next one. */
    private readonly room: number,
  ) {}

  /**
   * Starts a cluster of `count` nodes with quorum size `size`, on a network with addresses for `room` nodes.
   */
  static async boot(
    count: number,
    { size, room = count, store }: { size: number; room?: number; store?: 'postgres' | 'redis' | undefined },
  ): Promise<NetworkSwarm> {
    const swarm = new NetworkSwarm(await Laboratory.open(room + Number(store !== undefined)), size, room);
    try {
      if (store) await swarm.startDatabase(store);
      await swarm.startAll(Array.from({ length: count }, (_, index) => index));
    } catch (error) {
      await swarm.end();
      throw error;
    }
    return swarm;
  }

  get alive(): NetworkNode[] {
    return this.nodes.filter(({ isAlive }) => isAlive);
  }

  get allNames(): string[] {
    return Object.values(this.names).flat();
  }

  /** The database's index in the network. */
  get database(): number {
    return this.room;
  }

  /**
   * The history files, in which each process records the messages that it started and the replies that it
   * accepted.
   */
  get histories(): string[] {
    return readdirSync(this.folder).map((file) => join(this.folder, file));
  }

  node(index: number): NetworkNode {
    const node = this.nodes.find((one) => one.index === index);
    if (!node) throw new Error(`node ${index} was never started`);
    return node;
  }

  idOf(index: number): string {
    return `node@${this.network.address(index)}:${PORT}`;
  }

  ask<T>(index: number, op: string, ...args: unknown[]): Promise<T> {
    return this.node(index).app.ask<T>(op, ...args);
  }

  /** Sends a command to every live node. */
  all<T>(op: string, ...args: unknown[]): Promise<T[]> {
    return Promise.all(this.alive.map(({ app }) => app.ask<T>(op, ...args)));
  }

  /**
   * Starts or restarts a node's process, and resolves once it has booted.
   *
   * @param pausing a member that is paused right before the node starts to join
   */
  async start(index: number, { pausing }: { pausing?: number } = {}): Promise<void> {
    const { network } = this;
    if (pausing !== undefined) this.stalled.add(pausing);
    const peers = Array.from({ length: this.room }, (_, peer) => `${network.address(peer)}:${PORT}`);
    const env = {
      CLUSTER: 'network',
      ADDRESS: network.address(index),
      PORT: String(PORT),
      PEERS: peers.filter((_, peer) => peer !== index).join(','),
      SIZE: String(this.size),
      HISTORY: join(this.folder, `${this.started++}.jsonl`),
      DATABASE: this.databaseAddress,
      ...(pausing !== undefined && { PAUSE_PID: String(this.node(pausing).app.pid) }),
    };
    const app = await AppProcess.start('network.app', env, [], network.launcher(index));
    const known = this.nodes.find((node) => node.index === index);
    if (known) Object.assign(known, { app, isAlive: true });
    else this.nodes.push({ index, app, isAlive: true });
  }

  /** Starts several nodes concurrently, and resolves once they all see each other as up. */
  async startAll(indexes: readonly number[]): Promise<void> {
    const booted = await Promise.allSettled(indexes.map((index) => this.start(index)));
    for (const one of booted) if (one.status === 'rejected') throw one.reason;
    await this.allUp();
  }

  async kill(index: number): Promise<void> {
    const node = this.node(index);
    node.isAlive = false;
    await node.app.end('SIGKILL');
  }

  /** Shuts a node down gracefully, and waits for its process to exit. */
  async terminate(index: number): Promise<void> {
    const node = this.node(index);
    node.isAlive = false;
    await node.app.terminate();
  }

  pause(index: number): void {
    this.stalled.add(index);
    this.node(index).app.signal('SIGSTOP');
  }

  wake(index: number): void {
    this.node(index).app.signal('SIGCONT');
  }

  /**
   * Registers `count` more workers of each type (`ring-0`, `once-0`, and so on), spreading the requests
   * across all nodes.
   */
  async register(count: number): Promise<void> {
    for (const prefix of ['ring-', 'once-', ...(this.server ? (['stored-'] as const) : [])] as const) {
      const first = this.names[prefix].length;
      const names = Array.from({ length: count }, (_, index) => `${prefix}${first + index}`);
      const width = this.alive.length;
      await Promise.all(
        this.alive.map(({ app }, part) =>
          app.ask(
            'register',
            names.filter((_, index) => index % width === part),
            PATIENCE_MS,
          ),
        ),
      );
      this.names[prefix].push(...names);
    }
  }

  /** Registers a name through one node, and adds it to the names that the final checks expect. */
  async registerOn(index: number, name: string): Promise<void> {
    await this.ask(index, 'register', [name], PATIENCE_MS);
    const names = this.names[name.startsWith('once-') ? 'once-' : 'ring-'];
    if (!names.includes(name)) names.push(name);
  }

  /** Makes every node send `add` calls to each worker in turn, until the final checks stop the load. */
  async startLoad(everyMs = 10): Promise<void> {
    const { 'ring-': rings, 'once-': onces, 'stored-': stored } = this.names;
    const names = rings.flatMap((ring, index) => [ring, onces[index], stored[index]]);
    await this.all(
      'startLoad',
      names.filter((name) => name !== undefined),
      everyMs,
    );
  }

  /** Returns the name of a worker of this type that the node hosts. */
  async nameOn(index: number, prefix: Prefix): Promise<string> {
    const hosted = await this.ask<Array<{ name: string }>>(index, 'hosted');
    const found = hosted.find(({ name }) => name.startsWith(prefix));
    if (!found) throw new Error(`${this.idOf(index)} hosts no ${prefix} worker`);
    return found.name;
  }

  /** Makes a call from a node, with a timeout that only catches hangs. */
  call(from: number, name: string, pattern = 'add', data?: unknown): Promise<Reading> {
    return this.ask(from, 'call', name, pattern, data, PATIENCE_MS);
  }

  /**
   * Waits until every worker of this type has replied to the node, and returns the milliseconds elapsed since
   * `since`.
   */
  async reached(from: number, prefix: Prefix, since: number): Promise<number> {
    await this.ask(from, 'reach', this.names[prefix], PATIENCE_MS);
    return now() - since;
  }

  async events(index: number, type: string): Promise<EventSeen[]> {
    const seen = await this.ask<EventSeen[]>(index, 'events');
    return seen.filter((event) => event.type === type);
  }

  /** Waits for a node to emit an event of this type, optionally after `since` or about a specific `node`. */
  async until(
    index: number,
    type: string,
    { since = 0, node }: { since?: number; node?: number } = {},
  ): Promise<EventSeen> {
    let seen: EventSeen | undefined;
    const isSeen = async (): Promise<boolean> => {
      const events = await this.events(index, type);
      seen = events.find(
        (event) => event.since >= since && (node === undefined || event.node === this.idOf(node)),
      );
      return seen !== undefined;
    };
    await waitUntil(isSeen, `${this.idOf(index)} emits ${type}`, PATIENCE_MS);
    return seen!;
  }

  /** Returns the status of node `other` as seen by node `index`, or `undefined` if it's unknown there. */
  async statusOf(index: number, other: number): Promise<string | undefined> {
    const nodes = await this.ask<Array<{ id: string; status: string }>>(index, 'nodes');
    return nodes.find(({ id }) => id === this.idOf(other))?.status;
  }

  inspect(index: number): Promise<SwarmSnapshot> {
    return this.ask(index, 'inspect');
  }

  /** Runs `cause`, and resolves once the node has begun another handoff. */
  async movesAfter(index: number, cause: () => Promise<void>): Promise<void> {
    const packs = (): Promise<number> => this.ask(index, 'packs');
    const before = await packs();
    await cause();
    await waitUntil(async () => (await packs()) > before, `${this.idOf(index)} hands off`, PATIENCE_MS);
  }

  /** Waits until every live node sees exactly the live nodes, all with status `up`. */
  async allUp(): Promise<void> {
    const expected = this.alive.map(({ index }) => `${this.idOf(index)} up`).sort();
    const isSeen = async (): Promise<boolean> => {
      const views = await this.all<Array<{ id: string; status: string }>>('nodes');
      return views.every((view) => {
        const seen = view.map(({ id, status }) => `${id} ${status}`).sort();
        return seen.length === expected.length && seen.every((node, index) => node === expected[index]);
      });
    };
    await waitUntil(isSeen, 'every node sees all others up', PATIENCE_MS);
  }

  async end(): Promise<void> {
    await Promise.all(this.nodes.map(({ app }) => app.end('SIGKILL')));
    await this.server?.end();
    await this.network.close();
    rmSync(this.folder, { recursive: true, force: true });
  }

  private async startDatabase(kind: 'postgres' | 'redis'): Promise<void> {
    const { network, database } = this;
    const place = { host: network.address(database), launcher: network.launcher(database) };
    this.server = await DatabaseServer[kind](place);
    this.databaseAddress = `${kind}:${this.server.host}:${this.server.port}`;
  }

  /** Returns the output of every process, for failure messages. */
  output(): string {
    return this.nodes.map(({ index, app }) => `--- ${this.idOf(index)}\n${app.output}`).join('\n');
  }
}
