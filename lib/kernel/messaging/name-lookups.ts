// Finds the workers that have no row on this node, because they're asleep, new, or just registered. A name has one lookup
// at a time, and its messages wait in order until a row arrives.
import {
  NoNodeAvailableError,
  OperationTimeoutError,
  ShuttingDownError,
  type SwarmError,
  WorkerNotFoundError,
} from '../../common/errors/index.js';
import { backoffMs, jitteredDelay } from '../../common/runtime/backoff.js';
import type { Runtime } from '../../common/runtime/runtime.interface.js';
import type { NodeId } from '../../protocol/node-info.js';
import type { RegistryCompleteness } from '../registry/registry-completeness.js';
import type { RegistryIndex } from '../registry/registry-index.js';
import type { Message } from '../workers/mailbox/message.js';
import type { NewWorker } from './outgoing-call.js';
import type { ParkedMessages } from './parked-messages.js';
import type { RemoteMessages } from './remote-messages.js';
import { isStoreOutage } from './wire-error.js';

/** The initial delay before a sleeping worker is looked up again during a store outage. It doubles each time. */
const OUTAGE_RETRY_MS = 50;
const OUTAGE_RETRY_MAX_MS = 200;

export interface NameLookupsParts {
  readonly runtime: Runtime;
  readonly index: RegistryIndex;
  readonly completeness: Pick<RegistryCompleteness, 'isComplete'>;
  readonly callTimeoutMs: number;
  /** True if the application has a store, so a worker without a row may be asleep. */
  readonly hasStore: boolean | undefined;
  /**
   * Returns the node that coordinates a name, if that node is a peer and has a store. The coordinator can
   * find the worker and wake it.
   */
  readonly coordinatorWithStore: ((name: string) => NodeId | undefined) | undefined;
  /**
   * Resolves once this node has a row for the name. If the worker is asleep, wakes it. If the name isn't
   * registered, starts the worker described by `missing`, or rejects with `WorkerNotFoundError` if `missing`
   * isn't set. Resolves without a row if `isWanted` returns false before another start.
   */
  awaitRow(name: string, timeoutMs: number, missing?: NewWorker, isWanted?: () => boolean): Promise<unknown>;
  /** True if the type has a quorum, and this node hears too few of its hosts to know all of its workers. */
  lacksQuorum(type: string): boolean;
}

/** See `Router`. */
interface Queues {
  readonly parked: ParkedMessages;
  readonly heldForOrder: ParkedMessages;
  readonly remote: RemoteMessages;
  hasEarlierMessages(name: string): boolean;
}

export class NameLookups {
  /** The names that are being looked up. Each maps to the worker to start if the name turns out not to be registered. */
  readonly names = new Map<string, NewWorker | undefined>();

  constructor(
    private readonly parts: NameLookupsParts,
    private readonly queues: Queues,
  ) {}

  /**
   * Runs `park`, which queues a message, and looks its name up, unless that's already under way. The message is queued
   * first, so that the first result applies to it.
   */
  lookUpFor(name: string, missing: NewWorker | undefined, park: () => void): void {
    const isFirst = !this.names.has(name);
    if (isFirst || missing) this.names.set(name, missing);
    park();
    if (isFirst) void this.lookUp(name);
  }

  /**
   * Sends a call for an unknown name directly to the name's coordinator, which forwards the call. This is
   * faster than a lookup followed by the call. Later messages to the name wait until the call has arrived.
   * Returns false if the caller still has to route the message.
   */
  sendAhead(message: Message, now: number): boolean {
    const { name } = message;
    const { coordinatorWithStore, completeness } = this.parts;
    if (this.queues.remote.order.isAhead(name)) {
      this.queues.heldForOrder.park(message);
      return true;
    }
    if (this.names.has(name) || this.queues.hasEarlierMessages(name) || !completeness.isComplete)
      return false;
    // A call that may be retried must know which registration it's sent to.
    if (message.sender) return false;
    // Only a reply ends the wait of later messages.
    if (message.kind !== 'call') return false;
    const to = coordinatorWithStore?.(name);
    if (to === undefined) return false;
    if (this.queues.remote.send(to, message, now) !== 'queued') return false;
    this.queues.remote.order.sentAhead(message);
    return true;
  }

  /**
   * Handles a message for a name without a row. If there's a store, the worker may be asleep, so the message
   * is parked while the name is looked up.
   */
  sendAsleep(message: Message): void {
    const { name } = message;
    // A client may have no store of its own.
    const mayBeAsleep = this.parts.hasStore === true || this.parts.coordinatorWithStore?.(name) !== undefined;
    if (!mayBeAsleep || message.kind === 'marker') return message.reply(this.absenceError(message));
    this.names.set(name, undefined);
    const { since } = message;
    this.queues.parked.park(message);
    return void this.lookUp(name, since || undefined);
  }

