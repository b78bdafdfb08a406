// One worker's idempotency keys, least recently used first, each with the outcome of the call that used it.
import { EVICTED_OUTCOME, RecordReader, sized, sizedName } from '../state/record-format.js';
import type { KeyLimits } from '../api/worker-definition.interface.js';
import type { Evictions } from '../handlers/hosted-type.js';

export const DEFAULT_KEY_LIMITS: KeyLimits = {
  ttlMs: 24 * 60 * 60_000,
  maxKeys: 1_000,
  maxBytes: 256 * 1024,
};

export interface KeyRecord {
  /** The key in one of the forms of `savedKeysOf`. */
  readonly key: string;
  /** When the key was last used, in milliseconds since the Unix epoch. */
  readonly at: number;
  /** A hash of the call's handler and payload. */
  readonly fingerprint: string;
  /** The call's encoded outcome. */
  readonly outcome: string;
}

interface Entry {
  readonly at: number;
  /** The length of the entry's saved form. */
  length: number;
  /** The length without the outcome. */
  readonly headLength: number;
}

const EVICTED = sized(EVICTED_OUTCOME);

export class KeyRecords {
  /** The saved form of all keys. */
  text = '';
  /** The entries in the order of `text`. */
  private readonly byKey = new Map<string, Entry>();
  private newest: Entry | undefined;
  /** The space that evicting all replies would free. */
  private replyBytes = 0;

  /** @param capacity the most that a revision has room for, whatever the limits are */
  constructor(
    private readonly limits: KeyLimits,
    private readonly capacity = Infinity,
  ) {}

  /** When the oldest key expires, in milliseconds since the Unix epoch. */
  get nextExpiry(): number {
    const [oldest] = this.byKey.values();
    return oldest ? oldest.at + this.limits.ttlMs : Infinity;
  }

  private get maxBytes(): number {
    return Math.min(this.limits.maxBytes, this.capacity);
  }

  /** Adds the keys that make up the rest of saved records. */
  read(reader: RecordReader): void {
    while (!reader.isDone) this.add(readKey(reader));
  }

  /** Like `read`, but for another activation's records. Keys that are in use here keep their outcomes. */
  merge(reader: RecordReader, now: number): void {
    const records = new Map<string, KeyRecord>();
    for (const source of [reader, new RecordReader(this.text)])
      while (!source.isDone) {
        const record = readKey(source);
        const at = Math.max(record.at, records.get(record.key)?.at ?? 0);
        if (now - record.at < this.limits.ttlMs) records.set(record.key, { ...record, at });
      }
    this.text = '';
    this.byKey.clear();
    this.newest = undefined;
    this.replyBytes = 0;
    for (const record of [...records.values()].sort((one, other) => one.at - other.at)) this.add(record);
  }

  /** Returns a key's record, unless it has expired. */
  find(key: string, now: number): KeyRecord | undefined {
    const entry = this.byKey.get(key);
    if (!entry || now - entry.at >= this.limits.ttlMs) return undefined;
    const start = this.startOf(entry);
    return readKey(new RecordReader(this.text.slice(start, start + entry.length)));
  }

  /** Adds a key as the newest, in place of any earlier record of it. */
  add({ key, at, fingerprint, outcome }: KeyRecord): void {
    this.remove(key);
    const head = `${sizedName(key)}${at},${sized(fingerprint)}`;
    const text = head + sized(outcome);
    this.text += text;
    this.newest = { at, length: text.length, headLength: head.length };
    this.byKey.set(key, this.newest);
    this.replyBytes += replyBytesOf(this.newest);
  }

  /** True if a new key must be rejected, because only evicting another key could make room for it. */
  rejectsNewKey(now: number): boolean {
    const { whenFull, maxKeys } = this.limits;
    if (whenFull !== 'reject') return false;
    this.expire(now);
    return this.byKey.size >= maxKeys || this.text.length - this.replyBytes >= this.maxBytes;
  }

  expire(now: number): void {
    for (const [key, { at }] of this.byKey) {
      if (now - at < this.limits.ttlMs) break;
      this.remove(key);
    }
  }

  /**
   * Drops expired keys and applies the limits. The newest key is never evicted. Its reply doesn't count, so that one
   * large reply costs no other.
   */
  prune(now: number): Evictions {
    this.expire(now);
    const { byKey, limits, newest, maxBytes } = this;
    const spared = newest && replyBytesOf(newest) <= this.capacity - maxBytes ? newest : undefined;
    let keys = 0;
    // With 'reject', the keys are over a limit only by the last key's length, or because the limit was lowered.
    if (limits.whenFull !== 'reject')
      for (const key of byKey.keys()) {
        const fits = byKey.size <= limits.maxKeys && this.text.length - this.replyBytes <= maxBytes;
        if (fits || byKey.size === 1) break;
        this.remove(key);
        keys++;
      }
    return { keys, replies: this.evictReplies(maxBytes, spared) };
  }

  /** Evicts replies until the rest fits. A reply that is twice as large goes at half the age. */
  private evictReplies(maxBytes: number, spared: Entry | undefined): number {
    const sparedBytes = spared ? replyBytesOf(spared) : 0;
    let excess = this.text.length - sparedBytes - maxBytes;
    if (excess <= 0 || this.replyBytes === sparedBytes) return 0;
    const candidates = Array.from(this.byKey.values(), (entry, index) => ({
      entry,
      weight: entry === spared ? 0 : replyBytesOf(entry) * (this.byKey.size - index),
    })).sort((one, other) => other.weight - one.weight);
    const evicted = new Set<Entry>();
    for (const { entry, weight } of candidates) {
      if (excess <= 0 || weight === 0) break;
      evicted.add(entry);
      excess -= replyBytesOf(entry);
    }
    this.replaceOutcomes(evicted);
    return evicted.size;
  }

  private replaceOutcomes(evicted: ReadonlySet<Entry>): void {
    let text = '';
    let copied = 0;
    let start = 0;
    for (const entry of this.byKey.values()) {
      const end = start + entry.length;
      if (evicted.has(entry)) {
        text += this.text.slice(copied, start + entry.headLength) + EVICTED;
        copied = end;
        this.replyBytes -= replyBytesOf(entry);
        entry.length = entry.headLength + EVICTED.length;
      }
      start = end;
    }
    this.text = text + this.text.slice(copied);
  }

  private remove(key: string): void {
    const entry = this.byKey.get(key);
    if (!entry) return;
    const start = this.startOf(entry);
    this.text = this.text.slice(0, start) + this.text.slice(start + entry.length);
    this.byKey.delete(key);
    this.replyBytes -= replyBytesOf(entry);
    if (entry === this.newest) this.newest = undefined;
  }

  private startOf(wanted: Entry): number {
    let start = 0;
    for (const entry of this.byKey.values()) {
      if (entry === wanted) break;
      start += entry.length;
    }
    return start;
  }
}

/** Returns the space that evicting an entry's reply would free. A short reply takes less than the note that it's gone. */
function replyBytesOf({ length, headLength }: Entry): number {
  return Math.max(0, length - headLength - EVICTED.length);
}

function readKey(reader: RecordReader): KeyRecord {
  return { key: reader.name(), at: reader.number(), fingerprint: reader.text(), outcome: reader.text() };
}
