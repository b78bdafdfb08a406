// The state machine that this node runs for each quorum type.
import type { Timer } from '../../common/runtime/runtime.interface.js';

/**
 * The phase of a quorum type on this node:
 *
 * - `syncing`: suspended workers are waiting for a lease, and for all peers to acknowledge this node's rows.
 * - `running`: suspended workers may restart.
 * - `paused`: the lease has expired, so no new messages are dispatched.
 * - `stopping`: workers are being stopped in time slices, and none may resume until that's done.
 */
export type QuorumPhase = 'syncing' | 'running' | 'paused' | 'stopping';

export type QuorumEvent = 'acknowledged' | 'leaseLost' | 'leaseGained' | 'stop' | 'stopped';

/** Maps each phase and event to the next phase. Unlisted events are ignored. */
const TRANSITIONS: Readonly<Record<QuorumPhase, Partial<Record<QuorumEvent, QuorumPhase>>>> = {
  syncing: { acknowledged: 'running', leaseLost: 'paused', stop: 'stopping' },
  running: { leaseLost: 'paused', stop: 'stopping' },
  paused: { leaseGained: 'syncing', stop: 'stopping' },
  stopping: { stopped: 'paused' },
};

export class QuorumState {
  /**
   * True if the cluster has too few members for the type's quorum. This is independent of `phase`, because a
   * lease stays valid for a while after the nodes that granted it are gone.
   */
  isBelowQuorum = false;
  /**
   * The timer that stops the type's workers if the quorum isn't restored in time. Cleared once it has fired.
   */
  stopTimer: Timer | undefined;
  /** Callbacks to run when the `stopping` phase ends. */
  readonly onStopped: Array<() => void> = [];
  /**
   * The sequence number of the latest wait for peers to acknowledge this node's rows. Earlier waits are
   * ignored, because more workers may have been suspended since they began.
   */
  syncRound = 0;
  /** When this node's lease expires. Callers accept its workers' replies until then. */
  leasedUntil = -Infinity;
  /**
   * The expiry time of the lease that was in effect when the type's workers were stopped. Callers may accept
   * their replies until then, so no worker of the type may restart earlier.
   */
  repliesValidUntil = -Infinity;
  private currentPhase: QuorumPhase = 'syncing';

  get phase(): QuorumPhase {
    return this.currentPhase;
  }

  /** Applies an event. Returns false if the current phase ignores it. */
  transition(event: QuorumEvent): boolean {
    const next = TRANSITIONS[this.currentPhase][event];
    if (next) this.currentPhase = next;
    return next !== undefined;
  }
}
