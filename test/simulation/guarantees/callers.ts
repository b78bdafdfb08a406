// Sends messages through the nodes that are ready, as a load balancer would, and records what their callers see.
import { seededRandom } from '../../../lib/common/runtime/virtual-runtime.js';
import type { SwarmRegistry, WorkerRef } from '../../../lib/index.js';
import { idOf } from './ledger.js';
import { type Plan, REFUSAL } from './plan.js';
import type { Node, World } from './world.js';

export interface Call {
  readonly id: number;
  readonly name: string;
  /** A handler's pattern, or `cast`, `unregister`, or `restart`. */
  readonly pattern: string;
  /** Identifies the caller's process. */
  readonly node: object;
  readonly sentAt: number;
  /** Set if the call was sent right after a block of its node's event loop, to the time when that block began. */
  readonly blockedSince?: number | undefined;
  /** For `remove`, the ID of the entry. */
  readonly target?: number | undefined;
  /** Set if the caller has received a reply. */
  acknowledgedAt?: number;
  /** Set if the call has ended without being acknowledged. */
  failedAt?: number;
  /** True if the handler has refused the call. That is neither an acknowledgment nor an error. */
  isRefused?: boolean;
  /** True if the caller got a `CallInterruptedError`, so the call must never take effect. */
  isInterrupted?: boolean;
  /** True if the caller was told that the worker doesn't exist. */
  isNotFound?: boolean;
  /** For `read`, the IDs of the entries. */
  seen?: number[];
  /** Set if the call failed while its own node was running normally. */
  error?: string;
}

/** The patterns whose reply acknowledges an entry. */
export const PUTS = ['put', 'slowPut', 'tryPut', 'announce'];

const CLERKS = 4;
/** On a slow node, a handler can take three blocks, so a longer queue would be refused as an overload even at rest. */
const MAX_PENDING = 8;

export class Callers {
  readonly calls: Call[] = [];
  readonly names: string[];
  /** True while callers may send changes. */
  isLoaded = true;
  private readonly random: () => number;
  private readonly paused = new Set<Node>();
  /** The entries and workers that a caller has deleted. Each is deleted only once. */
  private readonly deleted = new Set<number | string>();
  /** The workers that have acknowledged an entry. */
  private readonly created = new Set<string>();

  /** @param timeoutMs replaces the default timeout */
  constructor(
    private readonly world: World,
    private readonly plan: Plan,
    private readonly seed: number,
    private readonly timeoutMs: number | undefined,
  ) {
    this.random = seededRandom(seed ^ 0x10ad);
    this.names = Array.from({ length: Number(plan.workers) || 8 }, (_, index) => this.nameAt(index));
  }

  /** Sends a random message. */
  sendAny(): void {
    const { plan, names, random } = this;
    if (plan.workers === 'new' && random() < 0.3) names.push(this.nameAt(names.length));
    const name = this.anyOf(plan.workers === 'new' ? names.slice(-4) : names)!;
    if (plan.slow !== 'none' && plan.handler !== 'sync' && this.pendingFor(name) >= MAX_PENDING) return;
    const choice = random();
    if (plan.restarts === 'yes' && random() < 0.1) void this.send(name, 'restart');
    if (choice < 0.1 && this.deleteFrom(name)) return;
    if (choice < 0.3) void this.send(name, 'read');
    else if (plan.clerk !== 'none' && random() < 0.25) void this.send(name, 'order');
    else if (plan.refusals !== 'none' && random() < 0.4) void this.tryPut(name);
    else if (choice < 0.6 && plan.writer !== 'none' && plan.writer !== 'ticks')
      void this.send(name, plan.writer);
    else if (choice > 0.85 && plan.casts === 'yes') void this.send(name, 'cast');
    else void this.send(name, plan.handler === 'sync' ? 'put' : 'slowPut');
  }

  /** Sends several messages within a few milliseconds, so that some are in flight when a fault hits. */
  async burst(): Promise<void> {
    for (let sent = 0; sent < 12; sent++) {
      this.sendAny();
      await this.world.sleep(2 * this.random());
    }
  }

  /** Called when a node is paused. Its own calls may then time out. */
  nodePaused(node: Node): void {
    this.paused.add(node);
  }

