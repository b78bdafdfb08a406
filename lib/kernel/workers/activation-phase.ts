// The lifecycle of an activation. Being paused, lacking a lease, and falling asleep aren't phases. Separate
// classes block messages in those cases, while the phase stays `running`.

/**
 * A stage in an activation's lifecycle:
 *
 * - `created`: waiting for the worker's previous activation on this node to stop.
 * - `starting`: the constructor or `onWorkerStart` is running.
 * - `arriving`: like `starting`, for a worker that is moving here. Includes `@OnHandoff('end')`.
 * - `prepared`: the worker has arrived, but the move could still be aborted, so no messages or reminders run.
 * - `running`: the worker is handling messages.
 * - `restarting`: a new instance is replacing one that a failure has discarded. See `InstanceRestart`.
 * - `ended`: no new handlers start. A running method and the `die` hook may still have to finish.
 */
export type ActivationPhase =
  | 'created'
  | 'starting'
  | 'arriving'
  | 'prepared'
  | 'running'
  | 'restarting'
  | 'ended';

export type ActivationEvent = 'start' | 'arrive' | 'started' | 'resume' | 'restart' | 'end';

/** Maps each phase and event to the next phase. Unlisted events are ignored. */
export const ACTIVATION_TRANSITIONS: Readonly<
  Record<ActivationPhase, Partial<Record<ActivationEvent, ActivationPhase>>>
> = {
  created: { start: 'starting', arrive: 'arriving', end: 'ended' },
  starting: { started: 'running', end: 'ended' },
  arriving: { started: 'prepared', end: 'ended' },
  prepared: { resume: 'running', end: 'ended' },
  running: { restart: 'restarting', end: 'ended' },
  restarting: { started: 'running', end: 'ended' },
  ended: {},
};
