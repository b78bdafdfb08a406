import type { ClockDoubt } from '../../common/runtime/clock-bounds.js';
import type { SwarmError } from '../../common/errors/index.js';
import type { StateBytes } from '../../common/payload/state-bytes.js';
import type { SavedReminder } from '../../stores/index.js';
import type { SavedStateSource, StateReceiver } from './state/durable-state.js';
import type { Message } from './mailbox/message.js';
import type { DieReason, WorkerDefinition } from './api/worker-definition.interface.js';
import type { MovedState } from '../../protocol/moved-state.js';
import type { Lineage } from './state/lineage.js';
import type { WorkerServices } from './handlers/worker-services.interface.js';
import type { EntryLog } from '../../common/entries/index.js';
import type { CollectionSize } from './collections/worker-collections.js';
import type { RunningTask } from './handlers/hosted-type.js';
import type { GatedStep } from './handlers/step-gate.js';
import type { TaskSummary } from './tasks/task-summary.js';
import type { DeferredEnding } from './relays/deferred-ending.js';
import type { RelayBacklog } from './api/relay-definitions.interface.js';

/** Describes an activation to start. */
export interface ActivationSpec {
  readonly name: string;
  readonly type: string;
  /** The serialized start arguments. */
  readonly args: Uint8Array | null;
  readonly fence: number;
  /**
   * The serialized handoff state of a worker that is moving here. It's passed to `@OnHandoff('end')` after
   * `onWorkerStart`.
   */
  readonly state?: Uint8Array | undefined;
  /** An earlier activation's serialized state fields, or a full state. They're restored before `onWorkerStart`. */
  readonly fields?: Uint8Array | undefined;
  /** The entries that belong to `fields`, if that's a head from the store. The activation takes the log over. */
  readonly entries?: EntryLog | undefined;
  /** The revision of `fields`. */
  readonly revision?: number | undefined;
  /**
   * True if `fields` is already saved in the store, and the stored registration has been claimed for this
   * activation.
   */
  readonly isSaved?: boolean | undefined;
  /** True if `fields` holds only reminders, so that the worker starts as if it had never saved a state. */
  readonly isFresh?: boolean | undefined;
  /**
   * True if the worker is moving here and the source node hasn't released it yet. The worker handles no
   * messages until `WorkerHost.resume` is called.
   */
  readonly isMove?: boolean;
  /**
   * True if the source node of a move doesn't know call records. It may have claimed a stored row without reading
   * them, so `fields` may lack records that the store has.
   */
  readonly mayLackRecords?: boolean | undefined;
  /**
   * An object passed to `registerLocal`, along with its handlers. Used instead of a new instance of `type`.
   */
  readonly pinned?: { readonly definition: WorkerDefinition; readonly instance: object };
  /** Throws `WorkerStartError` if the start has been canceled. Set by `WorkerHost.startLater`. */
  readonly assertWanted?: () => void;
  /** Called right before the worker is constructed. See `MemoryPressure.admitStart`. */
  readonly admit?: (() => Promise<void> | undefined) | undefined;
}

/** A worker's serialized state fields and their revision. */
export interface PackedFields {
  readonly fields: Uint8Array;
  readonly revision: number;
  /** How many bytes of `fields` don't count toward `maxPayloadBytes`, such as call records and lineage. */
  readonly recordBytes?: number;
  /** How much longer than usual the state may take to save or move, because of its entries. */
  readonly extraTimeMs?: number;
}

/** The decision returned by `@OnHandoff('begin')`, with its state serialized. */
export type PackedDecision =
  | { readonly kind: 'resume'; readonly state: Uint8Array }
  | { readonly kind: 'restart' | 'ignore' };

/**
 * Decides what happens to a worker's unsent messages when its registration ends:
 *
 * - `pending`: they wait for `StoppedWorker.confirm`.
 * - `unneeded`: they're sent, because the ending needs no commit.
 * - `stale`: they fail, because the activation's unsaved changes are discarded.
 */
export type CommitStatus = 'pending' | 'unneeded' | 'stale';

