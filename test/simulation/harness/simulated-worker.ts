import {
  type HandoffDecision,
  ignore,
  restart,
  resume,
} from '../../../lib/kernel/workers/api/handoff-decision.js';
import { wasNotHandled } from '../../../lib/kernel/workers/api/not-handled.error.js';
import type { Runtime } from '../../../lib/common/runtime/runtime.interface.js';
import { RowStatus } from '../../../lib/kernel/registry/row.js';
import {
  DEFAULT_SUPERVISION,
  type DieReason,
  type HandlerEntry,
  type WorkerDefinition,
} from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import type { SwarmContext } from '../../../lib/kernel/workers/api/swarm-context.js';
import type { WorkerContext } from '../../../lib/kernel/workers/api/worker-context.js';

/** Controls how a simulated worker starts and how it responds to a move. */
export interface StartPlan {
  /** How long `onWorkerStart` takes in milliseconds, or `hang` if it never returns. */
  readonly takesMs?: number | 'hang';
  readonly throws?: boolean;
  readonly handoff?: 'throws' | 'hangs' | 'ignores' | 'restarts' | 'end-throws' | 'end-hangs' | 'slow';
}

/** A name's row in its host's own log, which other nodes may not have read yet. */
export interface OwnRow {
  readonly node: string;
  readonly status: RowStatus;
  readonly type: string;
  readonly registration: string;
}

/** A message in flight. */
export interface SentMessage {
  /** Index of the sending node. */
  readonly sender: number;
  /** The worker's fencing token as the sender saw it, if the sender knew the worker. */
  readonly seenFence: number | undefined;
  /** Virtual time when the caller times out. */
  readonly until: number;
}

/**
 * Maximum time that a call can spend in transit, including partitions. That time isn't deducted from its
 * deadline.
 */
const TRAVEL_MS = 1_500;

/**
 * Records what the simulated workers do: where they run, which messages they handled, and which state must
 * survive.
 */
export class Activations {
  /** The workers whose last `end` hook has failed. They can only move with a deferred start, which then fails too. */
  readonly failingEnds = new Set<string>();
  /** The keys of the nodes that each name is running on. */
  readonly running = new Map<string, Set<string>>();
  /** For each name, the nodes where it has packed its state for a move and has handled nothing since. */
  private readonly packed = new Map<string, Set<string>>();
  readonly violations: string[] = [];
  /**
   * True if messages from one node to one worker must stay in order across moves. This is guaranteed only if
   * no node crashes.
   */
  keepsOrder = false;
  /**
   * The subset of `violations` about messages that were handled even though their error said they weren't.
   * These count even during a partition.
   */
  readonly falseRejections: string[] = [];
  readonly replicatedTypes = new Set<string>();
  /** The type of the worker that last handled a message for each name. */
  private readonly types = new Map<string, string | undefined>();
  /** How often each name's worker has called `fail()`. */
  private readonly failures = new Map<string, number>();
  private readonly handled = new Set<string>();
  /** Errors that claimed a message wasn't handled, by message token. */
  private readonly rejected = new Map<string, string>();
  /** The highest fencing token under which each name has handled a message. */
  private readonly fences = new Map<string, number>();
  /** How many times each name's state may have been lost. */
  private readonly losses = new Map<string, number>();
  private readonly handledIn = new Map<string, number>();
  private readonly messages = new Map<string, SentMessage & { readonly order: number }>();
  /** Each sender's last handled message, per target activation. */
  private readonly handledLast = new Map<string, number>();
  /** Names that a node was asked to unregister. */
  private readonly ending = new Set<string>();
  private readonly counted = new Map<string, { losses: number; acknowledged: number }>();

  constructor(
    private readonly now: () => number,
    /** Returns a name's rows in their hosts' own logs. */
    private readonly ownRows: (name: string) => readonly OwnRow[],
  ) {}

  started(name: string, node: string): void {
    add(this.running, name, node);
    this.checkSingle(name);
  }

