/**
 * A FIFO queue of key-value pairs. Setting an existing key updates its value without changing its position.
 *
 * Dequeuing stays fast with 100,000 entries. With a plain `Map`, finding the first entry would have to skip
 * all the deleted ones.
 */
export class FifoMap<K, V> {
  private readonly entriesByKey = new Map<K, V>();
  /**
   * A live iterator positioned after the last dequeued entry. It's dropped when the queue is empty, because
   * an iterator retains the map's old hash tables.
   */
  private front: Iterator<[K, V]> | undefined;

  get size(): number {
    return this.entriesByKey.size;
  }

  has(key: K): boolean {
    return this.entriesByKey.has(key);
  }

  get(key: K): V | undefined {
    return this.entriesByKey.get(key);
  }

  /** Iterates in insertion order, including entries added during iteration. */
  entries(): IterableIterator<[K, V]> {
    return this.entriesByKey.entries();
  }

  /** Appends an entry, or updates the value in place if the key exists. */
  set(key: K, value: V): void {
    this.entriesByKey.set(key, value);
  }

  delete(key: K): void {
    this.entriesByKey.delete(key);
    if (this.entriesByKey.size === 0) this.front = undefined;
  }

  /** Removes and returns the first entry. */
  takeFirst(): [K, V] | undefined {
    if (this.entriesByKey.size === 0) return undefined;
    this.front ??= this.entriesByKey.entries();
    const { value } = this.front.next() as IteratorYieldResult<[K, V]>;
    this.entriesByKey.delete(value[0]);
    if (this.entriesByKey.size === 0) this.front = undefined;
    return value;
  }
}
