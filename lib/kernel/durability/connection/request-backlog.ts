// Decides which of the waiting store requests go into the next statement.
//
// Normally, that's the oldest. Behind a backlog, their callers have timed out by the time that the statement ends, and the same would
// happen to every later request. So the most recently awaited requests go first then, and the oldest keep a share of the rows.
import {
  appendItem,
  type LinkedItem,
  LinkedList,
  removeItem,
} from '../../../common/collections/linked-list.js';

/** There is a backlog once a request has waited this long. */
const BACKLOG_MS = 1_000;
/** Behind a backlog, one in this many requests is the oldest one. */
const OLDEST_EVERY = 12;

export interface BacklogItem extends LinkedItem {
  readonly name: string;
  /** The monotonic time at which the request was made, or `-Infinity` if its callers have probably given up. */
  readonly since: number;
}

/** Holds at most one request per name. */
export class RequestBacklog<T extends BacklogItem> {
  private byName = new Map<string, T>();
  /** The requests that a caller may be waiting for, most recently awaited last. */
  private readonly awaited = new LinkedList<T>();
  private turn = 0;

  get isEmpty(): boolean {
    return this.byName.size === 0;
  }

  get size(): number {
    return this.byName.size;
  }

  get(name: string): T | undefined {
    return this.byName.get(name);
  }

  /** Returns a snapshot of the requests, oldest first. */
  items(): T[] {
    return [...this.byName.values()];
  }

  add(item: T): void {
    this.byName.set(item.name, item);
    if (item.since > -Infinity) appendItem(this.awaited, item);
  }

  /** Notes that a new caller is waiting for a name's request, if it has one. */
  prefer(name: string): void {
    const item = this.byName.get(name);
    if (!item) return;
    removeItem(item);
    appendItem(this.awaited, item);
  }

  delete(item: T): void {
    this.byName.delete(item.name);
    removeItem(item);
    // A long-lived map would retain its deleted entries. See linked-list.ts.
    if (this.isEmpty) this.byName = new Map();
  }

  /** Removes requests in order of precedence, until `accept` returns false for one, which stays. */
  take(now: number, accept: (item: T) => boolean): void {
    for (const oldest of this.byName.values()) {
      const isBehind = now - oldest.since >= BACKLOG_MS;
      for (let item: T | undefined; item !== oldest; this.turn++) {
        item = (isBehind && this.turn % OLDEST_EVERY !== 0 && this.awaited.last) || oldest;
        if (!accept(item)) return;
        this.delete(item);
      }
    }
  }
}
