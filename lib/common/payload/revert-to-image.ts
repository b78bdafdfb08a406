// Puts a value's objects back as they were when their image was taken. They keep their identity, so every index and
// closure that refers to one stays valid. A leaf, such as a buffer, is put back into its place, but keeps its content.
import type { Shape, Slots } from './value-image.js';

export class ImageRevert {
  /** True if one of the objects is frozen. That can't be undone, and the image doesn't say since when it is. */
  hasMetFrozen = false;
  /** True if anything was put back, even if that was only an object in the place of an equal one. */
  hasChanged = false;
  /** True if entries of a Map or a Set had to be added again to get their order back. An open iterator then repeats them. */
  hasReordered = false;
  private slots: Slots = [];
  private at = 0;

  /** Gives a property the value that the slots were taken from. A single slot is that value itself. */
  run(holder: object, key: PropertyKey, slots: Slots): void {
    this.slots = slots;
    this.at = 0;
    this.put(holder, key, slots.length > 1 ? this.next() : slots[0]);
  }

  private put(holder: object, key: PropertyKey, value: unknown): void {
    if (Object.is(Reflect.get(holder, key), value) && key in holder) return;
    this.hasChanged = true;
    Reflect.set(holder, key, value);
  }

  private next(): unknown {
    const value = this.slots[this.at++];
    if (typeof value !== 'object' || value === null) return value;
    const { kind, keys } = this.slots[this.at++] as Shape;
    if (kind !== 'leaf') this.hasMetFrozen ||= Object.isFrozen(value);
    if (kind === 'literal' || kind === 'plain') return this.object(value, keys);
    const first = this.slots[this.at++] as number;
    if (kind === 'date') (value as Date).setTime(first);
    else if (kind === 'array') this.array(value as unknown[], first);
    else if (kind !== 'leaf') this.collection(value as Map<unknown, unknown> | Set<unknown>, kind, first);
    return value;
  }

  private object(value: object, keys: readonly string[]): object {
    const present = Object.keys(value);
    // The order of the keys is part of the value.
    const kept = keys.findIndex((key, index) => key !== present[index]);
    for (const key of present.slice(kept < 0 ? keys.length : kept)) Reflect.deleteProperty(value, key);
    for (const key of keys) this.put(value, key, this.next());
    return value;
  }

  private array(value: unknown[], length: number): void {
    Reflect.set(value, 'length', length);
    for (let index = 0; index < length; index++) this.put(value, index, this.next());
  }

  /** Keeps the leading entries that are still in their places, so that an open iterator continues where it is. */
  private collection(value: Map<unknown, unknown> | Set<unknown>, kind: 'map' | 'set', size: number): void {
    const entries = Array.from({ length: size }, () => [
      this.next(),
      kind === 'map' ? this.next() : undefined,
    ]);
    let kept = 0;
    for (const key of [...value.keys()]) {
      if (kept < size && Object.is(key, entries[kept]![0])) kept++;
      else this.hasChanged = value.delete(key);
    }
    this.hasReordered ||= kept < size;
    this.hasChanged ||= kept < size;
    for (const [key, item] of entries) {
      if (kind === 'set') (value as Set<unknown>).add(key);
      else {
        const map = value as Map<unknown, unknown>;
        this.hasChanged ||= !Object.is(map.get(key), item);
        map.set(key, item);
      }
    }
  }
}
