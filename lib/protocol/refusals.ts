// The reasons for not starting a worker that other nodes act on. A frame has only their text, so the texts must
// not change.
import { messageOf } from '../common/errors/thrown.js';
import type { PrepareOutcome } from './frame.js';
import type { NodeId } from './node-info.js';

export const NAME_TAKEN = 'the store has a different registration with the same name';
export const UNREADABLE = "this node's code can't read its state";
export const SHOULD_SLEEP = 'the target is short of memory';
export const UNREGISTERED = 'it was unregistered';
export const OUT_OF_MEMORY = 'is out of memory';

export type Refusal =
  | { readonly kind: 'name-taken' | 'unregistered' | 'should-sleep' | 'out-of-memory' }
  | {
      readonly kind: 'unreadable';
      /** The state's version, if this node has refused it as too new. Otherwise, 0. */
      readonly version: number;
    };

/** Decodes the reason that a move's target has given. Returns `undefined` if it's only meant for people. */
export function decodeRefusal(
  outcome: Exclude<PrepareOutcome, 'ready'>,
  reason: string,
  name: string,
  target: NodeId,
): Refusal | undefined {
  if (outcome === 'refused') return reason === SHOULD_SLEEP ? { kind: 'should-sleep' } : undefined;
  if (reason.endsWith(NAME_TAKEN)) return { kind: 'name-taken' };
  if (reason === `"${name}" failed to start: ${UNREGISTERED}`) return { kind: 'unregistered' };
  if (isOutOfMemory(reason, name, target)) return { kind: 'out-of-memory' };
  return reason.startsWith(UNREADABLE) ? { kind: 'unreadable', version: 0 } : undefined;
}

/**
 * Returns true if `node` has rejected the start of this very worker for lack of memory.
 *
 * @param failure an error from any node, or its message, which is all that the target of a move reports
 */
export function isOutOfMemory(failure: unknown, name: string, node: NodeId): boolean {
  return messageOf(failure).startsWith(`"${name}" failed to start: ${node} ${OUT_OF_MEMORY} (`);
}
