/**
 * Controls whether a worker restarts after it calls `WorkerContext.fail()` or its node crashes. The names
 * come from Erlang/OTP's supervisors.
 *
 * - `transient`: The worker restarts on the same node with backoff, or on another node after a crash. It
 *   stops permanently after more than `maxRestarts` failures within `withinMs`, unless that would delete a saved
 *   state.
 * - `permanent`: Like `transient`, but without a restart limit.
 * - `temporary`: The worker never restarts, so a failure or a node crash stops it permanently. It can still
 *   move with its state.
 *
 * If `onWorkerStart` throws during a restart, that doesn't count as a failure, and the start is retried until
 * it succeeds. Only a `temporary` worker is stopped by such an error.
 */
export type RestartPolicy = 'transient' | 'permanent' | 'temporary';