  /**
   * Checks that the name isn't running twice. An activation that is only prepared for a move doesn't count,
   * because it handles no messages and may be left over from an aborted attempt.
   */
  checkSingle(name: string): void {
    const rows = this.ownRows(name);
    const living = [...(this.running.get(name) ?? [])];
    const lives = living.filter(
      (node) => rows.find((row) => row.node === node)?.status !== RowStatus.prepared,
    );
    const running = rows.filter(({ status }) => status === RowStatus.running).map(({ node }) => node);
    for (const nodes of [lives, running]) {
      if (nodes.length > 1)
        this.violations.push(`P1: at ${this.now().toFixed(0)} "${name}" lives on ${nodes.join(' and ')}`);
    }
  }

  /** Records that a worker has packed its state. It handles nothing until the move is decided. */
  statePacked(name: string, node: string): void {
    remove(this.running, name, node);
    add(this.packed, name, node);
  }

  /** Records a request to unregister the name. The caller may crash before it gets the reply. */
  unregisterRequested(name: string): void {
    this.ending.add(name);
  }

  ended(name: string, node: string, reason?: DieReason): void {
    if (reason === 'unregistered' && this.ending.has(name)) this.stateMayBeLost(name);
    remove(this.running, name, node);
    remove(this.packed, name, node);
  }

  nodeDied(node: string): void {
    for (const name of new Set([...this.running.keys(), ...this.packed.keys()])) {
      if (this.nodesOf(name).includes(node)) this.instanceLost(name);
      this.ended(name, node);
    }
  }

  /** Returns all nodes that have an instance of the worker. */
  nodesOf(name: string): string[] {
    return [...(this.running.get(name) ?? []), ...(this.packed.get(name) ?? [])];
  }

  /** Records that the message with this token is about to be sent. */
  sent(token: string, message: SentMessage): void {
    this.messages.set(token, { ...message, order: this.messages.size });
  }

  /** Reports a worker that exceeded its concurrency limit. */
  overlaps(name: string, node: string, busy: number): void {
    this.violations.push(
      `at ${this.now().toFixed(0)} "${name}" on ${node} handles ${busy} messages at a time`,
    );
  }

  handle(token: string, name: string, node: string, fence: number): void {
    this.checkTime(token, name);
    this.checkOrder(token, name, fence);
    if (this.handled.has(token)) this.violations.push(`a message was handled twice: ${token}`);
    this.handled.add(token);
    this.checkRejection(token);
    this.types.set(name, this.ownRows(name).find((row) => row.node === node)?.type);
    this.handledIn.set(token, this.losses.get(name) ?? 0);
    if (this.packed.get(name)?.has(node)) {
      remove(this.packed, name, node);
      add(this.running, name, node);
    }
    this.checkSingle(name);
    const newest = this.fences.get(name) ?? 0;
    if (fence < newest) {
      this.violations.push(
        `P1: at ${this.now().toFixed(0)} "${name}" on ${node} handled a message under fence ${fence} after one under ${newest}`,
      );
    }
    this.fences.set(name, Math.max(fence, newest));
  }

  /**
   * Records that a call failed. If the error says that the message wasn't handled, it must never be handled.
   */
  failed(token: string, error: unknown): void {
    if (!wasNotHandled(error)) return;
    this.rejected.set(token, String(error));
    this.checkRejection(token);
  }

  private checkRejection(token: string): void {
    const error = this.rejected.get(token);
    if (error === undefined || !this.handled.has(token)) return;
    const violation = `a message that failed as not handled was handled: ${token}, ${error}`;
    this.violations.push(violation);
    this.falseRejections.push(violation);
  }

  private checkTime(token: string, name: string): void {
    const late = this.now() - (this.messages.get(token)?.until ?? Infinity);
    if (late > TRAVEL_MS)
      this.violations.push(
        `P7: "${name}" handled ${token} ${late.toFixed(0)} ms after its caller had given it up`,
      );
  }

