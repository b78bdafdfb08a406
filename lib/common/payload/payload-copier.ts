import { Buffer } from 'node:buffer';
import { PayloadTooLargeError } from '../errors/index.js';
import type { PayloadRules, RefFactory } from './payload.interface.js';
import { errorContentOf, rebuildError } from './payload-error.js';
import { PayloadProblem } from './payload-problem.js';
import { kindOf, losesItsClass } from './payload-kind.js';
import { minPayloadBytes } from './payload-meter.js';
import { MAX_DEPTH, PROTO } from './payload-tag.js';
import { arrayBufferFrom, bytesOf, typedArrayFrom, typedArrayKind } from './payload-typed-array.js';
import { savedRefs } from './saved-refs.js';
import type { InstanceForms } from './instance-forms.js';

/** The number of bytes copied that triggers an estimate of the value's total size. Most values never get that far. */
const MEASURE_FROM_BYTES = 512 * 1024;

/**
 * Deep-copies a value with the same result as encoding and then decoding it. `structuredClone` is ten times
 * slower and supports different types.
 *
 * The copier tracks a lower bound of the encoded size, so that a value with many references to one object
 * can't exhaust memory. A value slightly over the limit may therefore be copied but fail to encode.
 */
export class PayloadCopier {
  private bytes = 1;
  /** The size in bytes that triggers the next `limitReached` check. */
  private checkAboveBytes: number;

  /** @param root the top-level value, used to estimate the total size */
  constructor(
    private readonly refs: RefFactory,
    private readonly forms: InstanceForms,
    private readonly rules: PayloadRules,
    private readonly root: unknown,
  ) {
    this.checkAboveBytes = Math.min(rules.maxBytes, MEASURE_FROM_BYTES);
  }

  /** @throws PayloadProblem, PayloadTooLargeError, or any error thrown by one of the value's getters */
  copy(value: unknown, depth: number): unknown {
    switch (typeof value) {
      case 'object':
        return value === null ? null : this.object(value, depth);
      case 'string':
        this.countBytes(value.length);
        return value;
      case 'function':
      case 'symbol':
        throw new PayloadProblem();
      default:
        return value;
    }
  }

  private object(value: object, depth: number): unknown {
    if (depth >= MAX_DEPTH) throw new PayloadProblem();
    const prototype: unknown = Object.getPrototypeOf(value);
    if (prototype === Object.prototype) return this.fields(value as Record<string, unknown>, depth + 1);
    if (prototype === Array.prototype && Array.isArray(value)) return this.array(value, depth + 1);
    return this.otherObject(value, depth + 1);
  }

  private fields(value: Record<string, unknown>, depth: number): object {
    const keys = Object.keys(value);
    this.countBytes(keys.length);
    const copied: Record<string, unknown> = {};
    for (const key of keys) {
      if (key === PROTO) throw new PayloadProblem();
      const item = value[key];
      copied[key] = typeof item === 'number' ? item : this.copy(item, depth);
    }
    return copied;
  }

  private array(value: readonly unknown[], depth: number): unknown[] {
    this.countBytes(value.length);
    const copied: unknown[] = [];
    for (let index = 0; index < value.length; index += 1) copied.push(this.copy(value[index], depth));
    return copied;
  }

  private otherObject(value: object, depth: number): unknown {
    const kind = kindOf(value, this.refs);
    if (this.rules.instances === 'refuse' && losesItsClass(value, kind)) throw new PayloadProblem();
    const form = this.forms.formOf(value, kind, this.rules.instances);
    if (form !== value) return this.copy(form, depth);
    switch (kind) {
      case 'plain':
      case 'instance':
        return this.fields(value as Record<string, unknown>, depth);
      case 'array':
        return this.array(value as readonly unknown[], depth);
      case 'date':
        this.countBytes(8);
        return new Date(Date.prototype.getTime.call(value));
      case 'map':
        return this.map(value as ReadonlyMap<unknown, unknown>, depth);
      case 'set':
        return this.set(value as ReadonlySet<unknown>, depth);
      case 'buffer':
        this.countBytes((value as Buffer).length);
        return Buffer.from(value as Buffer);
      case 'array-buffer':
        this.countBytes((value as ArrayBuffer).byteLength);
        return arrayBufferFrom(new Uint8Array(value as ArrayBuffer));
      case 'typed-array':
        return this.typedArray(value as ArrayBufferView);
      case 'error': {
        const { name, message, fields } = errorContentOf(value as Error);
        this.countBytes(name.length + message.length);
        return rebuildError(name, message, fields);
      }
      case 'ref': {
        const ref = this.refs.describe(value);
        if (ref === undefined) throw new PayloadProblem();
        const copied = this.refs.make(ref.name, ref.type, ref.registration);
        if (this.rules.instances === 'refuse' && savedRefs.has(value)) savedRefs.add(copied);
        return copied;
      }
      case 'refused':
        throw new PayloadProblem();
    }
  }

  private map(value: ReadonlyMap<unknown, unknown>, depth: number): Map<unknown, unknown> {
    this.countBytes(2 * value.size);
    const copied = new Map<unknown, unknown>();
    for (const [key, item] of value) copied.set(this.copy(key, depth), this.copy(item, depth));
    return copied;
  }

  private set(value: ReadonlySet<unknown>, depth: number): Set<unknown> {
    this.countBytes(value.size);
    const copied = new Set<unknown>();
    for (const item of value) copied.add(this.copy(item, depth));
    return copied;
  }

  private typedArray(value: ArrayBufferView): ArrayBufferView {
    this.countBytes(value.byteLength);
    const copied = typedArrayFrom(typedArrayKind(value), bytesOf(value));
    if (copied === undefined) throw new PayloadProblem();
    return copied;
  }

  private countBytes(bytes: number): void {
    this.bytes += bytes;
    if (this.bytes > this.checkAboveBytes) this.limitReached();
  }

  /**
   * Throws if the value is too large. Estimates its total size first, so that heavily shared structures fail
   * early.
   */
  private limitReached(): void {
    const { root, maxBytes } = this.rules;
    if (this.bytes > maxBytes) throw new PayloadTooLargeError(root, this.bytes, maxBytes);
    this.checkAboveBytes = maxBytes;
    const least = minPayloadBytes(this.root, this.refs);
    if (least > maxBytes) throw new PayloadTooLargeError(root, least, maxBytes);
  }
}
