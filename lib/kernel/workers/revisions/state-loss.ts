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

/** Only a conflict gives that proof. */
export function reportCertainLoss(parts: StateLossParts, { name, type }: Worker): void {
  parts.logger.error(
    `${type} "${name}" has lost acknowledged changes: two activations changed its state, and only one state survived. Restore the changes from your own records. To prevent this, use a store, a quorum, or @OnHandoff('conflict')`,
  );
  parts.emit({ type: 'state-lost', name, workerType: type, certain: true });
}