  /**
   * Checks that messages from one sender to one worker arrive in order, unless the worker has moved since the
   * sender looked it up.
   */
  private checkOrder(token: string, name: string, fence: number): void {
    const message = this.messages.get(token);
    if (!message || (message.seenFence !== fence && !this.keepsOrder)) return;
    const key = `${message.sender} ${name} ${this.keepsOrder ? '' : fence}`;
    const last = this.handledLast.get(key) ?? -1;
    if (message.order < last)
      this.violations.push(
        `order: at ${this.now().toFixed(0)} "${name}" handled ${token} after one that the same node sent later`,
      );
    this.handledLast.set(key, Math.max(last, message.order));
  }

  /** Records that the caller received the reply to an addition. */
  acknowledged(token: string, name: string): void {
    const losses = this.losses.get(name) ?? 0;
    if (this.handledIn.get(token) !== losses) return;
    const counted = this.counted.get(name);
    this.counted.set(name, {
      losses,
      acknowledged: counted?.losses === losses ? counted.acknowledged + 1 : 1,
    });
  }

  /** Records that a worker has stopped without handing off its state. That's no excuse if the state is replicated. */
  instanceLost(name: string): void {
    if (!this.replicatedTypes.has(this.types.get(name) ?? '')) this.stateMayBeLost(name);
  }

  /** Records a call of `fail()`. Beyond its restart limit, the worker is deleted. */
  workerFailed(name: string): void {
    const failures = (this.failures.get(name) ?? 0) + 1;
    this.failures.set(name, failures);
    if (failures > DEFAULT_SUPERVISION.maxRestarts) this.stateMayBeLost(name);
    else this.instanceLost(name);
  }

  /** Records that the name's state may be lost whatever its type is, for example because it was unregistered. */
  stateMayBeLost(name: string): void {
    this.losses.set(name, (this.losses.get(name) ?? 0) + 1);
  }

  /** Returns the minimum number of additions that the worker's state must contain. */
  minTotal(name: string): number {
    const counted = this.counted.get(name);
    return counted?.losses === (this.losses.get(name) ?? 0) ? counted.acknowledged : 0;
  }
}

export class SimulatedWorker {
  name = '';
  total = 0;
  plan: StartPlan = {};
  /** The number of handlers currently running. */
  busy = 0;
  /** True if the worker has started successfully and hasn't stopped. */
  live = false;
}

