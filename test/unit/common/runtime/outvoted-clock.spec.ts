import { expect, it } from 'vitest';
import { ClockBounds } from '../../../../lib/common/runtime/clock-bounds.js';

it.each([3_600_000, -3_600_000])(
  "uses its peers' time while a clock that started %i ms ahead is outvoted",
  (aheadMs) => {
    const clock = {
      at: 0,
      errorMs: aheadMs,
      now: (): number => clock.at,
      wallClock: (): number => clock.at + clock.errorMs,
    };
    const bounds = new ClockBounds(clock);
    for (; clock.at < 30_000; clock.at += 1_000) {
      bounds.doubt({ aheadMs });
      const times = [clock.at, clock.at + aheadMs];
      expect(bounds.read()).toEqual({
        earliest: Math.min(...times),
        latest: Math.max(...times),
        confirmed: clock.at,
      });
    }
    clock.errorMs = 0;
    expect(bounds.read()).toEqual({ earliest: clock.at, latest: clock.at, confirmed: clock.at });
  },
);
