import type { PayloadCodec } from '../../common/payload/payload.interface.js';

/** A snapshot, live result, or event that this node has received once for all of its subscribers. */
export class SharedItem {
  /** The decoded value, until a subscriber takes it. A primitive stays, because nobody can change it. */
  private spare: { readonly value: unknown } | undefined;

  /** @throws if the body can't be decoded */
  constructor(
    private readonly codec: PayloadCodec,
    readonly position: number,
    readonly body: Uint8Array,
  ) {
    this.spare = { value: codec.decode(body) };
  }

  /** Returns a copy of the value that no other subscriber has. */
  take(): unknown {
    if (!this.spare) return this.codec.decode(this.body);
    const { value } = this.spare;
    if (typeof value === 'object' && value !== null) this.spare = undefined;
    return value;
  }
}
