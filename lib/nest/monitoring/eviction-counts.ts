import type { Evictions } from '../../kernel/workers/handlers/hosted-type.js';
import { HourlyCounts } from './hourly-counts.js';

const NONE: Evictions = { keys: 0, replies: 0 };

/** Counts the idempotency keys and replies that workers have evicted before they expired, by worker type. */
export class EvictionCounts {
  private readonly totals = new Map<string, Evictions>();
  private readonly recentKeys = new HourlyCounts();
  private readonly recentReplies = new HourlyCounts();

  /** @param now monotonic time in milliseconds */
  add(type: string, { keys, replies }: Evictions, now: number): void {
    const total = this.totalOf(type);
    this.totals.set(type, { keys: total.keys + keys, replies: total.replies + replies });
    this.recentKeys.add(type, now, keys);
    this.recentReplies.add(type, now, replies);
  }

  totalOf(type: string): Evictions {
    return this.totals.get(type) ?? NONE;
  }

  lastHourOf(type: string, now: number): Evictions {
    return {
      keys: this.recentKeys.sums(now).get(type) ?? 0,
      replies: this.recentReplies.sums(now).get(type) ?? 0,
    };
  }
}
