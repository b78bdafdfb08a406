// Finds out whether a large value has changed, without serializing it.
//
// An image lists all parts of a value, in the order in which they're encoded. The next one compares each part with its
// slot, which for an unchanged string is one comparison. That reads the data itself, so it can't miss a change,
// whichever reference or callback has made it. Accessors and proxies would miss one through an index or a closure.
import { kindOf, losesItsClass } from './payload-kind.js';
import { PayloadProblem } from './payload-problem.js';
import { MAX_DEPTH, PROTO } from './payload-tag.js';
import type { PayloadCodec } from './payload.interface.js';
import { areSameBytes, type StateBytes } from './state-bytes.js';

/** Describes the slots after an object's. A `literal` has this realm's `Object.prototype`, and a `leaf` is kept encoded. */
export interface Shape {
  readonly kind: 'literal' | 'plain' | 'array' | 'map' | 'set' | 'date' | 'leaf';
  readonly keys: readonly string[];
  /** The total length of the keys. */
  readonly chars: number;
}

/** A primitive takes one slot. An object takes two, for itself and its shape, and its content follows. */
export type Slots = readonly unknown[];

/** Ends the walk at a huge sparse array, or at a structure whose shared parts multiply. */
const MAX_SLOTS = 1 << 21;
/** The most bytes that a UTF-16 code unit is encoded in. */
const CHAR_BYTES = 3;
/** The most bytes that a slot is encoded in, including the head of its key. */
const SLOT_BYTES = 16;
const LEAF = { root: 'state', instances: 'refuse', maxBytes: Infinity } as const;

const BARE = {
  literal: shapeOf('literal'),
  plain: shapeOf('plain'),
  array: shapeOf('array'),
  map: shapeOf('map'),
  set: shapeOf('set'),
  date: shapeOf('date'),
  leaf: shapeOf('leaf'),
};

function shapeOf(kind: Shape['kind'], keys: readonly string[] = []): Shape {
  return { kind, keys, chars: keys.reduce((sum, key) => sum + key.length, 0) };
}

/** Compares a field's value with its previous slots, which it copies at the first difference. */
export class ImageWalk {
  /** True if the encoded value may differ. */
  hasChanged = false;
  /** True if an object is new in its place, or has other keys or another size. */
  isReshaped = false;
  private isCopy = false;
  private chars = 0;

  constructor(
    private readonly codec: PayloadCodec,
    public slots: Slots,
  ) {}

  /** At least the encoded length of the value. */
  get maxLength(): number {
    return this.chars * CHAR_BYTES + this.slots.length * SLOT_BYTES;
  }

  /** @throws if the encoder would reject the value, or if it has too many parts */
  run(value: unknown): this {
    const end = this.value(value, 0, 1, undefined);
    if (end < this.slots.length) this.slots = this.slots.slice(0, end);
    return this;
  }

  /** Returns the position after the value. */
  private value(value: unknown, at: number, depth: number, sibling: Shape | undefined): number {
    if (typeof value === 'object' && value !== null) return this.object(value, at, depth, sibling);
    const { slots } = this;
    const slot = at < slots.length ? slots[at] : this;
    // One comparison for each type, so that V8 can inline it.
    if (typeof value === 'number') {
      if (typeof slot === 'number' && slot === value && (value !== 0 || 1 / slot === 1 / value))
        return at + 1;
    } else if (typeof value === 'string') {
      this.chars += value.length;
      if (typeof slot === 'string' && slot === value) return at + 1;
    } else if (typeof value === 'bigint') this.chars += value.toString(16).length;
    else if (slot === value) return at + 1;
    this.primitive(value, slot, at);
    return at + 1;
  }

  private primitive(value: unknown, slot: unknown, at: number): void {
    if (Object.is(slot, value)) return;
    if (typeof value === 'function' || typeof value === 'symbol') throw new PayloadProblem();
    if (typeof slot === 'object' && slot !== null) this.isReshaped = true;
    this.change(at, value);
  }

  private object(value: object, start: number, depth: number, sibling: Shape | undefined): number {
    if (depth >= MAX_DEPTH) throw new PayloadProblem();
    const { slots } = this;
    const isKnown = start < slots.length && slots[start] === value;
    const shape = isKnown ? (slots[start + 1] as Shape) : this.meet(value, start, sibling);
    const { kind, keys } = shape;
    if (kind !== 'literal' && kind !== 'plain') return this.content(value, kind, start + 2, depth + 1);
    let at = start + 2;
    let count = 0;
    let hasSameKeys = true;
    // Unlike `Object.keys`, V8 runs this loop without allocating, and without looking up each key.
    for (const key in value) {
      if (!Object.prototype.hasOwnProperty.call(value, key)) continue;
      if (count >= keys.length || keys[count] !== key) hasSameKeys = false;
      count++;
      at = this.value((value as Record<string, unknown>)[key], at, depth + 1, undefined);
    }
    this.chars +=
      hasSameKeys && count === keys.length ? shape.chars : this.newKeys(value, kind, start + 1).chars;
    return at;
  }

