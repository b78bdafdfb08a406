import { describe, expect, it } from 'vitest';
import type { DrainReport } from '../../../../lib/kernel/handoff/drain-report.js';
import { resume } from '../../../../lib/kernel/workers/api/handoff-decision.js';
import { KernelSwarm, workerType } from '../assembly/support/kernel-swarm.js';

/** Drains one of two nodes whose workers are slow to serialize and to start. */
async function drained(
  count: number,
  startMs: (index: number) => number,
  { stateBytes = 8, beginMs = 0 } = {},
): Promise<DrainReport> {
  const swarm = new KernelSwarm();
  const pause = (ms: number): Promise<void> =>
    new Promise((done) => void swarm.nodes[1]!.runtime.after(ms, done));
  let pauses = false;
  let starts = 0;
  const type = workerType('Device', {
    start: () => pauses && pause(startMs(starts++)),
    begin: async () => {
      if (beginMs > 0) await pause(beginMs);
      return resume(Buffer.alloc(stateBytes));
    },
    end: () => undefined,
  });
  const [leaver] = await swarm.form(2, { types: [type] });
  for (let i = 0; i < count; i++) {
    const name = swarm.nameFor(leaver!, `name-${i}`);
    await swarm.settle(leaver!.kernel.register(name, 'Device', undefined, {}));
  }
  pauses = true;
  return swarm.settle(leaver!.kernel.drain({}));
}

describe('a leaving node whose workers start slowly elsewhere', () => {
  it('moves enough workers concurrently to finish in time', async () => {
    const report = await drained(150, () => 3_000);
    expect(report.left).toEqual([]);
    expect(report.moved).toBe(150);
  });

  it('finishes in time even if some workers start quickly', async () => {
    const report = await drained(1_500, (index) => (index % 10 === 0 ? 2 : 400));
    expect(report.left).toEqual([]);
    expect(report.tookMs).toBeLessThan(20_000);
  });

  it('sends large states concurrently if sending them one by one would take too long', async () => {
    const report = await drained(150, () => 500, { stateBytes: 300 * 1024 });
    expect(report.left).toEqual([]);
    expect(report.moved).toBe(150);
  });

  it('serializes large states concurrently', async () => {
    const report = await drained(200, () => 1, { stateBytes: 300 * 1024, beginMs: 250 });
    expect(report.left).toEqual([]);
    expect(report.moved).toBe(200);
  });
});

describe('a joining node whose workers start slowly', () => {
  it('receives as many workers concurrently as the limit allows', async () => {
    const swarm = new KernelSwarm();
    let starting = 0;
    let most = 0;
    const type = workerType('Device', {
      async start() {
        if (swarm.nodes.length > 1) most = Math.max(most, ++starting);
        await new Promise<void>((done) => void swarm.nodes.at(-1)!.runtime.after(300, done));
        if (swarm.nodes.length > 1) starting--;
      },
      begin: () => resume(1),
      end: () => undefined,
    });
    const [first] = await swarm.form(1, { types: [type] });
    const names = Array.from({ length: 1_000 }, (_, index) => `name-${index}`);
    await swarm.settle(
      Promise.all(names.map((name) => first!.kernel.register(name, 'Device', undefined, {}))),
    );
    const joins = swarm.boot({ types: [type] });
    await swarm.settle(joins.kernel.ready({ nodes: 2 }));
    await swarm.settle(first!.kernel.settled({}), 10_000);
    expect(most).toBe(64);
    expect(
      [...joins.kernel.rows({})].filter(({ node }) => node === joins.kernel.self.id).length,
    ).toBeGreaterThan(300);
  });
});
