/** The window over which a link's read time is measured. */
const FLOOD_MS = 1_000;
/**
 * The fraction of `FLOOD_MS` that this node must spend reading a link for the link to count as flooding.
 * Several links can be flooding at once.
 */
const FLOOD_SHARE = 0.2;
/** The rest of a longer tick is left out of the window, because the process may have been paused or throttled. */
const MAX_TICK_MS = 25;

interface Watched {
  beganAt: number;
  usedMs: number;
}

/** Detects peers that send too much data continuously, as opposed to in occasional bursts. */
export class FloodWatch {
  private readonly links = new WeakMap<object, Watched>();

  /**
   * Records that a link used its whole read budget for a tick (`usedMs`) and still has data waiting.
   *
   * @returns true if the link is flooding this node, at most once per second
   */
  tickUsed(link: object, usedMs: number, nowMs: number): boolean {
    const watched = this.links.get(link);
    if (watched === undefined) {
      this.links.set(link, { beganAt: nowMs, usedMs: 0 });
      return false;
    }
    const countedMs = Math.min(usedMs, MAX_TICK_MS);
    watched.usedMs += countedMs;
    watched.beganAt += usedMs - countedMs;
    const watchedMs = nowMs - watched.beganAt;
    if (watchedMs < FLOOD_MS) return false;
    const isFlooding = watched.usedMs >= FLOOD_SHARE * watchedMs;
    watched.beganAt = nowMs;
    watched.usedMs = 0;
    return isFlooding;
  }
}