  private absenceError({ name, workerType }: Message): SwarmError {
    if (workerType === undefined || !this.parts.lacksQuorum(workerType)) return new WorkerNotFoundError(name);
    return new NoNodeAvailableError(
      `This node can't tell whether "${name}" exists, because it can't reach a quorum for ${workerType}. Try again, or use another node`,
    );
  }

  /**
   * Queries the other nodes for a name that may have just been registered. Messages to the name wait in order
   * until its row arrives. If no node has the row, only the messages sent before the query fail.
   *
   * @param waitingSince when the first message was queued, if it has already waited
   */
  private async lookUp(name: string, waitingSince = Infinity): Promise<void> {
    const { runtime, index, callTimeoutMs } = this.parts;
    let outages = 0;
    do {
      // The message that could create the worker may have failed in the meantime.
      if (waitingSince < Infinity && !this.hasCreator(name)) this.names.set(name, undefined);
      const askedAt = (waitingSince = runtime.now());
      const isEarlier = ({ since }: Message): boolean => since <= askedAt;
      const missing = this.names.get(name);
      const oldest = missing && this.oldestCreator(name);
      try {
        await this.parts.awaitRow(name, callTimeoutMs, missing, () => this.hasCreator(name));
      } catch (error) {
        if (error instanceof WorkerNotFoundError) {
          // A new worker may have taken some messages before it stopped. The others haven't had their turn then.
          const isFruitless = !missing || oldest === this.oldestCreator(name);
          // If a row arrived after the other nodes replied, the messages wait for that worker to start.
          if (isFruitless && !index.get(name)) this.refuseAbsent(name, isEarlier, missing !== undefined);
        } else if (error instanceof ShuttingDownError) break;
        else if (isStoreOutage(error))
          await this.waitOutOutage(name, isEarlier, error as SwarmError, outages++);
        // The worker failed to start.
        else if (!(error instanceof OperationTimeoutError))
          this.queues.parked.refuse(name, isEarlier, () => error as SwarmError);
      }
      // While calls are returning, a refused message is parked again without a start, so the rounds would never end.
    } while (
      this.queues.parked.has(name) &&
      !index.get(name) &&
      !this.queues.remote.order.returning.has(name)
    );
    this.names.delete(name);
    if (index.get(name)) this.queues.parked.retry(name);
  }

  /** Rejects the messages to a name that isn't registered. One that may create its worker returns to start it, which it can do only a few times. */
  private refuseAbsent(name: string, isEarlier: (message: Message) => boolean, hasStarted: boolean): void {
    const oldest = this.oldestCreator(name);
    // A marker stays behind such a message, or its sender's next ones would overtake it.
    const waits = ({ kind, mayCreate, serial }: Message): boolean =>
      kind === 'marker' ? oldest < Infinity : mayCreate && serial > oldest && !hasStarted;
    this.queues.parked.refuse(
      name,
      (message) => isEarlier(message) && !waits(message),
      (message) => this.absenceError(message),
    );
  }

  /** Returns the lowest `serial` among the parked messages that may create the worker. */
  private oldestCreator(name: string): number {
    let oldest = Infinity;
    for (const { mayCreate, serial } of this.queues.parked.of(name))
      if (mayCreate) oldest = Math.min(oldest, serial);
    return oldest;
  }

  private hasCreator(name: string): boolean {
    return [...this.queues.parked.of(name), ...this.queues.heldForOrder.of(name)].some(
      ({ mayCreate }) => mayCreate,
    );
  }

  /**
   * Delays the next lookup while the store is unavailable. Only calls that may be retried wait for it, and they get
   * the store's error instead of a timeout.
   */
  private async waitOutOutage(
    name: string,
    isEarlier: (message: Message) => boolean,
    error: SwarmError,
    failures: number,
  ): Promise<void> {
    const { runtime } = this.parts;
    const delayMs = backoffMs(OUTAGE_RETRY_MS, failures, OUTAGE_RETRY_MAX_MS);
    const neededUntil = runtime.now() + 2 * delayMs + OUTAGE_RETRY_MS;
    // A call from another node has no sender here. It reached this node just as its worker fell asleep.
    const mayWait = ({ sender, attempt, deadline }: Message): boolean =>
      (sender ?? attempt) !== undefined && deadline > neededUntil;
    this.queues.parked.refuse(
      name,
      (message) => isEarlier(message) && !mayWait(message),
      () => error,
    );
    if (this.queues.parked.has(name)) await jitteredDelay(this.parts, delayMs);
  }
}
