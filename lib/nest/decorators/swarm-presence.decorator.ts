import { fieldDecorator, STATE_METADATA } from './worker-metadata.js';

/**
 * Marks the public field that holds a worker's `Presence`. A class can have one. No guard runs for `ref.enter()` or
 * `ref.members()`, so authorize the request before you call them.
 *
 * If the class has the methods `onMemberJoin({ id, user }, ctx)` and `onMemberLeave({ id, user }, ctx)`, they run like
 * event handlers, but without guards, pipes, or interceptors. Their state changes are applied once.
 *
 * @example
 * ```ts
 * @SwarmPresence() readonly people = new Presence<Cursor, User>({ parse: parseCursor });
 * ```
 */
export function SwarmPresence(): PropertyDecorator {
  return fieldDecorator(STATE_METADATA, { options: {}, isPresence: true });
}
