// Encodes a worker's saved values. Once its state is large and it's busy, it keeps images of them. For anything
// doubtful, the plain encoder decides, and gives its errors.
import { isObject } from '../../../common/collections/type-guards.js';
import { SHARED } from '../../../common/entries/index.js';
import { PayloadTooLargeError, UnserializableError } from '../../../common/errors/index.js';
import type { PayloadCodec, PayloadRules } from '../../../common/payload/payload.interface.js';
import { areSameBytes, type StateBytes } from '../../../common/payload/state-bytes.js';
import { StateImage, StateImages } from '../../../common/payload/state-images.js';
import { REMINDERS } from '../../../stores/index.js';
import { placeOf, type StateField } from '../api/worker-definition.interface.js';
import { addSharing, keepsSharing } from './field-sharing.js';

/** The class's own plain fields at some point. Its `length` is at least that of its bytes. */
export type Snapshot = StateBytes | StateImage;

/** A state that is about to be encoded. */
export interface StateToEncode {
  readonly type: string;
  readonly fields: readonly StateField[];
  /** The saved values of `fields`, and any that the class doesn't declare. Encoding adds to this object. */
  readonly values: Record<string, unknown>;
  /** The swarm's own keys, which come last. */
  head: Readonly<Record<string, unknown>> | undefined;
  readonly maxBytes: number;
  /** By how much the result may exceed `maxBytes`. */
  readonly headroom: number;
}

export function bytesOfSnapshot(snapshot: Snapshot): StateBytes {
  return snapshot instanceof StateImage ? snapshot.bytes() : snapshot;
}

export function areSameSnapshots(one: Snapshot, other: Snapshot): boolean {
  if (one instanceof StateImage && other instanceof StateImage && one.matches(other)) return true;
  return areSameBytes(bytesOfSnapshot(one), bytesOfSnapshot(other));
}

/** @throws UnserializableError with the field's path, or PayloadTooLargeError */
export function encodeState(codec: PayloadCodec, state: StateToEncode): StateBytes {
  const { type, fields, values, head, maxBytes } = state;
  const rules = rulesOf(state);
  try {
    addSharing(codec, values, fields, rules);
    return codec.encodeState(head ? Object.assign(values, head) : values, rules);
  } catch (error) {
    if (error instanceof PayloadTooLargeError)
      throw new PayloadTooLargeError(error.what, error.bytes, maxBytes);
    // Check each field separately, so that the error's path starts with the field's name in the class.
    if (error instanceof UnserializableError)
      for (const field of fields)
        assertSavable(codec, field, values[field.name], { ...rules, root: placeOf(type, field) });
    throw error;
  }
}

/** Takes over from `encodeState` for a worker that has had a large state. */
export class LargeStateEncoder {
  private encodings = 0;
  images: StateImages | undefined;
  /** The reminders that `images` has seen last. */
  private reminders: readonly unknown[] | undefined;

  constructor(private readonly codec: PayloadCodec) {}

  /**
   * Throws like `encodeState`.
   *
   * @param isLazy true to return an image if the state certainly fits
   */
  encode(state: StateToEncode, isLazy: boolean): Snapshot {
    const { codec } = this;
    const { encodings, bytes: minBytes } = codec.imageThreshold;
    if (this.encodings >= encodings) {
      const result = this.fromImages((this.images ??= new StateImages(codec)), state, isLazy);
      if (result !== undefined) return result;
      // The state may be too large for images, so don't try again each time.
      this.images = this.reminders = undefined;
      this.encodings = 0;
    }
    const bytes = encodeState(codec, state);
    if (bytes.length >= minBytes) this.encodings++;
    return bytes;
  }

  private fromImages(images: StateImages, state: StateToEncode, isLazy: boolean): Snapshot | undefined {
    const { fields, head } = state;
    const rules = rulesOf(state);
    const values = { ...state.values };
    try {
      images.update(values, Object.keys(values));
      addSharing(images, values, fields, rules);
      if (SHARED in values) images.update(values, [SHARED]);
      if (head) images.update(Object.assign(values, head), this.namesToCompare(head));
    } catch {
      return undefined;
    }
    const image = isLazy ? images.imageOf(values) : undefined;
    if (image && image.length <= rules.maxBytes) return image;
    const bytes = images.encode(values);
    return bytes.length <= rules.maxBytes ? bytes : undefined;
  }

  /** Reminders are immutable, so the same objects have the same bytes. */
  private namesToCompare(head: Readonly<Record<string, unknown>>): string[] {
    const [before, reminders] = [this.reminders, head[REMINDERS] as readonly unknown[] | undefined];
    this.reminders = reminders;
    const areSame =
      reminders?.length === before?.length && reminders?.every((one, at) => one === before![at]);
    return Object.keys(head).filter((name) => name !== REMINDERS || !areSame);
  }
}

function rulesOf({ type, maxBytes, headroom }: StateToEncode): PayloadRules {
  return { root: `the state of ${type}`, instances: 'refuse', maxBytes: maxBytes + headroom };
}

function assertSavable(codec: PayloadCodec, field: StateField, value: unknown, rules: PayloadRules): void {
  try {
    codec.encode(value, rules);
  } catch (error) {
    // The error for a misplaced collection has its own advice.
    if (!(error instanceof UnserializableError) || field.pack || error.reason.includes('@SwarmState()'))
      throw error;
    throw new UnserializableError(
      error.path,
      `${error.reason}; use the pack and unpack options of @SwarmState() to convert it`,
    );
  }
  if (isObject(value) && keepsSharing(field)) codec.sharingIn(value, rules);
}