  /** Resolves once the call has ended, or with `undefined` if no node is ready. It never resolves if its node exits first. */
  async send(name: string, pattern: string, target?: number): Promise<Call | undefined> {
    const { world, calls } = this;
    const node = this.anyReadyNode();
    if (!node) return undefined;
    const blockedSince = node.blocks > 0 ? node.blockedAt : undefined;
    // A busy node reads a request only between two blocks.
    if (node.blocks > 0) await node.sleep(0);
    const call: Call = { id: calls.length, name, pattern, node, target, sentAt: world.now, blockedSince };
    calls.push(call);
    let outcome = 'ok';
    try {
      const reply = await this.invoke(node, call);
      if (node.isGone) return call;
      if (reply === REFUSAL) throw new Error(REFUSAL);
      if (PUTS.includes(pattern)) this.created.add(name);
      if (pattern === 'read') call.seen = (reply as string[]).map(idOf);
      if (pattern !== 'cast' && reply !== false) call.acknowledgedAt = world.now;
    } catch (error) {
      outcome = String(error);
      call.isNotFound = error instanceof node.library.WorkerNotFoundError;
      call.isInterrupted = (error as { code?: unknown }).code === 'ERR_SWARM_CALL_INTERRUPTED';
      if (outcome.includes(REFUSAL)) call.isRefused = true;
      else if (call.isNotFound && pattern === 'read' && this.plan.refs === 'existing') call.seen = [];
      else if (!node.isStopping && !node.isGone && !this.paused.has(node)) call.error = outcome;
    }
    if (call.acknowledgedAt === undefined) call.failedAt = world.now;
    world.log(
      `call ${call.id} from n${node.port} at ${call.sentAt.toFixed(0)}, ${pattern} "${name}" ${target ?? ''}: ${outcome}`,
    );
    return call;
  }

  /** After a refusal, gives the worker a chance to forget it, and then changes the state so that the call would succeed. */
  private async tryPut(name: string): Promise<void> {
    if (!(await this.send(name, 'tryPut'))?.isRefused) return;
    await this.world.sleep(3_000 * this.random());
    if (this.isLoaded && this.plan.restarts === 'yes') await this.send(name, 'restart');
    if (this.isLoaded) await this.send(name, 'put');
  }

  private invoke({ app, library }: Node, call: Call): unknown {
    const { id, name, pattern, target } = call;
    const registry = app!.get(library.SwarmRegistry);
    if (pattern === 'unregister') return registry.unregister(name);
    if (pattern === 'restart') return registry.restart(name);
    const plain = this.refFor(registry, call);
    // A user's calls have their own keys and replies.
    const ledger = id % 3 === 0 ? plain.as({ id: 'ada' }) : plain;
    if (pattern === 'cast') return ledger.cast('put', id);
    const hasKey = this.plan.calls === 'keyed' && pattern !== 'fail';
    return ledger.call(pattern, pattern === 'order' ? { id, name } : (target ?? id), {
      timeoutMs: this.timeoutMs,
      ...(hasKey && { idempotencyKey: `key-${id}` }),
    });
  }

  private pendingFor(name: string): number {
    const isPending = (call: Call): boolean =>
      (call.acknowledgedAt ?? call.failedAt) === undefined && !(call.node as Node).isGone;
    return this.calls.filter((call) => call.name === name && isPending(call)).length;
  }

  private refFor(registry: SwarmRegistry, { id, name, pattern }: Call): WorkerRef {
    if (pattern === 'order') return registry.ref(`clerk-${this.nameAt(id % CLERKS)}`, 'Clerk');
    const mayCreate = pattern !== 'read' && (!this.created.has(name) || this.deleted.has(name));
    return this.plan.refs === 'ref' || mayCreate
      ? registry.ref(name, 'Ledger')
      : registry.existing(name, 'Ledger');
  }

  /** Deletes an entry or the whole worker, if the plan says so. Returns false if it didn't. */
  private deleteFrom(name: string): boolean {
    const { plan, calls, deleted } = this;
    if (plan.deletes === 'workers' && !deleted.has(name)) {
      deleted.add(name);
      void this.send(name, 'unregister');
      return true;
    }
    const isEntry = ({ id, pattern, acknowledgedAt }: Call): boolean =>
      acknowledgedAt !== undefined && PUTS.includes(pattern) && !deleted.has(id);
    const entry = plan.deletes === 'entries' && calls.find((call) => call.name === name && isEntry(call));
    if (!entry) return false;
    deleted.add(entry.id);
    void this.send(name, 'remove', entry.id);
    return true;
  }

  /** The names depend on the seed, so that the runs place them differently. */
  private nameAt(index: number): string {
    return `w${this.seed % 97}-${index}`;
  }

  /** A health check is expensive, so this makes as few as it can. */
  anyReadyNode(): Node | undefined {
    const left = this.world.alive.filter(({ app, isStopping, isPaused }) => app && !isStopping && !isPaused);
    while (left.length > 0) {
      const [node] = left.splice(this.random() * left.length, 1);
      if (node!.isReady) return node;
    }
    return undefined;
  }

  private anyOf<T>(items: readonly T[]): T | undefined {
    return items[Math.floor(this.random() * items.length)];
  }
}
