import type { PayloadCodec } from '../../common/payload/payload.interface.js';
import { isObject } from '../../common/collections/type-guards.js';

/** A value that its readers must not change. They all get the same wrapper, so it can be the key of a cache. */
export interface SharedValue {
  readonly value: unknown;
}

/** A snapshot, live result, or event that this node has received once for all of its subscribers. */
export class SharedItem {
  private readonly value: unknown;
  /** True if `value` is a plain object of primitives. Spreading it costs a tenth of decoding it again. */
  private readonly isFlat: boolean;
  private isTaken = false;
  declare private shared: SharedValue | undefined;

  /** @throws if the body can't be decoded */
  constructor(
    private readonly codec: PayloadCodec,
    readonly position: number,
    readonly body: Uint8Array,
  ) {
    const value = (this.value = codec.decode(body));
    this.isFlat =
      isObject(value) &&
      Object.getPrototypeOf(value) === Object.prototype &&
      !Object.values(value).some(isObject);
  }

  share(): SharedValue {
    return (this.shared ??= { value: this.take() });
  }

  /** Returns a copy of the value that no other subscriber has. */
  take(): unknown {
    const { value } = this;
    if (!isObject(value)) return value;
    if (this.isFlat) return { ...value };
    if (this.isTaken) return this.codec.decode(this.body);
    this.isTaken = true;
    return value;
  }
}
