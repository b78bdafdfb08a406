import type { SwarmError } from '../../../common/errors/index.js';
import type { Message } from '../mailbox/message.js';
import type { WorkerDefinition } from '../api/worker-definition.interface.js';
import type { EntryLog } from '../../../common/entries/index.js';

/** Describes an activation to start. */
export interface ActivationSpec {
  readonly name: string;
  readonly registration: string;
  readonly type: string;
  /** The serialized start arguments. */
  readonly args: Uint8Array | null;
  readonly fence: number;
  /**
   * The serialized handoff state of a worker that is moving here. It's passed to `@OnHandoff('end')` after
   * `onWorkerStart`.
   */
  readonly state?: Uint8Array | undefined;
  /** Called right before `state` is passed to `@OnHandoff('end')`. */
  readonly beforeEndHook?: () => void;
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
  /** True if the worker is being woken, so a message is probably on its way. */
  readonly wasAsleep?: boolean;
  /** See `RowFlag.onDemand`. */
  readonly isOnDemand?: boolean;
  /**
   * True if the worker is moving here and the source node hasn't released it yet. The worker handles no
   * messages until `WorkerHost.resume` is called.
   */
  readonly isMove?: boolean;
  /** True if `fields` comes from a paused activation, so that nothing has happened since. */
  readonly wasPaused?: boolean;
  /**
   * An object passed to `registerLocal`, along with its handlers. Used instead of a new instance of `type`.
   */
  readonly pinned?: { readonly definition: WorkerDefinition; readonly instance: object } | undefined;
  /** Throws `WorkerStartError` if the start has been canceled. Set by `WorkerHost.startLater`. */
  readonly assertWanted?: () => void;
  /** Called right before the worker is constructed. See `MemoryPressure.admitStart`. */
  readonly admit?: (() => Promise<void> | undefined) | undefined;
}

/** A worker's serialized state fields and their revision. */
export interface PackedFields {
  readonly fields: Uint8Array;
  readonly revision: number;
  /** How many bytes of `fields` don't count toward `maxPayloadBytes`, such as call records, lineage, and used headroom. */
  readonly recordBytes?: number;
  /** How much longer than usual the state may take to save or move, because of its entries. */
  readonly extraTimeMs?: number;
}

/** The decision returned by `@OnHandoff('begin')`, with its state serialized. */
export type PackedDecision =
  | { readonly kind: 'resume'; readonly state: Uint8Array }
  | { readonly kind: 'restart' | 'ignore' };

/** What a worker needs to continue on its node if its move fails. */
export interface Handover {
  /** The serialized value that `@OnHandoff('begin')` has passed to `resume()`. */
  readonly state: Uint8Array | undefined;
  /** Keeps the data that isn't saved for the worker's next activation, because no new instance could start. */
  keepForRestart(): void;
}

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

/** The number of messages in one worker's mailbox. */
export interface MailboxLength {
  readonly name: string;
  readonly type: string;
  readonly waiting: number;
}