  private newKeys(value: object, kind: Shape['kind'], at: number): Shape {
    const shape = shapeOf(kind, Object.keys(value));
    if (shape.keys.includes(PROTO)) throw new PayloadProblem();
    this.isReshaped = true;
    this.change(at, shape);
    return shape;
  }

  /** Puts an object into a slot. Guesses its keys from the object that it replaces, or from the item before it. */
  private meet(value: object, at: number, sibling: Shape | undefined): Shape {
    const bare = this.bareShapeOf(value);
    const old = this.slots[at];
    // Until something has changed, the slots are aligned, so an object is followed by its shape.
    const replaced =
      !this.hasChanged && typeof old === 'object' && old !== null && (this.slots[at + 1] as Shape);
    this.isReshaped = true;
    this.write(at, value);
    if (replaced && replaced.kind === bare.kind) return replaced;
    const shape = sibling?.kind === bare.kind ? sibling : bare;
    this.change(at + 1, shape);
    return shape;
  }

  private bareShapeOf(value: object): Shape {
    if (Object.getPrototypeOf(value) === Object.prototype && !Array.isArray(value)) return BARE.literal;
    const kind = kindOf(value, this.codec.refs);
    if (kind === 'refused' || losesItsClass(value, kind)) throw new PayloadProblem();
    return kind in BARE ? BARE[kind as keyof typeof BARE] : BARE.leaf;
  }

  private content(value: object, kind: Shape['kind'], start: number, depth: number): number {
    if (kind === 'date') return this.value(Date.prototype.getTime.call(value), start, depth, undefined);
    if (kind === 'leaf') return this.leaf(value, start);
    const count = kind === 'array' ? (value as unknown[]).length : (value as Set<unknown>).size;
    if (this.slots[start] !== count) this.isReshaped = true;
    let at = this.value(count, start, depth, undefined);
    let sibling: Shape | undefined;
    if (kind === 'array') {
      for (let index = 0; index < count; index++) {
        const from = at;
        at = this.value((value as unknown[])[index], at, depth, sibling);
        if (at > from + 1) sibling = this.slots[from + 1] as Shape;
      }
      return at;
    }
    for (const [key, item] of (value as Map<unknown, unknown>).entries()) {
      if (kind === 'map') at = this.value(key, at, depth, undefined);
      const from = at;
      at = this.value(item, at, depth, sibling);
      if (at > from + 1) sibling = this.slots[from + 1] as Shape;
    }
    return at;
  }

  private leaf(value: object, at: number): number {
    const bytes = this.codec.encodeState(value, LEAF);
    this.chars += bytes.length;
    // After a change, the slot may hold anything.
    if (this.hasChanged || !areSameBytes(this.slots[at] as StateBytes, bytes)) this.change(at, bytes);
    return at + 1;
  }

  private change(at: number, slot: unknown): void {
    this.hasChanged = true;
    this.write(at, slot);
  }

  private write(at: number, slot: unknown): void {
    if (at > MAX_SLOTS) throw new PayloadProblem();
    if (!this.isCopy) this.slots = this.slots.slice();
    this.isCopy = true;
    (this.slots as unknown[])[at] = slot;
  }
}

/** Returns a value that has the same encoding as the one that the slots were taken from. */
export function valueOfSlots(slots: Slots, codec: PayloadCodec): unknown {
  let at = 0;
  const next = (): unknown => {
    const value = slots[at++];
    if (typeof value !== 'object' || value === null) return value;
    const { kind, keys } = slots[at++] as Shape;
    if (kind === 'literal' || kind === 'plain') {
      const object = (kind === 'plain' ? Object.create(null) : {}) as Record<string, unknown>;
      for (const key of keys) object[key] = next();
      return object;
    }
    const first = slots[at++];
    if (kind === 'leaf') return codec.decodeState(first as StateBytes);
    if (kind === 'date') return new Date(first as number);
    const length = first as number;
    if (kind === 'map') return new Map(Array.from({ length }, () => [next(), next()]));
    const items = Array.from({ length }, next);
    return kind === 'set' ? new Set(items) : items;
  };
  return next();
}
