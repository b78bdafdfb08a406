import type { NodeId } from '../../protocol/node-info.js';
import { isOutOfMemory, type Refusal } from '../../protocol/refusals.js';
import { StoredNameError } from '../durability/store/not-started.js';
import { UnreadableStateError } from '../workers/fields/unreadable-state.error.js';

/** Classifies the error of a start on this node, as `decodeRefusal` does for a start on a move's target. */
export function refusalOf(error: unknown, name: string, self: NodeId): Refusal | undefined {
  if (error instanceof StoredNameError) return { kind: 'name-taken' };
  if (isOutOfMemory(error, name, self)) return { kind: 'out-of-memory' };
  const cause = error instanceof Error ? error.cause : undefined;
  return cause instanceof UnreadableStateError ? { kind: 'unreadable', version: cause.version } : undefined;
}
