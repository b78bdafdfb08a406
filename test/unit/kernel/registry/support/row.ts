import { Row, RowStatus } from '../../../../../lib/kernel/registry/row.js';
import type { RowContent } from '../../../../../lib/protocol/row-content.js';

/** Returns the row of a running `Room` named `lobby`. */
export function rowOn(node: string, more: Partial<RowContent> = {}): Row {
  const registration = { name: 'lobby', type: 'Room', args: null, registration: 'first', groups: [] };
  return new Row({ ...registration, fence: 1, flags: 0, status: RowStatus.running, ...more }, node);
}
