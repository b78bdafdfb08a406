// A call through `ref()` wakes its worker from another node.
import { expect, it, onTestFinished, vi } from 'vitest';
import { Sleep } from '../../../lib/kernel/workers/sleep.js';
import { type Frame, FrameKind } from '../../../lib/protocol/frame.js';
import { SimulatedSwarm } from '../harness/simulated-swarm.js';
import { type ListReply, storedLists } from '../harness/stored-lists.js';

const LATENCY_MS = 20;

async function withSleepers(idleMs: number, count = 1, retryCalls = false, hook = 'sleep') {
  const frames: Frame[] = [];
  const seen = { starts: 0, sleptAt: [] as number[] };
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    seed: 1,
    hasDatabase: true,
    latencyMs: () => LATENCY_MS,
    loses: (_random, _from, _to, frame) => (frames.push(frame), false),
    definitions(app) {
      const list = storedLists(app, { retryCalls }).get('List')!;
      const hooks = { start: () => void seen.starts++, [hook]: () => void seen.sleptAt.push(swarm.now) };
      return new Map([['List', { ...list, ...hooks, idleMs }]]);
    },
  });
  await swarm.form(3);
  const [{ kernel }, host] = [swarm.nodes[0]!, swarm.nodes[2]!];
  const names = Array.from({ length: 500 }, (_, index) => `name-${index}`)
    .filter((name) => kernel.ownerOf(name, 'List') === host.kernel.self.id)
    .slice(0, count);
  const starter = { missing: { type: 'List', args: undefined } };
  const append = async (name: string, data: number, from = kernel) => {
    const reply = await from.call(name, { pattern: 'append', data, timeoutMs: 20_000, chain: [], starter });
    return (reply as ListReply).items;
  };
  await swarm.settle(Promise.all(names.map((name) => append(name, 1))));
  await swarm.advance(idleMs + 2_000);
  frames.length = seen.sleptAt.length = seen.starts = 0;
  return { swarm, kernel, host, names, name: names[0]!, append, frames, seen };
}

it('waits for the waking call if idleMs is shorter than a round trip', async () => {
  const { swarm, name, append, seen } = await withSleepers(1);
  expect(await swarm.settle(append(name, 2))).toEqual([1, 2]);
  expect(seen.starts).toBe(1);
  expect(seen.sleptAt).toHaveLength(1);
});

it('falls asleep again if the waking call never arrives', async () => {
  const { swarm, name, append, seen } = await withSleepers(1);
  void append(name, 2);
  await swarm.scheduler.runUntil(() => seen.starts > 0, 1_000);
  swarm.crash(swarm.nodes[0]!);
  await swarm.advance(900);
  expect(seen.sleptAt).toEqual([]);
  await swarm.advance(200);
  expect(seen.sleptAt).toHaveLength(1);
});

it("delivers calls that can't be retried in order if the host crashes during the wake", async () => {
  const { swarm, host, name, append, seen } = await withSleepers(100);
  const replies = Promise.all([append(name, 2), append(name, 3)]);
  await swarm.scheduler.runUntil(() => seen.starts > 0, 1_000);
  swarm.crash(host);
  expect((await swarm.settle(replies))[1]).toEqual([1, 2, 3]);
});

it.each([20, 30, 50])(
  'keeps retried calls in order as their worker falls asleep, with a store delay of %i ms',
  async (delayMs) => {
    const { swarm, kernel, host, name, append } = await withSleepers(100, 1, true);
    await swarm.settle(append(name, 2));
    await swarm.scheduler.runUntil(() => !host.kernel.lookup(name), 1_000);
    swarm.database.delayMs = () => delayMs;
    // The first calls wait on the host. A later one starts a new registration there, which then finds the stored one.
    const items = Array.from({ length: 60 }, (_, index) => 3 + index);
    const replies: Array<Promise<unknown>> = [];
    for (const item of items) {
      if (item % 4 === 0) kernel.cast(name, { pattern: 'append', data: item });
      else replies.push(append(name, item));
      await swarm.advance(1);
    }
    await swarm.settle(Promise.all(replies));
    expect(await swarm.settle(append(name, 0))).toEqual([1, 2, ...items, 0]);
  },
);

it('reports the stored registration without an error', async () => {
  const { swarm, name, append, frames } = await withSleepers(100);
  await swarm.settle(append(name, 2));
  const responses = frames.filter(({ kind }) => kind === FrameKind.RegistrationResponse);
  expect(responses).toMatchObject([{ row: { name }, error: null }]);
});

/** Uses 50 workers at intervals of 2 ms. Returns when they started to fall asleep, and how long after `idleMs`. */
async function sleepTimes(hook: 'sleep' | 'die') {
  const { swarm, host, names, append } = await withSleepers(1_000, 50, false, hook);
  const times: number[] = [];
  const methods = Sleep.prototype as unknown as { fallAsleep: Sleep['fallAsleep'] };
  const { fallAsleep } = methods;
  const spy = vi.spyOn(methods, 'fallAsleep').mockImplementation(function (this: Sleep, isEarly) {
    times.push(swarm.now);
    return fallAsleep.call(this, isEarly);
  });
  onTestFinished(() => spy.mockRestore());
  await swarm.settle(Promise.all(names.map((name) => append(name, 2))));
  const dueAt: number[] = [];
  for (const name of names) {
    dueAt.push(swarm.now + 1_000);
    void append(name, 3, host.kernel);
    await swarm.advance(2);
  }
  await swarm.advance(2_000);
  return { times, delays: dueAt.map((at, index) => times[index]! - at) };
}

it('puts workers to sleep together, and none before its idleMs', async () => {
  const { times, delays } = await sleepTimes('die');
  expect(Math.min(...delays)).toBeGreaterThanOrEqual(0);
  expect(Math.max(...delays)).toBeLessThan(52);
  expect(new Set(times.map((at) => Math.round(at / 10))).size).toBeLessThanOrEqual(4);
});

it("runs each sleep hook at its own worker's time", async () => {
  const { delays } = await sleepTimes('sleep');
  expect(Math.min(...delays)).toBeGreaterThanOrEqual(0);
  expect(Math.max(...delays)).toBeLessThan(3);
});
