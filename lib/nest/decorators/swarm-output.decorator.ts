import { fieldDecorator, STATE_METADATA } from './worker-metadata.js';

/**
 * Marks a public field that holds a `TaskOutput`. The output is saved with the worker's state, and every node can read
 * it with `ref.follow(property)`. No guard runs for a follower, so authorize the request before you call that.
 *
 * @example
 * ```ts
 * @SwarmOutput() readonly answer = new TaskOutput<string | null>();
 * ```
 */
export function SwarmOutput(): PropertyDecorator {
  return fieldDecorator(STATE_METADATA, { options: {}, isOutput: true });
}
