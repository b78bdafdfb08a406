import { PayloadTooLargeError, UnserializableError } from '../errors/index.js';
import { bytesOf, type StateBytes } from './state-bytes.js';
import { findSharing } from './state-sharing.js';
import type { ImageThreshold, PayloadCodec, PayloadRules, RefFactory, Sharing } from './payload.interface.js';
import { bodyPool } from './body-pool.js';
import { PayloadCopier } from './payload-copier.js';
import { PayloadDecoder } from './payload-decoder.js';
import { PayloadEncoder } from './payload-encoder.js';
import { explainPayloadProblem } from './payload-problem.js';
import { StringCache } from './string-cache.js';
import type { ClassSerializer } from './class-serializer.interface.js';
import { InstanceForms } from './instance-forms.js';

/** The encoding of `undefined`, the most common reply. */
const NOTHING = new Uint8Array(0);
/** Images take memory. They don't help a small state, and most workers get only a few messages before they sleep. */
const IMAGE_THRESHOLD = { encodings: 16, bytes: 512 };

/**
 * Creates the codec for user payloads. It uses a custom format (see `PayloadTag`), because no library
 * preserves all the supported types, reports the path of unsupported values, and does so in one pass.
 * Extensible libraries also register their extensions process-wide.
 *
 * Worker refs must be class instances, because `refs.describe` isn't called for plain objects, arrays, or
 * primitives.
 */
export function createPayloadCodec({
  refs,
  serializer,
  imageThreshold = IMAGE_THRESHOLD,
}: {
  readonly refs: RefFactory;
  readonly serializer?: ClassSerializer | undefined;
  readonly imageThreshold?: ImageThreshold;
}): PayloadCodec {
  return new TaggedPayloadCodec(refs, new InstanceForms(refs, serializer), imageThreshold);
}

class TaggedPayloadCodec implements PayloadCodec {
  private readonly strings = new StringCache();
  /**
   * A cached encoder. It's unset while in use, because a getter on the value could call `encode` reentrantly.
   */
  private encoder: PayloadEncoder | undefined;

  constructor(
    readonly refs: RefFactory,
    private readonly forms: InstanceForms,
    readonly imageThreshold: ImageThreshold,
  ) {}

  encode(value: unknown, rules: PayloadRules, isSentOnce = false): Uint8Array {
    if (value === undefined) return NOTHING;
    const bytes = this.encoded(value, rules, (encoder) => encoder.encode(value, rules));
    if (isSentOnce) bodyPool.markSentOnce(bytes);
    return bytes;
  }

  encodeState(value: unknown, rules: PayloadRules): StateBytes {
    return this.encoded(value, rules, (encoder) => encoder.encodeState(value, rules));
  }

  private encoded<T>(value: unknown, rules: PayloadRules, encode: (encoder: PayloadEncoder) => T): T {
    const encoder = this.encoder ?? new PayloadEncoder(this.refs, this.forms);
    this.encoder = undefined;
    try {
      return encode(encoder);
    } catch (error) {
      throw this.toPayloadError(error, value, rules);
    } finally {
      if (rules.instances === 'public') this.forms.forgetValue();
      encoder.forgetValue();
      this.encoder = encoder;
    }
  }

  decode(bytes: Uint8Array, isExclusive = false): unknown {
    if (bytes.length === 0) return undefined;
    return new PayloadDecoder(bytes, this.refs, this.strings, isExclusive).decode();
  }

  decodeState(state: StateBytes): unknown {
    if (state.length === 0) return undefined;
    return new PayloadDecoder(bytesOf(state), this.refs, this.strings, false, true).decode();
  }

  sharingIn(value: object, rules: PayloadRules): Sharing | undefined {
    try {
      return findSharing(value, this.refs, rules.maxBytes);
    } catch (error) {
      throw explainPayloadProblem(value, { ...rules, isKept: true }, this.refs, this.forms, error);
    }
  }

  copy(value: unknown, rules: PayloadRules): unknown {
    const type = typeof value;
    if (
      value === null ||
      (type !== 'object' && type !== 'function' && type !== 'symbol' && type !== 'string')
    ) {
      return value;
    }
    if (rules.instances === 'public') return this.decode(this.encode(value, rules));
    try {
      return new PayloadCopier(this.refs, this.forms, rules, value).copy(value, 0);
    } catch (error) {
      throw this.toPayloadError(error, value, rules);
    }
  }

  private toPayloadError(error: unknown, value: unknown, rules: PayloadRules): Error {
    if (error instanceof PayloadTooLargeError || error instanceof UnserializableError) return error;
    return explainPayloadProblem(value, rules, this.refs, this.forms, error);
  }
}
