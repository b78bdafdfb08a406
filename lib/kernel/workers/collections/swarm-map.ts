import { describeValue } from '../../../common/errors/describe-value.js';
import type { DeepReadonly } from './deep-readonly.js';
import { EntryTable, isMapKey } from './entry-table.js';
import { MapSlots, type Slot } from './slots.js';

/**
 * A map for a state field that saves only the entries that changed. Keys are strings or numbers, and their insertion
 * order survives a restart.
 *
 * Values are frozen when you store them, so change an entry with `update()` or `set()`. A write that throws changes
 * nothing.
 *
 * @example
 * ```ts
 * @SwarmState() private readonly members = new SwarmMap<string, { posts: number }>();
 * ```
 */
export class SwarmMap<K extends string | number, V> implements Iterable<[K, DeepReadonly<V>]> {
  readonly #ownTable: EntryTable<MapSlots> = new EntryTable(this, 'SwarmMap', 'map', new MapSlots());

  /** @param entries the entries of a new worker. A saved state replaces them. */
  constructor(entries: Iterable<readonly [K, V]> = []) {
    this.#table.seal(this);
    for (const [key, value] of entries) this.set(key, value);
  }

  /** The number of entries. */
  get size(): number {
    return this.#table.slots.size;
  }

  /** True if the key has an entry. */
  has(key: K): boolean {
    return this.#table.slots.get(key) !== undefined;
  }

  /** Returns the key's frozen value, or `undefined` if it has no entry. Binary data is copied. */
  get(key: K): DeepReadonly<V> | undefined {
    const slot = this.#table.slots.get(key);
    return slot && (this.#table.read(slot) as DeepReadonly<V>);
  }

  /**
   * Adds or replaces an entry, and deep-freezes its value.
   *
   * @throws TypeError if the key isn't a string or a number
   * @throws UnserializableError if the value can't be serialized
   * @throws PayloadTooLargeError if the state would exceed `maxPayloadBytes` or 250,000 entries
   */
  set(key: K, value: V | DeepReadonly<V>): this {
    const table = this.#ownTable.forChange;
    this.#assertKey(key);
    // Like a `Map`, treat -0 as 0.
    table.put(key === 0 ? 0 : key, value, () => table.slots.get(key));
    return this;
  }

  /**
   * Changes an entry. `change` receives a mutable copy of the value, which then replaces it.
   *
   * @throws RangeError if the key has no entry
   * @throws TypeError if the value isn't an object, or if `change` is async or returns a value
   */
  update(key: K, change: (value: V) => undefined | void): void {
    const table = this.#ownTable.forChange;
    const slot = table.slots.get(key);
    if (!slot)
      throw new RangeError(`${table.place} has no entry ${describeValue(key)} to update; add it with set()`);
    table.update(slot, change);
  }

  /** Removes an entry. Returns true if there was one. */
  delete(key: K): boolean {
    const slot = this.#table.slots.get(key);
    if (slot) this.#ownTable.forChange.remove(slot);
    return slot !== undefined;
  }

  /** Removes the entries that `matches` accepts, and returns their number. */
  removeWhere(matches: (value: DeepReadonly<V>, key: K) => unknown): number {
    const table = this.#ownTable.forChange;
    return table.removeWhere((slot) => matches(table.read(slot) as DeepReadonly<V>, slot.key as K));
  }

  /** Replaces all entries, or none if it throws. It throws the same errors as `set()`, and saves every entry again. */
  replaceAll(entries: Iterable<readonly [K, V | DeepReadonly<V>]>): void {
    // Unlike `new Map()`, spreading throws for `undefined`, which must not empty the map.
    const list = [...entries];
    const unique = new Map(list);
    for (const key of unique.keys()) this.#assertKey(key);
    this.#ownTable.forChange.replaceAll([...unique]);
  }

  /** Returns a deep, mutable copy of the entries. */
  toMap(): Map<K, V> {
    const table = this.#table;
    return new Map(Array.from(table.slots, (slot) => [slot.key as K, table.draftOf(slot) as V]));
  }

  /** Removes all entries. */
  clear(): void {
    this.#ownTable.forChange.clear();
  }

  /** Calls `visit` for each entry, in insertion order. */
  forEach(visit: (value: DeepReadonly<V>, key: K, map: this) => void, thisArg?: unknown): void {
    for (const [key, value] of this) visit.call(thisArg, value, key, this);
  }

  /** Iterates over the keys, in insertion order. */
  keys(): Generator<K, undefined> {
    return this.#iterate(({ key }) => key as K);
  }

  /** Iterates over the values, in insertion order. */
  values(): Generator<DeepReadonly<V>, undefined> {
    return this.#iterate((slot) => this.#table.read(slot) as DeepReadonly<V>);
  }

  /** Iterates over the keys and values, in insertion order. */
  entries(): Generator<[K, DeepReadonly<V>], undefined> {
    return this.#iterate((slot) => [slot.key as K, this.#table.read(slot) as DeepReadonly<V>]);
  }

  /** Same as `entries()`. */
  [Symbol.iterator](): Generator<[K, DeepReadonly<V>], undefined> {
    return this.entries();
  }

  /** Makes `JSON.stringify()` write the map as an object. */
  toJSON(): Record<string, DeepReadonly<V>> {
    return Object.fromEntries(this);
  }

  /** Always `'SwarmMap'`. */
  get [Symbol.toStringTag](): string {
    return 'SwarmMap';
  }

  /** Makes `console.log()` show the entries. */
  [Symbol.for('nodejs.util.inspect.custom')](): unknown {
    return this.#table.toPlain();
  }

  get #table(): EntryTable<MapSlots> {
    return this.#ownTable.forRunningCode;
  }

  #assertKey(key: unknown): void {
    if (!isMapKey(key))
      throw new TypeError(
        `${this.#table.place}: a key must be a string or a number, not ${describeValue(key)}`,
      );
  }

  *#iterate<T>(itemOf: (slot: Slot) => T): Generator<T, undefined> {
    let lastId = -Infinity;
    for (const slot of this.#table.slots) {
      // A rollback restores the order by adding all entries again, including those that were already visited.
      if (slot.id <= lastId) continue;
      lastId = slot.id;
      yield itemOf(slot);
    }
  }
}
