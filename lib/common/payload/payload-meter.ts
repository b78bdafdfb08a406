import type { RefFactory } from './payload.interface.js';
import { kindOf } from './payload-kind.js';
import { MAX_DEPTH } from './payload-tag.js';

/**
 * The maximum number of values that a size estimate visits, so that a large value without shared objects
 * isn't fully traversed twice.
 */
const MAX_VISITED = 1 << 15;

/**
 * Returns a lower bound of a value's encoded size. A shared object is traversed once but counted for every
 * reference, so exponentially growing structures are detected before they exhaust time or memory.
 */
export function minPayloadBytes(value: unknown, refs: RefFactory): number {
  try {
    return Math.min(new PayloadMeter(refs).bytes(value, 0), Number.MAX_SAFE_INTEGER);
  } catch {
    // A getter or proxy threw. The caller will hit the same error and report it.
    return 0;
  }
}

class PayloadMeter {
  private readonly known = new Map<object, number>();
  private visited = 0;

  constructor(private readonly refs: RefFactory) {}

  bytes(value: unknown, depth: number): number {
    if (typeof value === 'string') return 1 + value.length;
    if (typeof value !== 'object' || value === null) return 1;
    const known = this.known.get(value);
    if (known !== undefined) return known;
    if (this.isDone || depth >= MAX_DEPTH) return 1;
    const bytes = this.inside(value, depth + 1);
    this.known.set(value, bytes);
    return bytes;
  }

  private get isDone(): boolean {
    return this.visited >= MAX_VISITED;
  }

  private inside(value: object, depth: number): number {
    const prototype: unknown = Object.getPrototypeOf(value);
    if (prototype === Object.prototype) return this.fields(value as Record<string, unknown>, depth);
    if (Array.isArray(value)) return this.items(value, value.length, depth);
    switch (kindOf(value, this.refs)) {
      case 'plain':
      case 'instance':
        return this.fields(value as Record<string, unknown>, depth);
      case 'set':
        return this.items(value as ReadonlySet<unknown>, (value as ReadonlySet<unknown>).size, depth);
      case 'map': {
        const { size } = value as ReadonlyMap<unknown, unknown>;
        return this.items(flat(value as ReadonlyMap<unknown, unknown>), size * 2, depth);
      }
      case 'buffer':
      case 'typed-array':
      case 'array-buffer':
        return 1 + (value as ArrayBuffer | Buffer).byteLength;
      default:
        return 1;
    }
  }

  private fields(value: Record<string, unknown>, depth: number): number {
    const keys = Object.keys(value);
    // Ignore key lengths, because consecutive objects with the same keys encode them only once.
    let bytes = 1 + keys.length;
    for (const key of keys) {
      if (this.isDone) break;
      this.visited++;
      bytes += this.bytes(value[key], depth) - 1;
    }
    return bytes;
  }

  private items(items: Iterable<unknown>, count: number, depth: number): number {
    let bytes = 1 + count;
    for (const item of items) {
      if (this.isDone) break;
      this.visited++;
      bytes += this.bytes(item, depth) - 1;
    }
    return bytes;
  }
}

function* flat(map: ReadonlyMap<unknown, unknown>): Iterable<unknown> {
  for (const [key, item] of map) {
    yield key;
    yield item;
  }
}
