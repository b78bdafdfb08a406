const MINUTE_MS = 60_000;
const MINUTES = 60;

/** Counts occurrences per key over the last hour, in one bucket per minute. */
export class HourlyCounts {
  private readonly minutes: Array<{ readonly begin: number; readonly counts: Map<string, number> }> = [];

  /** @param now monotonic time in milliseconds */
  add(key: string, now: number, count = 1): void {
    let minute = this.minutes.at(-1);
    if (!minute || now - minute.begin >= MINUTE_MS) {
      minute = { begin: now, counts: new Map() };
      this.minutes.push(minute);
      if (this.minutes.length > MINUTES) this.minutes.shift();
    }
    minute.counts.set(key, (minute.counts.get(key) ?? 0) + count);
  }

  sums(now: number): Map<string, number> {
    const sums = new Map<string, number>();
    for (const { begin, counts } of this.minutes) {
      if (now - begin >= MINUTES * MINUTE_MS) continue;
      for (const [key, count] of counts) sums.set(key, (sums.get(key) ?? 0) + count);
    }
    return sums;
  }
}
