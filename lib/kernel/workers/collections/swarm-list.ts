import { describeValue } from '../../../common/errors/describe-value.js';
import { discardIfPromise } from '../../../common/runtime/thenables.js';
import type { DeepReadonly } from './deep-readonly.js';
import { EntryTable } from './entry-table.js';
import { ListSlots, type Slot } from './slots.js';

/**
 * A list for a state field that saves only the entries that changed. Adding an entry, or removing one at either end,
 * takes constant time.
 *
 * Values are frozen when you store them, so change an entry with `update()` or `set()`. A write that throws changes
 * nothing.
 *
 * @example
 * ```ts
 * @SwarmState() private readonly lines = new SwarmList<Line>();
 * ```
 */
export class SwarmList<T> implements Iterable<DeepReadonly<T>> {
  readonly #ownTable: EntryTable<ListSlots> = new EntryTable(this, 'SwarmList', 'list', new ListSlots());

  /** @param values the entries of a new worker. A saved state replaces them. */
  constructor(values: Iterable<T> = []) {
    this.#table.seal(this);
    this.#table.append([...values]);
  }

  /** The number of entries. */
  get length(): number {
    return this.#table.slots.size;
  }

  /** Returns the frozen value at an index. A negative index counts from the end. Binary data is copied. */
  at(index: number): DeepReadonly<T> | undefined {
    const slot = this.#table.slots.get(this.#fromStart(index));
    return slot && this.#read(slot);
  }

  /** Returns the values from `start` up to, but not including, `end`. A negative index counts from the end. */
  slice(start = 0, end: number = this.length): Array<DeepReadonly<T>> {
    const values: Array<DeepReadonly<T>> = [];
    const stop = Math.min(this.#fromStart(end), this.length);
    for (let index = Math.max(this.#fromStart(start), 0); index < stop; index++)
      values.push(this.#read(this.#table.slots.get(index)!));
    return values;
  }

  /** Returns the index of the first value that `matches` accepts, or -1 if there is none. */
  findIndex(matches: (value: DeepReadonly<T>, index: number) => unknown): number {
    for (let index = 0; index < this.length; index++) {
      const result = matches(this.#read(this.#table.slots.get(index)!), index);
      if (discardIfPromise(result))
        throw new TypeError(`${this.#table.place}: the function passed to findIndex() must be synchronous`);
      if (result) return index;
    }
    return -1;
  }

  /**
   * Appends values, deep-freezes them, and returns the new length.
   *
   * @throws UnserializableError if a value can't be serialized
   * @throws PayloadTooLargeError if the state would exceed `maxPayloadBytes` or 250,000 entries
   */
  push(...values: Array<T | DeepReadonly<T>>): number {
    this.#ownTable.forChange.append(values);
    return this.length;
  }

  /** Removes and returns the last value, if there is one. */
  pop(): DeepReadonly<T> | undefined {
    return this.length === 0 ? undefined : this.removeAt(this.length - 1);
  }

  /** Removes and returns the first value, if there is one. */
  shift(): DeepReadonly<T> | undefined {
    return this.length === 0 ? undefined : this.removeAt(0);
  }

  /**
   * Replaces the value at an index. It throws the same errors as `push()`.
   *
   * @throws RangeError if the index is negative or has no entry
   */
  set(index: number, value: T | DeepReadonly<T>): void {
    this.#ownTable.forChange.put(undefined, value, () => this.#slotAt(index));
  }

  /**
   * Changes an entry. `change` receives a mutable copy of the value, which then replaces it.
   *
   * @throws RangeError if the index is negative or has no entry
   * @throws TypeError if the value isn't an object, or if `change` is async or returns a value
   */
  update(index: number, change: (value: T) => undefined | void): void {
    this.#ownTable.forChange.update(this.#slotAt(index), change);
  }

  /**
   * Removes and returns the value at an index.
   *
   * @throws RangeError if the index is negative or has no entry
   */
  removeAt(index: number): DeepReadonly<T> {
    const slot = this.#slotAt(index);
    this.#ownTable.forChange.remove(slot);
    return this.#table.valueOf(slot) as DeepReadonly<T>;
  }

  /** Removes the values that `matches` accepts, in linear time, and returns their number. */
  removeWhere(matches: (value: DeepReadonly<T>, index: number) => unknown): number {
    return this.#ownTable.forChange.removeWhere((slot, index) => matches(this.#read(slot), index));
  }

  /** Replaces all values, or none if it throws. It throws the same errors as `push()`, and saves every entry again. */
  replaceAll(values: Iterable<T | DeepReadonly<T>>): void {
    this.#ownTable.forChange.replaceAll([...values].map((value) => [undefined, value]));
  }

  /** Returns a deep, mutable copy of the values. */
  toArray(): T[] {
    return Array.from(this.#table.slots, (slot) => this.#table.draftOf(slot) as T);
  }

  /** Removes all entries. */
  clear(): void {
    this.#ownTable.forChange.clear();
  }

  /** Iterates over the values, first to last. If the list changes meanwhile, no entry that stays in it is skipped. */
  *[Symbol.iterator](): Generator<DeepReadonly<T>, undefined> {
    for (const slot of this.#table.slots) yield this.#read(slot);
  }

  /** Makes `JSON.stringify()` write the list as an array. */
  toJSON(): Array<DeepReadonly<T>> {
    return this.slice();
  }

  /** Always `'SwarmList'`. */
  get [Symbol.toStringTag](): string {
    return 'SwarmList';
  }

  /** Makes `console.log()` show the entries. */
  [Symbol.for('nodejs.util.inspect.custom')](): unknown {
    return this.#table.toPlain();
  }

  get #table(): EntryTable<ListSlots> {
    return this.#ownTable.forRunningCode;
  }

  #read(slot: Slot): DeepReadonly<T> {
    return this.#table.read(slot) as DeepReadonly<T>;
  }

  /** Converts an index as the methods of `Array` do. */
  #fromStart(index: number): number {
    const whole = Math.trunc(index) || 0;
    return whole < 0 ? whole + this.length : whole;
  }

  /** A negative index doesn't count from the end, because it's usually the -1 of a failed `findIndex()`. */
  #slotAt(index: number): Slot {
    const slot = Number.isInteger(index) ? this.#table.slots.get(index) : undefined;
    if (slot) return slot;
    const { place } = this.#table;
    throw new RangeError(
      `${place} has no entry at index ${describeValue(index)}; its length is ${this.length}`,
    );
  }
}
