// An encoded value is a tree, so an object that is in several places of a state would come back as several copies. The
// paths of those places are therefore saved beside the fields, which keeps the row readable for SQL and older releases.
// So are the paths of objects without a prototype, which would otherwise inherit keys such as `constructor`.
//
// Restoring only ever replaces a value by an equal one. So paths that are out of date can't change a state's content,
// or create a cycle.
import { isObject, isPlainObject } from '../collections/type-guards.js';
import { kindOf } from './payload-kind.js';
import { PayloadProblem } from './payload-problem.js';
import { MAX_DEPTH } from './payload-tag.js';
import type { Path, PayloadCodec, RefFactory, Sharing } from './payload.interface.js';
import { isUnmatchableRef } from './saved-refs.js';
import { areSameBytes, type StateBytes } from './state-bytes.js';

type Holder = Record<string | number, unknown>;

const DECODED = { root: 'state', instances: 'refuse', maxBytes: Infinity } as const;

/**
 * Returns the sharing in a value, if it has any. Anything that can't be serialized is left for the encoder to reject.
 *
 * @throws PayloadProblem for what would silently mean something else in a copy: a getter, or a ref as a key
 */
export function findSharing(value: object, refs: RefFactory, maxBytes: number): Sharing | undefined {
  const first = new StateWalk(refs, maxBytes);
  first.visit(value);
  const { repeated, bare } = first;
  if (repeated) new StateWalk(refs, maxBytes, repeated).visit(value);
  if (!repeated && !bare) return undefined;
  return [...(repeated?.values() ?? []), ...(bare ? [[null, ...bare]] : [])];
}

/** Visits each object once. Few states repeat one, so only a second walk notes the paths. */
class StateWalk {
  repeated: Map<object, Path[]> | undefined;
  bare: Path[] | undefined;
  private readonly seen = new Set<object>();
  private readonly path: Array<string | number> = [];

  constructor(
    private readonly refs: RefFactory,
    private readonly maxBytes: number,
    private readonly places?: ReadonlyMap<object, Path[]>,
  ) {}

  visit(value: object): void {
    const { seen, path, places } = this;
    places?.get(value)?.push([...path]);
    const { size } = seen;
    if (seen.add(value).size > size) {
      if (path.length < MAX_DEPTH) this.visitContent(value);
    } else if (!places) (this.repeated ??= new Map()).set(value, []);
  }

  private visitContent(value: object): void {
    const kind = kindOf(value, this.refs);
    if (kind === 'plain') {
      if (Object.getPrototypeOf(value) === null) (this.bare ??= []).push([...this.path]);
      for (const key of Object.keys(value)) {
        const property = Object.getOwnPropertyDescriptor(value, key)!;
        if (property.writable === undefined) throw new PayloadProblem();
        this.visitAt(key, property.value);
      }
    } else if (kind === 'array') {
      const items = value as readonly unknown[];
      // A sparse array can have any length.
      if (items.length <= this.maxBytes)
        for (let at = 0; at < items.length; at++) this.visitAt(at, items[at]);
    } else if (kind === 'map' || kind === 'set') {
      let at = 0;
      for (const [key, item] of (value as ReadonlyMap<unknown, unknown>).entries()) {
        if (isUnmatchableRef(key, this.refs)) throw new PayloadProblem();
        this.visitAt(at++, key);
        if (kind === 'map') this.visitAt(at++, item);
      }
    }
  }

  private visitAt(step: string | number, value: unknown): void {
    if (typeof value !== 'object' || value === null) return;
    this.path.push(step);
    this.visit(value);
    this.path.pop();
  }
}

/**
 * Puts one object into all of its places in a decoded state. It skips a place that is gone or has another value, because
 * an operator, or a release that doesn't know the paths, may have changed it.
 */
export function restoreSharing(state: object, sharing: unknown, codec: PayloadCodec): void {
  const places = new Places(state);
  const bare: object[] = [];
  for (const paths of listOf(sharing).map(listOf)) {
    let first: { readonly value: object; readonly bytes: StateBytes } | undefined;
    for (const path of paths) {
      const place = places.find(listOf(path));
      if (place && paths[0] === null) bare.push(place.value);
      if (!place || paths[0] === null) continue;
      const bytes = codec.encodeState(place.value, DECODED);
      if (!first) first = { value: place.value, bytes };
      else if (areSameBytes(first.bytes, bytes)) place.holder[place.step] = first.value;
    }
  }
  places.refillCollections();
  for (const object of bare) if (isPlainObject(object)) Object.setPrototypeOf(object, null);
}

function listOf(saved: unknown): readonly unknown[] {
  return Array.isArray(saved) ? saved : [];
}

class Places {
  /** Stand in for the Maps and Sets, which have no positions. */
  private readonly lists = new Map<Map<unknown, unknown> | Set<unknown>, unknown[]>();

  constructor(private readonly state: object) {}

  /** Returns `undefined` unless the path leads to an object. */
  find(path: readonly unknown[]): { holder: Holder; step: string | number; value: object } | undefined {
    let place;
    for (const step of path as Path) {
      const holder = this.holderOf(place?.value ?? this.state);
      const value: unknown = holder && Object.hasOwn(holder, step) ? holder[step] : undefined;
      if (!isObject(value)) return undefined;
      place = { holder: holder!, step, value };
    }
    return place;
  }

  refillCollections(): void {
    for (const [collection, items] of this.lists) {
      collection.clear();
      if (collection instanceof Set) for (const item of items) collection.add(item);
      else for (let at = 0; at < items.length; at += 2) collection.set(items[at], items[at + 1]);
    }
  }

  private holderOf(value: object): Holder | undefined {
    if (Array.isArray(value) || isPlainObject(value)) return value as Holder;
    if (!(value instanceof Map || value instanceof Set)) return undefined;
    if (!this.lists.has(value)) this.lists.set(value, value instanceof Map ? [...value].flat() : [...value]);
    return this.lists.get(value) as unknown as Holder;
  }
}
