// Tells a buffered publish who has left its group in the meantime, without a copy of the group's members.
import { hashString } from '../../common/collections/string-hash.js';
import type { Row } from './row.js';

/** A crash can remove many rows while many publishes are buffered, so a publish must not read every group's leaves. */
const LISTS = 1021;

/** A cursor in a linked list of leaves. Nothing holds the list's head, so leaves before the oldest cursor are garbage-collected. */
export interface LeaveMark {
  next?: LeaveMark & Pick<Row, 'name' | 'registration'> & { readonly group: string };
}

export class GroupLeaves {
  /** Keyed by hash, which bounds the map. A reference count would leak, because a rolled-back publish never calls `since`. */
  private readonly tails = new Map<number, LeaveMark>();

  mark(group: string): LeaveMark {
    const list = listOf(group);
    if (!this.tails.has(list)) this.tails.set(list, {});
    return this.tails.get(list)!;
  }

  add(group: string, { name, registration }: Row): void {
    const list = listOf(group);
    const tail = this.tails.get(list);
    if (!tail) return;
    tail.next = { group, name, registration };
    this.tails.set(list, tail.next);
  }

  /** Records that a worker has left all its groups, unless the name's next row continues its registration. */
  rowRemoved(row: Row, next: Row | undefined): void {
    if (next?.registration !== row.registration) for (const group of row.groups) this.add(group, row);
  }

  /** Returns the registration of each name that has left the group. It may have joined again. */
  since(mark: LeaveMark, group: string): Map<string, string> {
    const leavers = new Map<string, string>();
    for (let leave = mark.next; leave; leave = leave.next)
      if (leave.group === group) leavers.set(leave.name, leave.registration);
    return leavers;
  }
}

function listOf(group: string): number {
  return (hashString(0, group) >>> 0) % LISTS;
}
