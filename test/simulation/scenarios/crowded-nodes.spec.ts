// A node with many workers drains or crashes.
import { describe, expect, it, vi } from 'vitest';
import { startCrowdedNode } from '../harness/crowded-node.js';
import { partsOf } from '../harness/notebook.js';

it('moves workers in batches, however long each move takes', async () => {
  const { swarm, crowded, sent, callAll } = await startCrowdedNode(600);
  expect(await swarm.settle(swarm.stop(crowded))).toMatchObject({ moved: 600, left: [] });
  expect(sent.frames).toBeLessThan(600);
  expect(await callAll('total')).toEqual([1]);
});

describe('batches whose replies are slow', () => {
  type Crowded = Awaited<ReturnType<typeof startCrowdedNode>>;

  /** Returns the largest number of moves in flight during half a second. */
  async function peakAfter(delayMs: number, { swarm, crowded }: Crowded): Promise<number> {
    await swarm.advance(delayMs);
    let peak = 0;
    for (let elapsedMs = 0; elapsedMs < 500; elapsedMs += 10) {
      peak = Math.max(peak, partsOf(crowded).outgoingMoves.size);
      await swarm.advance(10);
    }
    return peak;
  }

  async function join(cluster: Crowded): Promise<Crowded> {
    cluster.swarm.boot();
    await cluster.swarm.scheduler.runUntil(() => partsOf(cluster.crowded).outgoingMoves.size > 0, 5_000);
    return cluster;
  }

  it('shrink at the beginning of a join', async () => {
    const peak = await peakAfter(1_000, await join(await startCrowdedNode(1_200)));
    expect(peak).toBeGreaterThan(0);
    expect(peak).toBeLessThan(8);
  });

  it('return to their usual size after the warm-up', async () => {
    expect(await peakAfter(4_000, await join(await startCrowdedNode(1_200)))).toBe(16);
  });

  it("don't shrink in a drain", async () => {
    const cluster = await startCrowdedNode(600);
    const stopped = cluster.swarm.stop(cluster.crowded);
    expect(await peakAfter(400, cluster)).toBe(64);
    expect(await cluster.swarm.settle(stopped)).toMatchObject({ moved: 600, left: [] });
  });

  it("don't shrink because of a slow begin hook", async () => {
    const begin = () =>
      new Promise<undefined>((resolve) => cluster.crowded.runtime.after(150, () => resolve(undefined)));
    const cluster: Crowded = await startCrowdedNode(4_000, { begin }, { latencyMs: () => 1 });
    const { swarm } = await join(cluster);
    await swarm.advance(1_500);
    expect(partsOf(swarm.nodes[3]!).host.inspect().workers).toBeGreaterThan(400);
  });
});

it('sends no spares while a failover makes progress', async () => {
  const { swarm, crowded, sent, callAll } = await startCrowdedNode(1_000);
  swarm.crash(crowded);
  await swarm.advance(10_000);
  expect([sent.spares, await callAll('total')]).toEqual([0, [1]]);
});

describe('a drain that has too many workers', () => {
  const kernel = { drain: { timeoutMs: 1_000 } };

  it('leaves them to their replicas in time, and names the remedy', async () => {
    const { swarm, crowded, sent, callAll } = await startCrowdedNode(2_500, {}, { kernel });
    const began = swarm.now;
    const stop = vi.spyOn(partsOf(crowded).stops, 'stopAllWorkers');
    const stopped = swarm.stop(crowded);
    await swarm.advance(850);
    expect(stop).toHaveBeenCalled();
    expect((await swarm.settle(stopped)).left.length).toBeGreaterThan(2_000);
    expect(swarm.now - began).toBeLessThan(1_200);
    expect(sent.spares).toBe(0);
    expect(swarm.story.filter((line) => /\blost\b/.test(line))).toEqual([]);
    expect(swarm.story.join()).toContain('more workers than it can hand off');
    await swarm.advance(1_000);
    expect(await callAll('total')).toEqual([1]);
  });

  it('reports a possible loss if no other node has their states', async () => {
    const { swarm, crowded } = await startCrowdedNode(600, {}, { kernel: { ...kernel, maxBackupBytes: 1 } });
    await swarm.settle(swarm.stop(crowded));
    expect(swarm.story.join()).toContain('their state may be lost');
  });
});

describe('handoff.sleep', () => {
  const handoff = { timeoutMs: 5_000, concurrency: 64, forwardMs: 10_000, sleep: true };
  const start = (count: number, isReleased = (_index: number) => false) =>
    startCrowdedNode(
      count,
      { isStored: true, idleMs: 3_600_000 },
      { hasDatabase: true, kernel: { handoff }, isReleased },
    );

  it('delays the restart of a worker that crashed its node', async () => {
    const { swarm, crowded, names, callAll } = await start(10);
    const running = () => names.filter((name) => swarm.nodes[1]!.kernel.lookup(name));
    swarm.crashByWorker(names[0]!, crowded);
    await swarm.advance(8_000);
    expect(running()).toEqual([]);
    await swarm.advance(5_000);
    expect([running(), await callAll('total')]).toEqual([names.slice(0, 1), [1]]);
  });
});
