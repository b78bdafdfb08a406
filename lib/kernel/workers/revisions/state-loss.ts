// Emits and logs `state-lost`. Operators page on a certain loss, so a node reports one only with proof that a caller was
// told of a change which the surviving state lacks. A missing replica or row is no proof: the replica may be behind a
// partition, the row may have been unregistered, and neither says whether the worker had acknowledged a change.
import type { SwarmEventContent } from '../../../common/events/index.js';
import type { LoggerPerType } from '../../../common/runtime/limited-logger.js';
import type { KernelLogger } from '../../../common/runtime/runtime.interface.js';
import type { RowContent } from '../../../protocol/row-content.js';

export interface StateLossParts {
  readonly logger: KernelLogger;
  readonly typeLogger: LoggerPerType;
  emit(event: SwarmEventContent): void;
}

type Worker = Pick<RowContent, 'name' | 'type'>;

/** @param why the cause, as a clause for the log */
export function reportPossibleLoss(parts: StateLossParts, { name, type }: Worker, why: string): void {
  parts.typeLogger.warn(type, `${type} "${name}" may have lost state: ${why}`);
  parts.emit({ type: 'state-lost', name, workerType: type, certain: false });
}

/** The causes of a certain loss, each with its prevention. */
const CERTAIN_LOSSES = {
  conflict: [
    'two activations changed its state, and only one state survived',
    "use a store, a quorum, or @OnHandoff('conflict')",
  ],
  failures: [
    'it failed more than maxRestarts times, so it was deleted',
    "set restart: 'permanent', or use a store",
  ],
} as const;

export function reportCertainLoss(
  parts: StateLossParts,
  { name, type }: Worker,
  cause: keyof typeof CERTAIN_LOSSES,
): void {
  const [why, prevention] = CERTAIN_LOSSES[cause];
  parts.logger.error(
    `${type} "${name}" has lost acknowledged changes: ${why}. Restore the changes from your own records. To prevent this, ${prevention}`,
  );
  parts.emit({ type: 'state-lost', name, workerType: type, certain: true });
}
