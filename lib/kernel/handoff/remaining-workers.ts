// Winds down the workers that a leaving node can't hand off, which on the last node means all of them. Before
// they're stopped, they finish their messages, save their state, and send their replies.
import { messageOf } from '../../common/errors/thrown.js';
import { runSliced } from '../../common/runtime/slices.js';
import { isHiddenType } from '../../protocol/hidden-types.js';
import type { Row } from '../registry/row.js';
import type { HandoffParts } from './handoff-parts.js';
import type { LastCallers } from './last-callers.js';
import type { LastSteps } from './last-steps.js';
import { delay } from '../../common/runtime/backoff.js';

/**
 * How often to check whether the node is idle. Polling is needed because work passes through the router,
 * starts, mailboxes, and saves, so no single event signals that it's done.
 */
const CHECK_MS = 5;
/** Each round carries the messages of `sleep` hooks one worker further. Hooks that send in a circle would never finish. */
const MAX_HOOK_ROUNDS = 10;

/**
 * What happens to the state of a worker that wasn't handed off:
 *
 * - `safe`: it's in the store, or the worker has no state.
 * - `replicated`: another node restarts the worker from a replica, which waits for one that has the class.
 * - `unsaved`: the latest changes didn't reach the store.
 * - `lost`: it existed only in this process.
 */
export type StateFate = 'safe' | 'replicated' | 'unsaved' | 'lost';

export interface RemainingWorkersParts extends Pick<
  HandoffParts,
  | 'runtime'
  | 'membership'
  | 'host'
  | 'durability'
  | 'idleWaiters'
  | 'isStored'
  | 'typeLogger'
  | 'hostedReplicas'
> {
  /** True if messages are waiting for their worker, or workers are starting. */
  hasQueuedWork(): boolean;
}

export class RemainingWorkers {
  /** True while only workers may send messages, so that the node becomes idle even under load. */
  isFinishing = false;
  /** True once workers have been stopped here. They can't restart elsewhere until this node is gone. */
  haveStopped = false;

  constructor(private readonly parts: RemainingWorkersParts) {}

  /**
   * True if this node hosts workers, and no node that is staying in the cluster provides any of the same
   * worker classes.
   */
  get isLastHost(): boolean {
    const { members } = this.parts.membership;
    const { hosting, types } = members.self.info;
    const classes = types.filter((type) => !isHiddenType(type));
    const provided = classes.length > 0 ? classes : types;
    return hosting && provided.length > 0 && !provided.some((type) => this.hasOtherHost(type));
  }

  /** True if a node that's staying provides this type. */
  hasOtherHost(type: string): boolean {
    const { members } = this.parts.membership;
    return members
      .ring()
      .some((member) => member !== members.self && member.info.hosting && member.info.types.includes(type));
  }

  /** True if a worker of this type can continue after this node is gone. */
  survives(type: string): boolean {
    return this.parts.isStored(type) || this.hasOtherHost(type);
  }

  /**
   * Keeps serving callers while new requests are expected, lets the running requests and steps finish, and then waits until every
   * accepted message has been handled, and runs the `sleep` hooks. Meanwhile, only workers can send messages. Each wait uses at
   * most half of the remaining time.
   *
   * @param isNeeded returns false once a node has joined that can take the workers
   */
  async finishMessages(
    callers: LastCallers,
    steps: LastSteps,
    deadline: number,
    isNeeded: () => boolean,
  ): Promise<void> {
    const { runtime, idleWaiters, host } = this.parts;
    await idleWaiters.waitFor(deadline, () => !callers.areExpected || !isNeeded());
    if (isNeeded()) callers.close();
    // A long poll must not use up the time for the saves.
    await idleWaiters.waitFor((runtime.now() + deadline) / 2, () => !callers.areFinishing || !isNeeded());
    steps.close();
    await idleWaiters.waitFor(deadline, () => !steps.areRunning || !isNeeded());
    const until = (runtime.now() + deadline) / 2;
    // Tasks, timers, and reminders keep sending messages, so the node would never become idle.
    if (isNeeded()) host.interruptTasks();
    await this.whenQuiet(until, isNeeded);
    await this.runSleepHooks((runtime.now() + deadline) / 2, isNeeded);
  }

