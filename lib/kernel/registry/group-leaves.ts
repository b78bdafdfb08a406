// Tells a buffered publish who has left its group in the meantime, without a copy of the group's members.
import type { Row } from './row.js';

/** A cursor in a linked list of leaves. Nothing holds the list's head, so leaves before the oldest cursor are garbage-collected. */
export interface LeaveMark {
  next?: LeaveMark & Pick<Row, 'name' | 'registration'> & { readonly group: string };
}

export class GroupLeaves {
  now: LeaveMark = {};

  add(group: string, { name, registration }: Row): void {
    this.now.next = { group, name, registration };
    this.now = this.now.next;
  }

  /** Returns the registration of each name that has left the group. It may have joined again. */
  since(mark: LeaveMark, group: string): Map<string, string> {
    const leavers = new Map<string, string>();
    for (let leave = mark.next; leave; leave = leave.next)
      if (leave.group === group) leavers.set(leave.name, leave.registration);
    return leavers;
  }
}
