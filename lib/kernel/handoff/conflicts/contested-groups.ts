// Repeats the group changes that a conflict's loser has acknowledged. It may have been the winner until its handler
// failed or its rival started, and unless the worker has been stored, only its row has those changes.
import { messageOf } from '../../../common/errors/thrown.js';
import type { Row } from '../../registry/row.js';
import type { HandoffParts } from '../handoff-parts.js';

/** Changes the groups of whichever activation keeps the name. */
export type ChangeGroup = (group: string, name: string, joins: boolean) => Promise<void>;

export class ContestedGroups {
  /** For each local row that has a rival, whether it last joined or left each group. */
  private readonly changes = new WeakMap<Row, Map<string, boolean>>();

  constructor(
    private readonly parts: Pick<HandoffParts, 'logger'>,
    private readonly changeGroup: ChangeGroup,
  ) {}

  record(row: Row, group: string, joins: boolean): void {
    this.changes.set(row, (this.changes.get(row) ?? new Map<string, boolean>()).set(group, joins));
  }

  /** Called when a row has no rival left. */
  forget(row: Row): void {
    this.changes.delete(row);
  }

  /** Gives the winner the recorded changes that the row still reflects. Doesn't wait, because the winner may be waiting for the row to go. */
  repeat(row: Row, winner: Row): void {
    const { name, groups, registration } = row;
    if (winner.registration !== registration) return;
    for (const [group, joins] of this.changes.get(row) ?? []) {
      if (groups.includes(group) !== joins) continue;
      this.changeGroup(group, name, joins).catch((error: unknown) =>
        this.parts.logger.error(
          `"${name}" ran on two nodes, and may not have ${joins ? 'joined' : 'left'} the group "${group}". Repeat that change: ${messageOf(error)}`,
        ),
      );
    }
    this.forget(row);
  }
}
