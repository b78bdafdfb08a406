/** Short intervals are added up to samples of at least this length. */
const SAMPLE_MS = 50;
/** The evidence that an estimate needs, not counting the longest sample. */
const MIN_SAMPLES = 3;
const MIN_TOTAL_MS = 400;
/** Older samples are dropped once the others are this many and cover this much time. */
const KEPT_SAMPLES = 8;
const KEPT_MS = 4_000;

interface Sample {
  readonly ms: number;
  readonly count: number;
}

/**
 * Estimates how fast a queue is moving. The longest recent sample is left out, so a single pause or slow handler
 * has no effect, whereas repeated ones do.
 */
export class Pace {
  /** The mean time per message, or 0 until there is enough evidence. */
  ms = 0;
  private readonly samples: Sample[] = [];
  private openMs = 0;
  private openCount = 0;

  /**
   * Records that `count` messages took `ms`.
   *
   * @param concurrency how many messages can start at once. A sample has at least that many, or the gaps between
   * such batches would look like pauses.
   */
  add(ms: number, count: number, concurrency = 1): void {
    this.openMs += ms;
    this.openCount += count;
    if (this.openMs < SAMPLE_MS || this.openCount < concurrency) return;
    this.samples.push({ ms: this.openMs, count: this.openCount });
    this.openMs = this.openCount = 0;
    this.estimate();
  }

  private estimate(): void {
    const { samples } = this;
    const longest = samples.reduce((one, other) => (other.ms > one.ms ? other : one));
    let ms = -longest.ms;
    let count = -longest.count;
    for (const sample of samples) {
      ms += sample.ms;
      count += sample.count;
    }
    this.ms = samples.length > MIN_SAMPLES && ms >= MIN_TOTAL_MS ? ms / count : 0;
    while (samples.length > KEPT_SAMPLES && ms > KEPT_MS) ms -= samples.shift()!.ms;
  }
}
