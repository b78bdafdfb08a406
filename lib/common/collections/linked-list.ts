// An intrusive, circular, doubly linked list with constant-time insertion and removal (Knuth, "The Art of
// Computer Programming", vol. 1, 2.2.5).
//
// Why not a Map or Set? V8 replaces a collection's hash table after enough deletions, and each old table
// points to its successor for the sake of live iterators. Once one old table is promoted to the old
// generation, it keeps all later tables and their contents alive until the next major GC, and every minor GC
// copies them. With 64 remote calls in flight, that retained 450 bytes per call and caused five sixths of the
// caller's minor GC time.

/**
 * A list node. It can be in one list at a time, and only `appendItem` and `removeItem` may change its links.
 */
export interface LinkedItem {
  /** The preceding node, or `undefined` if the item isn't in a list. */
  previous: LinkedItem | undefined;
  next: LinkedItem | undefined;
}

/** A list of items in insertion order. The list object is its own sentinel node. */
export class LinkedList<T extends LinkedItem> implements LinkedItem {
  previous: LinkedItem = this;
  next: LinkedItem = this;

  get isEmpty(): boolean {
    return this.next === this;
  }

  /** The oldest item, or `undefined` if the list is empty. */
  get first(): T | undefined {
    return this.isEmpty ? undefined : (this.next as T);
  }

  /** The newest item, or `undefined` if the list is empty. */
  get last(): T | undefined {
    return this.isEmpty ? undefined : (this.previous as T);
  }

  /** Returns a snapshot of the items, oldest first. */
  items(): T[] {
    const items: T[] = [];
    for (let item = this.next; item !== this; item = item.next as LinkedItem) items.push(item as T);
    return items;
  }
}

/** Appends an item to the list. The item must not already be in a list. */
export function appendItem<T extends LinkedItem>(list: LinkedList<T>, item: T): void {
  const { previous } = list;
  item.previous = previous;
  item.next = list;
  previous.next = item;
  list.previous = item;
}

/** Removes an item from its list. Returns false if it wasn't in one. */
export function removeItem(item: LinkedItem): boolean {
  const { previous, next } = item;
  if (previous === undefined || next === undefined) return false;
  previous.next = next;
  next.previous = previous;
  // Clear the links so that a removed item doesn't retain its neighbors.
  item.previous = item.next = undefined;
  return true;
}
