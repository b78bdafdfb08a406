// The clients of a history test. They send calls through every node that is ready, and record each one.
import { setTimeout as passed } from 'node:timers/promises';
import type { Version } from '../../../e2e/apps/history/version.js';
import { now, PATIENCE_MS } from '../../support/network-swarm.js';
import { waitUntil } from '../../../support/wait-until.js';
import type { Choices } from './choices.js';
import type { Cluster, ClusterNode } from './cluster.js';
import type { Call, Pattern, Request } from './history.js';

const NAMES = [
  ...Array.from({ length: 8 }, (_, index) => `list-${index}`),
  ...Array.from({ length: 4 }, (_, index) => `sleepy-${index}`),
];
/** A new name is used this often, so that faults also interrupt registrations. */
const NEW_NAME_EVERY_MS = 2_000;
const PATTERNS: readonly Pattern[] = [
  'append',
  'append',
  'append',
  'slowAppend',
  'read',
  'read',
  'read',
  'peek',
];
/** Limits the reads, and separately the writes, that wait for one worker on one node. */
const MAX_PENDING = 2;
const MAX_KEY_ATTEMPTS = 6;

export class Clients {
  /** The calls that have ended. */
  readonly calls: Call[] = [];
  /** True while the background load doesn't write. */
  private holdsWrites = false;
  private readonly names = new Set(NAMES);
  private readonly pending = new Set<{ readonly lane: string; readonly isWrite: boolean }>();
  private timer: NodeJS.Timeout | undefined;
  private lastItem = 0;

  constructor(
    private readonly cluster: Cluster,
    private readonly choices: Choices,
  ) {}

  /** Starts the background load. On a busy machine, the rate is lower. */
  start(callsPerSecond: number): void {
    const startedAt = now();
    this.timer = setInterval(() => {
      const newName = `new-${Math.floor((now() - startedAt) / NEW_NAME_EVERY_MS)}`;
      void this.sendAny(this.choices.anyOf([...NAMES, newName]));
    }, 1_000 / callsPerSecond);
  }

  /** Stops the background load, and waits for its calls to end. */
  async stop(): Promise<void> {
    clearInterval(this.timer);
    this.timer = undefined;
    await waitUntil(() => this.pending.size === 0, 'every call has ended', PATIENCE_MS);
  }

  /** Runs `work` at a time when no write is in flight. */
  async betweenWrites(work: () => Promise<void>): Promise<void> {
    this.holdsWrites = true;
    await waitUntil(
      () => ![...this.pending].some(({ isWrite }) => isWrite),
      'every write has ended',
      PATIENCE_MS,
    );
    await work();
    this.holdsWrites = false;
  }

  /** Calls every worker through any of these nodes, until each one has replied. */
  async reachAll(pattern: Pattern, nodes: readonly ClusterNode[]): Promise<void> {
    const replies = async (name: string): Promise<boolean> =>
      (await this.send(this.choices.anyOf(nodes), this.request(name, pattern))).reply !== undefined;
    await Promise.all(
      [...this.names].map((name) => waitUntil(() => replies(name), `"${name}" replies`, PATIENCE_MS)),
    );
  }

  /** Returns the items of every worker. */
  async finals(): Promise<Record<string, number[]>> {
    const { app } = this.cluster.nodes[0]!;
    const dump = async (name: string) => [name, await app.ask<number[]>('call', name, 'dump')] as const;
    return Object.fromEntries(await Promise.all([...this.names].map(dump)));
  }

  private async sendAny(name: string): Promise<void> {
    const { choices, cluster, pending } = this;
    const request = this.request(name, choices.anyOf(PATTERNS));
    const isWrite = request.item !== undefined;
    const node = this.anyNode(isWrite);
    if (!node) return;
    const entry = { lane: `${node.label} ${name} ${isWrite}`, isWrite };
    if ([...pending].filter(({ lane }) => lane === entry.lane).length >= MAX_PENDING) return;
    pending.add(entry);
    const hasKey = isWrite && cluster.options.worker.retryCalls && choices.between(0, 1) < 0.2;
    await (hasKey ? this.sendWithKey(node, request) : this.send(node, request));
    pending.delete(entry);
  }

  /** Like the sender of a webhook, repeats a call through any node until it succeeds, and sometimes once more. */
  private async sendWithKey(first: ClusterNode, request: Request): Promise<void> {
    const { choices } = this;
    const keyed = { ...request, key: `key-${request.item}` };
    let missingReplies = choices.anyOf([1, 2]);
    let node: ClusterNode | undefined = first;
    for (let attempt = 0; attempt < MAX_KEY_ATTEMPTS && node && this.timer; attempt++) {
      if ((await this.send(node, keyed)).reply && --missingReplies === 0) return;
      await passed(choices.anyOf([0, 50, 1_500]));
      node = this.anyNode(true);
    }
  }

  private anyNode(isWrite: boolean): ClusterNode | undefined {
    if (isWrite && this.holdsWrites) return undefined;
    return this.choices.anyOf(
      this.cluster.nodes.filter((node) => node.isServing && !(isWrite && node.isReadOnly)),
    );
  }

  private request(name: string, pattern: Pattern): Request {
    return {
      name,
      pattern,
      ...((pattern === 'append' || pattern === 'slowAppend') && { item: ++this.lastItem }),
    };
  }

  private async send(node: ClusterNode, request: Request): Promise<Call> {
    const { name, pattern, item, key } = request;
    this.names.add(name);
    const call = { ...request, ...(await node.request<Version>('call', name, pattern, item, key)) };
    this.calls.push(call);
    return call;
  }
}
