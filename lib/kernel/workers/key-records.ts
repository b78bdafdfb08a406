// One worker's idempotency keys, oldest first, each with the outcome of the call that used it.
import { RecordReader, sized, sizedName } from './record-format.js';

/** How long a worker remembers idempotency keys, and how many. */
export interface KeyLimits {
  readonly ttlMs: number;
  readonly maxKeys: number;
  readonly maxBytes: number;
}

export const DEFAULT_KEY_LIMITS: KeyLimits = {
  ttlMs: 24 * 60 * 60_000,
  maxKeys: 1_000,
  maxBytes: 256 * 1024,
};

export interface KeyRecord {
  readonly key: string;
  /** When the call was handled, in milliseconds since the Unix epoch. */
  readonly at: number;
  /** A hash of the call's handler and payload. */
  readonly fingerprint: string;
  /** The call's encoded outcome. */
  readonly outcome: string;
}

export class KeyRecords {
  /** The saved form of all keys. */
  text = '';
  /** Each key's time, and the position of its entry, counted from the first entry that was ever added. */
  private readonly byKey = new Map<string, { at: number; start: number; end: number }>();
  /** The position at which `text` starts. */
  private start = 0;

  constructor(private readonly limits: KeyLimits) {}

  /** Adds the keys that make up the rest of saved records. */
  read(reader: RecordReader): void {
    while (!reader.isDone) this.add(readKey(reader));
  }

  /** Like `read`, but for another activation's records. Keys that are in use here keep their outcomes. */
  merge(reader: RecordReader, now: number): void {
    while (!reader.isDone) {
      const record = readKey(reader);
      if (!this.find(record.key, now)) this.add(record);
    }
  }

  /** Returns a key's record, unless it has expired. */
  find(key: string, now: number): KeyRecord | undefined {
    const found = this.byKey.get(key);
    if (!found || this.hasExpired(found.at, now)) return undefined;
    return readKey(new RecordReader(this.text.slice(found.start - this.start, found.end - this.start)));
  }

  add({ key, at, fingerprint, outcome }: KeyRecord): void {
    const start = this.start + this.text.length;
    this.text += `${sizedName(key)}${at},${sized(fingerprint)}${sized(outcome)}`;
    // An expired key may be used again. Its old entry goes when the keys after it do.
    this.byKey.delete(key);
    this.byKey.set(key, { at, start, end: this.start + this.text.length });
  }

  /**
   * Drops expired keys, and evicts the oldest keys beyond the limits. The newest key is never evicted, whatever
   * its size. Returns the number of evicted keys.
   */
  prune(now: number): number {
    const { byKey, limits } = this;
    const end = this.start + this.text.length;
    let first = end;
    let evicted = 0;
    for (const [key, { at, start }] of byKey) {
      if (!this.hasExpired(at, now)) {
        if (byKey.size === 1 || (byKey.size <= limits.maxKeys && end - start <= limits.maxBytes)) {
          first = start;
          break;
        }
        evicted++;
      }
      byKey.delete(key);
    }
    this.text = this.text.slice(first - this.start);
    this.start = first;
    return evicted;
  }

  private hasExpired(at: number, now: number): boolean {
    return now - at >= this.limits.ttlMs;
  }
}

function readKey(reader: RecordReader): KeyRecord {
  return { key: reader.name(), at: reader.number(), fingerprint: reader.text(), outcome: reader.text() };
}