/** The remaining work for a node after it has stopped a worker. */
export interface StoppedWorker {
  /**
   * The worker's queued messages, in arrival order. The caller of `stop` must reply to them or reroute them.
   */
  readonly waiting: readonly Message[];
  /**
   * Resolves once the last handler and the `die` hook have returned or timed out. `undefined` if there's
   * nothing to wait for.
   */
  readonly completion: Promise<void> | undefined;
  /** Reports the result of a pending commit, which sends or fails the worker's last messages. */
  readonly confirm?: ((isConfirmed: boolean) => void) | undefined;
  /**
   * Sends the final replies of a worker that stopped itself. They're delayed until the name is unregistered,
   * because a caller may register the name again as soon as its reply arrives. An error replaces them.
   */
  readonly sendReplies?: ((error?: SwarmError) => void) | undefined;
}

/**
 * Runs one node's workers for the kernel: starts them, delivers their messages, moves them, and stops them.
 */
export interface WorkerHost {
  /** Called once, when the node's ID is known. Only `allowMessagesUntil` may be called earlier. */
  attach(services: WorkerServices): void;
  /** Called regularly, so that a jump of the wall clock is timed from its start, even while no worker reads the clock. */
  observeClock(doubt: ClockDoubt | undefined): void;
  /**
   * The types that this node can start: the application has the class, and the node has the labels it
   * requires.
   */
  readonly types: readonly string[];
  /** Returns a type's definition, even if this node lacks the labels to host it. */
  definition(type: string): WorkerDefinition | undefined;
  /**
   * Starts a worker once its previous activation on this node has stopped. Restores the state fields, runs
   * `onWorkerStart`, and passes any handoff state to `@OnHandoff('end')`. Messages wait until the start
   * succeeds. Returns `undefined` if the start completed synchronously, as it does for most workers.
   *
   * Rejects with any error from those methods. Rejects with `WorkerStartError` if there is handoff state but
   * no `end` hook, or if `stop` is called during the start. If `onWorkerStart` had already succeeded, `die`
   * runs so that it can clean up.
   */
  start(spec: ActivationSpec): Promise<void> | void;
  /**
   * Runs a start that has to load the worker's state first. `load` passes the spec that it receives to `start`.
   * Until then, `stop` or another `startLater` cancels the start, so that a slow load can't create an activation
   * that has no row.
   */
  startLater<T>(spec: ActivationSpec, load: (spec: ActivationSpec) => Promise<T>): Promise<T>;
  /** Gives a start more time than its timeout, because the worker has many entries to load. Calls add up. */
  extendStart(name: string, ms: number): void;
  /** Returns the time that a start has been given since the last call. Call it when its timeout expires. */
  takeStartExtension(name: string): number;
  /** True if the worker is starting or running on this node. */
  has(name: string): boolean;
  /**
   * Adds a message to its worker's mailbox. If the worker has stopped and is no longer registered, the
   * message fails with `WorkerNotFoundError`. If the worker has stopped but is still registered, the message
   * fails with `NodeUnavailableError`.
   */
  deliver(message: Message): void;
  /** True if the worker has reached its concurrency limit, so a message with this pattern has to wait. */
  isOccupied(name: string, pattern: string): boolean;
  /**
   * Blocks a worker's messages until `resume`. Idempotent.
   *
   * Resolves to true once none of the worker's methods are running, or to false after `timeoutMs`. The worker
   * stays paused either way. Resolves to false immediately if the worker is resumed, has stopped, or isn't on
   * this node. Returns synchronously if no method is running, which is the common case.
   *
   * @param closedMs how long to block messages if `concurrency` is above 1. A running handler may be waiting
   * for another message, such as the next line in a chat room, so after this time, messages are admitted
   * until the worker is idle.
   */
  pause(name: string, timeoutMs: number, closedMs?: number): boolean | Promise<boolean>;
  /**
   * Resumes a paused worker, or activates a worker that has moved here.
   *
   * @param fence the new fencing token, if it has changed
   */
  resume(name: string, fence?: number): void;
  /** Lets a worker continue that was waiting for `WorkerServices.isContested`. */
  wake(name: string): void;
  /**
   * Runs a paused worker's `@OnHandoff('begin')` hook and serializes the handoff state. The decision is
   * `restart` for a class without the hook, and `ignore` for a `registerLocal` object. Returns synchronously
   * if the hook is synchronous.
   *
   * Rejects with any error from the hook, or with:
   *
   * - `TypeError` if the hook returned a value that isn't a decision.
   * - `UnserializableError` or `PayloadTooLargeError` if the state can't be serialized or is too large.
   * - `OperationTimeoutError` after `timeoutMs`.
   * - `WorkerNotFoundError` or `NodeUnavailableError` if the worker stops.
   *
   * @param fields another activation's state, which replaces the worker's state fields before the hook runs
   */
  packState(name: string, timeoutMs: number, fields?: Uint8Array): PackedDecision | Promise<PackedDecision>;
  /**
   * Serializes a paused worker's state fields and reminders. Returns `undefined` if it has neither.
   *
   * @param isAcknowledgedOnly true to leave the unsaved changes out of the state's lineage
   * @throws UnserializableError, PayloadTooLargeError, or an error from a field's `pack` function
   * @throws WorkerNotFoundError or NodeUnavailableError if the worker has stopped
   */
  packFields(name: string, isAcknowledgedOnly?: boolean, receiver?: StateReceiver): PackedFields | undefined;
  /** Returns the size of each collection of a starting or running worker. */
  collectionsOf(name: string): readonly CollectionSize[];
  /** True if this node has created a worker of this type, and it had a collection. */
  hasCollections(type: string): boolean;
  /** Returns the durable state of a starting or running worker, or `undefined` if it has none. */
  stateOf(name: string): SavedStateSource | undefined;
  /**
   * Returns a worker's serialized state fields and reminders without saving them, or `undefined` if it has
   * none. For durable state, the result is the latest revision.
   *
   * @param maxEntryBytes the largest collections to include, in plain form. For larger ones, the result is the head.
   * @throws UnserializableError, PayloadTooLargeError, or an error from a field's `pack` function
   */
  peekFields(name: string, maxEntryBytes?: number): StateBytes | undefined;
  /**
   * Passes the state of an activation that lost a name conflict to the worker's `@OnHandoff('conflict')`
   * hook, between two messages, and takes over its reminders. The hook gets the result of `@OnHandoff('begin')`,
   * or the state fields if the class has no `begin` hook. A `registerLocal` object's hook isn't called.
   *
   * If the worker is busy, paused for a move, or stopped, the hook isn't called, and this method rejects with
   * `WorkerBusyError`, `WorkerNotFoundError`, or `NodeUnavailableError`. In that case, offer the state again.
   * After an `UnreadableStateError`, nothing has been merged either.
   * An error from the hook, or any other `OperationTimeoutError`, means that the worker received the state.
   *
   * @param lineage the other state's lineage, if both states are replicated. The call records are then merged too.
   */
  mergeState(name: string, state: MovedState, timeoutMs: number, lineage?: Lineage): Promise<void>;
  /**
   * Stops a starting or running worker: closes its mailbox, aborts its `signal`, and runs `die`. Pending
   * `pause`, `packState`, and `mergeState` calls settle immediately. A second call returns the first call's
   * `completion`.
   *
   * @param endsRegistration true if the registration ends too, so that no node restarts the worker. Defaults
   * to true for the reason `unregistered`.
   */
  stop(name: string, reason: DieReason, endsRegistration?: boolean, commit?: CommitStatus): StoppedWorker;
  /**
   * Called when a worker has asked to end its registration. Its replies then wait for `StoppedWorker.sendReplies`, and a
   * stored worker saves nothing more unless it calls `save()`.
   */
  prepareEnd(name: string): void;
  /** Returns the ending of a running worker that has to send its last messages and deletions before it's deleted. */
  deferredEndingOf(name: string): Pick<DeferredEnding, 'request' | 'waiters' | 'isFinished'> | undefined;
  /** True if a worker has waiting messages that its class can no longer send. */
  hasStrandedMessages(name: string): boolean;
  /** Returns the calls whose handlers are running, except for read-only ones. */
  runningCalls(name: string): Message[];
  /** Resolves once every stopped worker's last handler and `die` hook have returned or timed out. */
  allStopped(): Promise<void>;
  /**
   * Sets the time until which workers of a type may start handling messages. After that, messages wait until
   * a later time is set. The clock is checked before each message, so a suspended process doesn't handle any
   * when it resumes. Doesn't affect `registerLocal` objects, which are bound to this process. May be called
   * before `attach`.
   *
   * @param until monotonic time. `Infinity` (the initial value) means no limit, and `-Infinity` blocks all
   * messages.
   * @param underLease true if `until` is a lease's expiration time. Replies are then valid only until that
   * time, after which running handlers' replies, messages, and registrations are rejected with
   * `NodeUnavailableError`.
   */
  allowMessagesUntil(type: string, until: number, underLease: boolean): void;
  /** Asks all streaming handlers to return, fails their streams, and rejects new ones. Used late in a drain. */
  interruptStreams(): void;
  /**
   * Aborts the signals of running reminders, which then wait for their worker's next activation. From now on, a
   * reminder that is cut off doesn't count as a crash. Used late in a drain.
   */
  interruptReminders(): void;
  /**
   * Ends the runs of all tasks, which then wait for their worker's next activation, and don't count as crashed. Used in
   * a drain, once the remaining workers are unlikely to move.
   */
  interruptTasks(): void;
  /** Called when `WorkerServices.needsInlineJournals` has become true, so that a crash can't strand a task. */
  inlineJournals(): void;
  /**
   * Keeps a worker from starting steps, until it has moved or `releaseSteps` is called. Returns true if the move should
   * wait. `mayMove` is then called once the running steps have finished, or another step has waited for `graceMs`.
   */
  holdSteps(name: string, graceMs: number, mayMove: () => void): boolean;
  releaseSteps(name: string): void;
  /** Keeps all workers from starting steps, because the node is leaving. */
  closeSteps(stepFinished: () => void): void;
  /** Returns the running steps that a move waits for. */
  awaitedSteps(): ReadonlySet<GatedStep>;
  /** Returns the tasks that are running on this node, mapped to their workers' types. */
  runningTasks(): ReadonlyMap<RunningTask, string>;
  /** Returns the backlogs of the local workers, summed by type and kind. */
  relayBacklogs(): RelayBacklog[];
  /** Returns a worker's pending tasks, earliest first. */
  tasksOf(name: string): readonly TaskSummary[];
  /** True if the worker is in the middle of a message or a reminder. */
  runsHandler(name: string): boolean;
  /** Returns the instance of a running worker. */
  instanceOf(name: string): object | undefined;
  /** Returns the name of any worker that is running a handler, waiting for a save, or stopping. */
  busyWorker(): string | undefined;
  /** Returns a worker's pending reminders, including its tasks. */
  remindersOf(name: string): readonly SavedReminder[];
  /** Returns the workers that could sleep now and have been idle for `minIdleMs`, least recently used first. */
  idleWorkers(minIdleMs: number): string[];
  /** Puts a worker to sleep if it's idle. Resolves once it has stopped, or has turned out to be busy. */
  sleepEarly(name: string): Promise<void>;
  /** Returns the number of messages in a worker's mailbox. */
  waitingFor(name: string): number;
  /** Returns up to `limit` workers with the most messages in their mailboxes, longest first. */
  longestMailboxes(limit: number): MailboxLength[];
  /** Returns how long the oldest message in a local mailbox has waited, for each worker type that has any. */
  mailboxAges(): ReadonlyMap<string, number>;
  /** Returns the number of workers on this node and the total number of messages in their mailboxes. */
  inspect(): { readonly workers: number; readonly waiting: number };
}

/** The number of messages in one worker's mailbox. */
export interface MailboxLength {
  readonly name: string;
  readonly type: string;
  readonly waiting: number;
}
