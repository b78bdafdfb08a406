/**
 * Implement this interface if a worker derives data from its state fields, such as an index or a Yjs document, or has
 * unmarked fields that the swarm can't compare, such as a client's instance or a `#private` member.
 *
 * The swarm undoes a failed message in the state fields only. Without this hook, the worker restarts if that message may
 * also have changed an unmarked field. With it, the worker restarts only if the message has set or canceled a timer.
 */
export interface OnWorkerUndo {
  /**
   * Called after a failed message's changes to the state fields have been undone, and before the next message. Rebuild
   * everything that you derive from the state, wherever you keep it. The method may be empty. It must be synchronous, and
   * if it throws, the worker restarts.
   */
  onWorkerUndo(): void;
}
