// The state machine for a move on its target node. A move can also be aborted in any phase, which removes it.

/**
 * The phase of a move on its target node:
 *
 * - `starting`: the worker is starting with the transferred state.
 * - `prepared`: the worker is ready, and the source hasn't decided yet.
 * - `committed`: the source has committed, but the removal of its row hasn't arrived yet.
 * - `starting-committed`: the source has committed without waiting for the start.
 * - `starting-orphaned`: the source stopped while the worker was still starting.
 * - `orphaned`: the source stopped before its decision arrived. `Failover` is claiming the name.
 * - `active`: the move is complete, and the worker is handling messages.
 */
export type IncomingMovePhase =
  | 'starting'
  | 'prepared'
  | 'committed'
  | 'starting-committed'
  | 'starting-orphaned'
  | 'orphaned'
  | 'active';

/**
 * An event that can advance an incoming move:
 *
 * - `started`: the worker started successfully, or will restart once the move is complete.
 * - `commit`: the source's commit arrived.
 * - `released`: the source is still a member and has removed its row.
 * - `sourceStopped`: the source is down and confirmed stopped, and the survivors agree on its rows.
 * - `sourceReturned`: the same source process has reconnected, for example after a partition.
 * - `granted`: the coordinator granted the name to `Failover`.
 * - `contested`: a partition left a second activation elsewhere, so `Conflicts` must merge the two.
 */
export type IncomingMoveEvent =
  | 'started'
  | 'commit'
  | 'released'
  | 'sourceStopped'
  | 'sourceReturned'
  | 'granted'
  | 'contested';

/** Maps each phase and event to the next phase. Unlisted events are ignored. */
export const INCOMING_MOVE_TRANSITIONS: Readonly<
  Record<IncomingMovePhase, Partial<Record<IncomingMoveEvent, IncomingMovePhase>>>
> = {
  starting: { started: 'prepared', commit: 'starting-committed', sourceStopped: 'starting-orphaned' },
  prepared: { commit: 'committed', sourceStopped: 'orphaned' },
  committed: { released: 'active', sourceStopped: 'active' },
  'starting-committed': { started: 'committed' },
  'starting-orphaned': { started: 'orphaned', sourceReturned: 'starting' },
  orphaned: { granted: 'active', contested: 'active', sourceReturned: 'prepared' },
  active: {},
};
