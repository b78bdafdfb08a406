import { describe, expect, it } from 'vitest';
import { SLICE_MS } from '../../../lib/common/runtime/slices.js';
import { FloodWatch } from '../../../lib/transport/tcp/flood-watch.js';

/**
 * Returns how many floods are reported in ten seconds for a link that uses `turns` full ticks every
 * `everyMs`.
 */
function floodsOf(turns: number, everyMs: number, tickMs = SLICE_MS): number {
  const watch = new FloodWatch();
  const link = {};
  let floods = 0;
  for (let at = 0; at < 10_000; at += everyMs) {
    for (let turn = 0; turn < turns; turn++) if (watch.tickUsed(link, tickMs, at + turn * tickMs)) floods++;
  }
  return floods;
}

describe('FloodWatch', () => {
  it('reports a link that always uses its whole read budget', () => {
    expect(floodsOf(1, SLICE_MS)).toBe(9);
  });

  it('reports a link that shares the event loop with three other flooding links', () => {
    expect(floodsOf(1, 4 * SLICE_MS)).toBeGreaterThanOrEqual(8);
  });

  it('ignores short bursts at 10 or 30 per second', () => {
    expect(floodsOf(3, 100)).toBe(0);
    expect(floodsOf(1, 33)).toBe(0);
  });

  it('ignores pauses of the process during occasional reads', () => {
    expect(floodsOf(1, 1_000, 400)).toBe(0);
  });

  it('reports a link whose slow handlers take all of the time', () => {
    expect(floodsOf(1, 100, 100)).toBe(2);
  });

  it('ignores a long burst followed by a long silence', () => {
    expect(floodsOf(200, 5_000)).toBe(0);
  });
});