/** Returns the default worker types of a simulated application. */
export function simulatedWorkers(
  activations: Activations,
  runtime: Runtime,
  node: string,
  concurrency = 1,
): ReadonlyMap<string, WorkerDefinition> {
  const later = (ms: number): Promise<void> => new Promise((resolve) => runtime.after(ms, resolve));
  const handlers: Record<string, HandlerEntry> = {
    add: {
      accepts: 'message',
      invoke(instance, payload, context: SwarmContext) {
        const worker = instance as SimulatedWorker;
        activations.handle(String(payload), worker.name, node, context.worker.fence);
        return ++worker.total;
      },
    },
    'slow-add': {
      accepts: 'message',
      async invoke(instance, payload, context: SwarmContext) {
        const worker = instance as SimulatedWorker;
        activations.handle(String(payload), worker.name, node, context.worker.fence);
        await later(30);
        return ++worker.total;
      },
    },
    total: { accepts: 'message', invoke: (instance) => (instance as SimulatedWorker).total },
    slow: {
      accepts: 'message',
      invoke: (_, payload) => later(Number(payload)).then(() => 'done'),
    },
    hang: { accepts: 'message', invoke: () => new Promise(() => undefined) },
    fail: {
      accepts: 'message',
      invoke: () => {
        throw new Error('no');
      },
    },
    breakDown: {
      accepts: 'message',
      invoke(instance, _, context: SwarmContext) {
        activations.workerFailed((instance as SimulatedWorker).name);
        context.worker.fail(new Error('broken'));
      },
    },
    where: { accepts: 'message', invoke: () => node },
    note: {
      accepts: 'event',
      invoke(instance, payload, context: SwarmContext) {
        activations.handle(String(payload), (instance as SimulatedWorker).name, node, context.worker.fence);
      },
    },
    hear: {
      accepts: 'event',
      invoke(instance, payload, context: SwarmContext) {
        const { name } = instance as SimulatedWorker;
        activations.handle(`${String(payload)} for ${name}`, name, node, context.worker.fence);
      },
    },
  };
  const watched = Object.fromEntries(
    Object.entries(handlers).map(([pattern, entry]) => [
      pattern,
      fewAtATime(concurrency, entry, ({ name, busy }) => activations.overlaps(name, node, busy)),
    ]),
  );
  const definition: WorkerDefinition = {
    type: 'Counter',
    concurrency,
    mailboxLimit: undefined,
    create: () => new SimulatedWorker(),
    async start(instance, context: WorkerContext, args) {
      const worker = instance as SimulatedWorker;
      worker.plan = (args ?? {}) as StartPlan;
      const { takesMs = 0, throws = false } = worker.plan;
      worker.name = context.name;
      if (takesMs === 'hang') await new Promise(() => undefined);
      else if (takesMs > 0) await later(takesMs);
      if (throws) throw new Error('the start throws');
      if (context.signal.aborted) return;
      worker.live = true;
      activations.started(context.name, node);
    },
    async begin(instance): Promise<HandoffDecision<unknown>> {
      const { name, plan, total } = instance as SimulatedWorker;
      if (plan.handoff === 'throws') throw new Error('begin throws');
      if (plan.handoff === 'hangs') await new Promise(() => undefined);
      if (plan.handoff === 'slow') await later(300);
      if (plan.handoff === 'ignores') return ignore();
      // The worker may have been unregistered and stopped during a slow `begin`.
      if ((instance as SimulatedWorker).live) activations.statePacked(name, node);
      if (plan.handoff !== 'restarts') return resume(total);
      activations.instanceLost(name);
      return restart();
    },
    async end(instance, state) {
      const worker = instance as SimulatedWorker;
      if (worker.plan.handoff?.startsWith('end-')) activations.failingEnds.add(worker.name);
      if (worker.plan.handoff === 'end-throws') throw new Error('end throws');
      if (worker.plan.handoff === 'end-hangs') await new Promise(() => undefined);
      activations.failingEnds.delete(worker.name);
      worker.total = Number(state);
    },
    stay(instance, state) {
      (instance as SimulatedWorker).total = Number(state);
    },
    conflict(instance, state) {
      (instance as SimulatedWorker).total += Number(state);
    },
    die(instance, reason) {
      const worker = instance as SimulatedWorker;
      if (worker.live) activations.ended(worker.name, node, reason);
      worker.live = false;
    },
    handler: (pattern) => watched[pattern],
  };
  return new Map([[definition.type, definition]]);
}

/** Wraps a handler to report a worker that runs more than `most` handlers at a time. */
function fewAtATime(
  most: number,
  entry: HandlerEntry,
  overlaps: (worker: SimulatedWorker) => void,
): HandlerEntry {
  return {
    ...entry,
    invoke(instance, payload, context) {
      const worker = instance as SimulatedWorker;
      if (++worker.busy > most) overlaps(worker);
      const ended = (): void => {
        worker.busy--;
      };
      try {
        const answer: unknown = entry.invoke(instance, payload, context);
        if (answer instanceof Promise) return answer.finally(ended);
        ended();
        return answer;
      } catch (error) {
        ended();
        throw error;
      }
    },
  };
}

/** Returns an object and a definition to pass to `registerLocal`. */
export function pinnedWorker(node: string, name: string): { definition: WorkerDefinition; instance: object } {
  const definition: WorkerDefinition = {
    type: 'Pinned',
    concurrency: 1,
    mailboxLimit: undefined,
    create: () => ({}),
    handler: (pattern) => (pattern === 'where' ? { accepts: 'message', invoke: () => node } : undefined),
  };
  return { definition, instance: { name } };
}

function add(map: Map<string, Set<string>>, name: string, node: string): void {
  map.set(name, (map.get(name) ?? new Set()).add(node));
}

function remove(map: Map<string, Set<string>>, name: string, node: string): void {
  const nodes = map.get(name);
  nodes?.delete(node);
  if (nodes?.size === 0) map.delete(name);
}
