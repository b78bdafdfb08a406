const INTERVAL_MS = 60_000;
/** Keeps a peer with many addresses, or a client that chooses the keys, from flooding the log. */
const MAX_KEYS_PER_MINUTE = 100;

/** Limits how often a log line repeats. Its key says what it's about, such as a peer or a worker type. */
export class WarningThrottle {
  /** The time of each key's last log line, oldest first. */
  private readonly allowedAt = new Map<string, number>();
  private readonly allowedOnce = new Set<string>();

  constructor(private readonly maxOnceKeys = 1_000) {}

  /** Allows one line per key per minute, for up to `MAX_KEYS_PER_MINUTE` keys. */
  allows(key: string, nowMs: number): boolean {
    for (const [allowedKey, atMs] of this.allowedAt) {
      if (nowMs - atMs < INTERVAL_MS) break;
      this.allowedAt.delete(allowedKey);
    }
    if (this.allowedAt.has(key) || this.allowedAt.size >= MAX_KEYS_PER_MINUTE) return false;
    this.allowedAt.set(key, nowMs);
    return true;
  }

  /** Allows only the first line of each key, for up to `maxOnceKeys` keys. */
  allowsOnce(key: string): boolean {
    if (this.allowedOnce.has(key) || this.allowedOnce.size >= this.maxOnceKeys) return false;
    this.allowedOnce.add(key);
    return true;
  }
}
