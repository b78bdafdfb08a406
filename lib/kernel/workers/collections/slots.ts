// The in-memory order of a collection's entries. Both kinds keep their entries sorted by ID, which is how a rollback
// finds their places again.
import type { StateBytes } from '../../../common/payload/state-bytes.js';

export type MapKey = string | number;

/** One version of an entry. A write replaces the slot instead of changing it. */
export interface Slot {
  readonly id: number;
  readonly key: MapKey | undefined;
  /** The frozen value, or `undefined` if it contains binary data. */
  readonly value: unknown;
  /** The size of the entry's record. */
  readonly size: number;
  readonly isBinary: boolean;
  /** The encoded value. It's dropped once it's in the entry log, unless reads need it because it's binary. */
  bytes: StateBytes | undefined;
}

export interface Slots extends Iterable<Slot> {
  readonly size: number;
  /** True if this is the current version of its entry. */
  has(slot: Slot): boolean;
  /** Adds an entry whose ID is higher than all others. */
  append(slot: Slot): void;
  /** Replaces the entry with the same ID. */
  replace(slot: Slot): void;
  remove(slot: Slot): void;
  /** Removes the entries with these IDs in one pass, and returns them. */
  removeAll(ids: ReadonlySet<number>): Slot[];
  /** Puts removed entries back in their places. */
  reinsert(slots: readonly Slot[]): void;
  clear(): void;
}

/** Inserting an entry moves the later ones, which is far cheaper than a sort, unless it's done many times. */
const MAX_SPLICES = 100;

function byId(one: Slot, other: Slot): number {
  return one.id - other.id;
}

export class MapSlots implements Slots {
  private readonly byKey = new Map<MapKey | undefined, Slot>();
  /** True after `reinsert`. A `Map` can only append, so the order is restored when something next needs it. */
  declare private isUnsorted: boolean | undefined;

  get size(): number {
    return this.byKey.size;
  }

  get(key: MapKey): Slot | undefined {
    return this.byKey.get(key);
  }

  has(slot: Slot): boolean {
    return this.byKey.get(slot.key) === slot;
  }

  append(slot: Slot): void {
    this.byKey.set(slot.key, slot);
  }

  replace(slot: Slot): void {
    this.byKey.set(slot.key, slot);
  }

  remove(slot: Slot): void {
    this.byKey.delete(slot.key);
  }

  removeAll(ids: ReadonlySet<number>): Slot[] {
    const removed = [...this].filter(({ id }) => ids.has(id));
    for (const slot of removed) this.remove(slot);
    return removed;
  }

  reinsert(slots: readonly Slot[]): void {
    for (const slot of slots) this.append(slot);
    this.isUnsorted = true;
  }

  clear(): void {
    this.byKey.clear();
  }

  [Symbol.iterator](): Iterator<Slot> {
    if (this.isUnsorted) {
      const all = [...this.byKey.values()].sort(byId);
      this.isUnsorted = false;
      this.clear();
      for (const slot of all) this.append(slot);
    }
    return this.byKey.values();
  }
}

export class ListSlots implements Slots {
  /** The entries from `start` on. The gap before them makes removing the first one cheap. */
  private items: Array<Slot | undefined> = [];
  private start = 0;

  get size(): number {
    return this.items.length - this.start;
  }

  get(index: number): Slot | undefined {
    return index >= 0 ? this.items[this.start + index] : undefined;
  }

  withId(id: number): Slot | undefined {
    const slot = this.items[this.offsetOf({ id })];
    return slot?.id === id ? slot : undefined;
  }

  has(slot: Slot): boolean {
    return this.items[this.offsetOf(slot)] === slot;
  }

  append(slot: Slot): void {
    this.items.push(slot);
  }

  replace(slot: Slot): void {
    this.items[this.offsetOf(slot)] = slot;
  }

  remove(slot: Slot): void {
    if (this.items[this.start] !== slot) return void this.items.splice(this.offsetOf(slot), 1);
    this.items[this.start++] = undefined;
    if (this.start > this.size) {
      this.items = this.items.slice(this.start);
      this.start = 0;
    }
    return undefined;
  }

  removeAll(ids: ReadonlySet<number>): Slot[] {
    const [kept, removed]: [Slot[], Slot[]] = [[], []];
    for (const slot of this.items.slice(this.start)) (ids.has(slot!.id) ? removed : kept).push(slot!);
    this.items = kept;
    this.start = 0;
    return removed;
  }

  reinsert(slots: readonly Slot[]): void {
    if (slots.length <= MAX_SPLICES)
      for (const slot of slots) this.items.splice(this.offsetOf(slot), 0, slot);
    else [this.items, this.start] = [[...this, ...slots].sort(byId), 0];
  }

  clear(): void {
    this.items = [];
    this.start = 0;
  }

  /** Continues after the last entry's ID, so that removals in the meantime make it skip no other entry. */
  *[Symbol.iterator](): Iterator<Slot> {
    for (let offset = this.start; offset < this.items.length;) {
      const { id } = this.items[offset]!;
      yield this.items[offset]!;
      offset = this.items[offset]?.id === id ? offset + 1 : this.offsetOf({ id: id + 1 });
    }
  }

  /** Returns the offset of the first entry whose ID isn't lower. */
  private offsetOf({ id }: Pick<Slot, 'id'>): number {
    let [low, high] = [this.start, this.items.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.items[middle]!.id < id) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