  private async whenQuiet(until: number, isNeeded: () => boolean): Promise<void> {
    const { runtime, host, hasQueuedWork } = this.parts;
    const isBusy = (): boolean =>
      hasQueuedWork() || host.inspect().waiting > 0 || host.busyWorker() !== undefined;
    while ((this.isFinishing = isNeeded()) && isBusy() && runtime.now() < until)
      await delay(runtime, CHECK_MS);
  }

  /** A hook may send messages, so all workers keep running, and one that has got a message runs its hook again. */
  private async runSleepHooks(until: number, isNeeded: () => boolean): Promise<void> {
    const { runtime, host } = this.parts;
    for (let round = 0; round < MAX_HOOK_ROUNDS && isNeeded() && runtime.now() < until; round++) {
      const names = host.unflushedWorkers();
      if (names.length === 0) return;
      await this.forEach(names, until, (name) => host.runSleepHook(name));
      await this.whenQuiet(until, isNeeded);
    }
  }

  /**
   * Pauses each worker, waits for its running handlers, and saves its state fields, including changes made by timers.
   *
   * @param deadline the end of the wait for handlers
   * @param until when to give up, because stopping the workers takes time too
   */
  async save(rows: readonly Row[], deadline: number, until: number): Promise<void> {
    const { runtime, host } = this.parts;
    host.interruptTasks();
    // Only some classes lack another host, so `finishMessages` hasn't run.
    if (!this.isFinishing)
      await this.forEach(host.unflushedWorkers(), (runtime.now() + until) / 2, (name) =>
        host.runSleepHook(name),
      );
    await this.forEach(rows, until, (row) => this.saveOne(row, deadline));
  }

  private async forEach<T>(
    items: readonly T[],
    until: number,
    work: (item: T) => Promise<void>,
  ): Promise<void> {
    const { runtime, idleWaiters } = this.parts;
    let pending = items.length;
    let isOver = false;
    const finished = (): void => void (--pending === 0 && idleWaiters.recheck());
    runSliced(runtime, items, (item) => !isOver && void work(item).then(finished));
    await idleWaiters.waitFor(until, () => pending === 0);
    isOver = true;
  }

  /** Pauses a worker. It counts as idle once its handlers have returned and their changes are saved. */
  private whenIdle(name: string, deadline: number): boolean | Promise<boolean> {
    return this.parts.host.pause(name, Math.max(0, deadline - this.parts.runtime.now()));
  }

  /**
   * Returns what will happen to a worker's state. Must be called before the worker is stopped.
   *
   * @param wasSuspended true if it was already suspended when the drain began
   */
  fateOf(row: Row, wasSuspended: boolean): StateFate {
    const { name, type, node, registration, replicaNodes, outlivesNode, isSuspended } = row;
    const { host, isStored, membership, hostedReplicas } = this.parts;
    const state = host.stateOf(name);
    if (state && isStored(type)) return state.isSaved ? 'safe' : 'unsaved';
    const isAnyHostStaying = membership.members.ring().some(({ info }) => info.hosting && info.id !== node);
    const { begin, fields = [], isReplicated } = host.definition(type) ?? {};
    // A suspended worker's only state in memory is passed on as spares, which its row doesn't list.
    const hasState = fields.length > 0 || hostedReplicas.find(name, registration) !== undefined;
    const hasSpares = isSuspended && isReplicated && !isStored(type) && hasState;
    if (isSuspended && wasSuspended && !hasSpares) return 'safe';
    const hasReplicas = hasSpares || replicaNodes.some((other) => other !== node);
    if (outlivesNode && isAnyHostStaying && hasReplicas) return 'replicated';
    // A worker that is still starting hasn't changed its stored state.
    if (isStored(type) && fields.length > 0) return 'safe';
    // A singleton's hook hands over no data.
    const hasData = begin !== undefined && !isHiddenType(type);
    return hasData || hasSpares || fields.length > 0 || host.remindersOf(name).length > 0 ? 'lost' : 'safe';
  }

  private async saveOne({ name, type, isRunning }: Row, deadline: number): Promise<void> {
    const { host, durability, typeLogger } = this.parts;
    if (!isRunning || !(await this.whenIdle(name, deadline)) || !host.stateOf(name)) return;
    host.handOver(name);
    try {
      host.packFields(name);
    } catch (error) {
      typeLogger.warn(type, `${type} "${name}" is stopping without its latest changes: ${messageOf(error)}`);
    }
    if (host.stateOf(name)?.isSaved) await durability.verifySaved(name);
    await this.whenIdle(name, deadline);
  }
}
