/** Reads varints and ranges of bytes. Its methods throw the subclass's error instead of reading past the end. */
export abstract class ByteCursor<Bytes extends Uint8Array = Uint8Array> {
  constructor(
    readonly bytes: Bytes,
    public at = 0,
  ) {}

  get isDone(): boolean {
    return this.at >= this.bytes.length;
  }

  /** Advances by `length` bytes, and returns the previous offset. */
  skip(length: number): number {
    const start = this.at;
    if (length < 0 || length > this.bytes.length - start) throw this.malformed();
    this.at = start + length;
    return start;
  }

  varint(): number {
    let value = 0;
    for (let scale = 1; scale <= 2 ** 49; scale *= 0x80) {
      const byte = this.bytes[this.skip(1)]!;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80 && value <= Number.MAX_SAFE_INTEGER) return value;
    }
    throw this.malformed();
  }

  /** Returns the next `length` bytes without copying them. */
  view(length: number): Uint8Array {
    return this.bytes.subarray(this.skip(length), this.at);
  }

  protected abstract malformed(): Error;
}
