import { getHeapStatistics } from 'node:v8';
import { describe, expect, it, onTestFinished } from 'vitest';
import { oldSpaceLimit, ProcessMemory } from '../../../../lib/common/runtime/process-memory.js';

const MIB = 1024 * 1024;

describe('oldSpaceLimit', () => {
  it.each([
    ['--max-old-space-size=128', 176, 128],
    ['--max-old-space-size=4096 --max_old_space_size=128', 320, 128],
    ['--max-old-space-size=512 --max-semi-space-size=128', 896, 512],
    ['--max-semi-space-size=128', 4_480, 4_096],
    ['', 280, 252],
    ['--max-old-space-size=64', 4_144, 3_952],
  ])('takes the young generation off the limit with "%s"', (flags, reported, expected) => {
    expect(oldSpaceLimit(reported * MIB, flags) / MIB).toBe(expected);
  });
});

describe('ProcessMemory', () => {
  function gaugeOf(maxHeapBytes: number, maxContainerBytes: number): ProcessMemory {
    const gauge = new ProcessMemory(maxHeapBytes, maxContainerBytes);
    onTestFinished(() => gauge.close());
    return gauge;
  }

  it('counts the heap as of the last full collection', () => {
    const other = gaugeOf(Infinity, Infinity);
    other.collect();
    const limit = 1.5 * getHeapStatistics().used_heap_size + 64 * MIB;
    const gauge = gaugeOf(limit, Infinity);
    const kept = [Array.from({ length: 4 * MIB }).fill(0.5)];
    gauge.read();
    other.collect();
    const before = gauge.read();
    expect(before.limit).toMatch(/^the heap limit of \d+ MiB$/);

    kept.push(Array.from({ length: MIB }));
    other.collect();
    expect(((gauge.read().live - before.live) * limit) / MIB).toBeCloseTo(8, -1);
    kept.pop();
    gauge.collect();
    expect(((gauge.read().live - before.live) * limit) / MIB).toBeCloseTo(0, -1);
    expect(kept).toHaveLength(1);
  });

  it("counts buffers toward the container's limit until they're collected", () => {
    gaugeOf(Infinity, Infinity).collect();
    const bytes = process.memoryUsage.rss();
    const gauge = gaugeOf(Infinity, 2 * bytes);
    const kept = [Buffer.alloc(Math.round(1.2 * bytes), 1)];
    gauge.collect();
    expect(gauge.read()).toMatchObject({
      needsCollection: true,
      limit: expect.stringContaining('container'),
    });
    expect(gauge.read().live).toBeGreaterThan(0.9);
    kept.pop();
    gauge.collect();
    expect(gauge.read().live).toBeLessThan(0.6);
  });

  it('leaves no gc() in the application', () => {
    const before = globalThis.gc;
    gaugeOf(Infinity, Infinity).collect();
    expect(globalThis.gc).toBe(before);
  });
});
