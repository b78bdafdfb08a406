// Puts a value's objects back as they were when their image was taken. They keep their identity, so every index and
// closure that refers to one stays valid. A leaf, such as a buffer, is put back into its place, but keeps its content.
import { isSameList } from '../collections/same-list.js';
import type { Shape, Slots } from './value-image.js';

export class ImageRevert {
  /** True if one of the objects is frozen. That can't be undone, and the image doesn't say since when it is. */
  hasMetFrozen = false;
  private slots: Slots = [];
  private at = 0;

  /** Returns the value that the slots were taken from. */
  run(slots: Slots): unknown {
    this.slots = slots;
    this.at = 0;
    return this.next();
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
    for (const key of keys) Reflect.set(value, key, this.next());
    return value;
  }

  private array(value: unknown[], length: number): void {
    Reflect.set(value, 'length', length);
    for (let index = 0; index < length; index++) Reflect.set(value, index, this.next());
  }

  private collection(value: Map<unknown, unknown> | Set<unknown>, kind: 'map' | 'set', size: number): void {
    const items = Array.from({ length: kind === 'map' ? 2 * size : size }, () => this.next());
    // Refilling makes an open iterator start again.
    if (isSameList(kind === 'map' ? [...value].flat() : [...value], items)) return;
    value.clear();
    if (kind === 'set') for (const item of items) (value as Set<unknown>).add(item);
    else
      for (let at = 0; at < items.length; at += 2)
        (value as Map<unknown, unknown>).set(items[at], items[at + 1]);
  }
}
