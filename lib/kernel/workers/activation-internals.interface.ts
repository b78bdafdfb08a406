import type { Handover } from './state/activation.interface.js';
import type { WorkerState } from './state/worker-state.js';
import type { CallScope } from './handlers/call-scope.js';
import type { OwningActivation } from './handlers/owning-activation.interface.js';
import type { Pause } from './pause.js';
import type { ActivationReaders } from './readers/activation-readers.js';

/** Adds the parts that an activation creates on first use, which the folders below this one can't name. */
export interface ActivationInternals extends OwningActivation {
  readonly sleep: { readonly isAsleep: boolean; timerEnded(): void } | undefined;
  /** True while an `InstanceRestart` is running. The activation keeps its state meanwhile. */
  readonly replacesInstance: boolean;
  /** True if a draining node has run the `sleep` hook, and no message has arrived since. */
  isFlushed: boolean | undefined;
  /** Set from when a move or sleep is about to take the state until the worker resumes. */
  readonly handover: Handover | undefined;
  /**
   * The worker's state. Set only if the worker has reminders or state fields, including fields saved by
   * another version of its class.
   */
  readonly fields: WorkerState | undefined;
  /** The read-only calls, streams, and subscriptions. Set once the worker has a feed or gets one of them. */
  readonly readers: ActivationReaders | undefined;
  /** True while a worker that is moving here is starting. */
  readonly isArriving: boolean;
  /** True if nothing is running, queued, or unsaved, no move is in progress, and the worker has its lease. */
  readonly isIdle: boolean;
  /** True if no stream, subscriber, task, move, or lost lease keeps the worker from being idle. */
  readonly isUnclaimed: boolean;
  /** The scope of the running handler, if that needs a checkpoint as soon as the worker has a state. */
  statelessHandler: CallScope | undefined;
  /** See `WorkerHost.handOver`. */
  handOver(): boolean;
  resume(): void;
  /** Resolves once the worker's move to this node is committed. Returns `undefined` if none is pending. */
  arrival(): Promise<void> | undefined;
  /** Aborts the signal of an instance that is being handed over. */
  abortForMove(): void;
  ensureFields(): WorkerState;
  ensureReaders(): ActivationReaders;
  ensurePause(): Pause;
  /** Postpones the worker's sleep. */
  noteActivity(): void;
}
