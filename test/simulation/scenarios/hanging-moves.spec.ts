// Starts that hang occupy the `handoff.concurrency` slots of a node that is shutting down.
import { expect, it } from 'vitest';
import { resume } from '../../../lib/kernel/workers/api/handoff-decision.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { namesWhere, SimulatedSwarm, type SimulationOptions } from '../harness/simulated-swarm.js';

const CONCURRENCY = 4;
/** How many workers restart at once after a crash. */
const RESTARTS = 64;
const HANGS = 1_000_000;

interface Session {
  /** How long the `end` hook takes. A function gets the time since the drain began. */
  readonly endMs: number | ((elapsedMs: number) => number);
  readonly bytes?: number;
}

const times = (count: number, session: Session): Session[] => Array.from({ length: count }, () => session);
const hanging = (count: number) => times(count, { endMs: HANGS });

/** Registers the sessions on one node in this order, shuts it down, and returns those that continue with their data. */
async function drain(sessions: Session[], options: Partial<SimulationOptions> = {}) {
  const names = namesWhere(sessions.length, (home) => home(7000, 7001) === 7000);
  const indexes = new Map<object, number>();
  let running = 0;
  let peak = 0;
  const type = workerType('Session', {
    handler: () => ({
      accepts: 'message',
      invoke: (instance, index) =>
        index === undefined ? indexes.get(instance) : void indexes.set(instance, index as number),
    }),
    begin(instance) {
      const index = indexes.get(instance)!;
      return resume([index, 'x'.repeat(sessions[index]!.bytes ?? 0)]);
    },
    async end(instance, data) {
      const [index] = data as [number];
      peak = Math.max(peak, ++running);
      const { endMs } = sessions[index]!;
      const ms = typeof endMs === 'number' ? endMs : endMs(swarm.now - began);
      await new Promise<void>((resolve) => target.runtime.after(ms, resolve));
      running--;
      indexes.set(instance, index);
    },
  });
  const swarm = new SimulatedSwarm({
    seed: 1,
    definitions: () => new Map([['Session', type]]),
    kernel: { handoff: { timeoutMs: 5_000, concurrency: CONCURRENCY, forwardMs: 10_000 } },
    ...options,
  });
  await swarm.form(2);
  const [source, target] = [swarm.nodes[0]!, swarm.nodes[1]!];
  for (const [index, name] of names.entries()) {
    await swarm.settle(source.kernel.register(name, 'Session', undefined, {}));
    await swarm.settle(
      source.kernel.call(name, { pattern: 'open', data: index, timeoutMs: 5_000, chain: [] }),
    );
  }
  const began = swarm.now;
  const stopped = swarm.stop(source);
  await swarm.advance(20_000);
  const earlyPeak = peak;
  await swarm.settle(stopped);
  const startedAt = swarm.now;
  const read = { pattern: 'read', data: undefined, timeoutMs: 50_000, chain: [] };
  await swarm.settle(target.kernel.call(names.at(-1)!, read));
  const lastWaitMs = swarm.now - startedAt;
  const found = await swarm.settle(Promise.all(names.map((name) => target.kernel.call(name, read))));
  return {
    kept: sessions.filter((_, index) => found[index] === index),
    earlyPeak,
    peak,
    lastWaitMs,
    story: swarm.story,
  };
}

it.each([
  ['small', times(40, { endMs: 10 })],
  ['large', times(3, { endMs: 10, bytes: 300_000 })],
])('hands off %s data that waits behind hanging starts', async (_, healthy) => {
  expect((await drain([...hanging(80), ...healthy])).kept).toEqual(healthy);
});

it.each([
  ['slow starts', times(100, { endMs: 4_000 })],
  ['thousands of workers', times(3_000, { endMs: 10 })],
  ['more large states than can be in transit', times(30, { endMs: 10, bytes: 1_000_000 })],
])('hands off the data of %s behind hanging starts', async (_, healthy) => {
  expect((await drain([...hanging(80), ...healthy])).kept.length).toBe(healthy.length);
});

it('hands off a large state that was set aside before the starts hung', async () => {
  const healthy = times(2, { endMs: 10, bytes: 300_000 });
  expect((await drain([...healthy, ...hanging(80)])).kept).toEqual(healthy);
});

it('passes hanging starts on the latest release', async () => {
  const healthy = times(10, { endMs: 10 });
  const { kept } = await drain([...hanging(60), ...healthy], { isReleased: (index) => index > 0 });
  expect(kept).toEqual(healthy);
});

it.each([150, 1_000, 4_000])(
  'keeps the limit, and then restarts the rest in turns, if starts take %i ms',
  async (endMs) => {
    const sessions = times(Math.ceil((25_000 / endMs) * CONCURRENCY) + 500, { endMs });
    const { kept, earlyPeak, peak } = await drain(sessions);
    expect(kept.length).toBe(sessions.length);
    expect(earlyPeak).toBe(CONCURRENCY);
    // As many again are called workers, and as many start on a timer, in case the others hang.
    expect(peak).toBeLessThanOrEqual(3 * RESTARTS + CONCURRENCY);
  },
);

it('keeps the limit if the starts slow down', async () => {
  const sessions = times(260, { endMs: (elapsedMs) => (elapsedMs < 12_000 ? 200 : 1_000) });
  expect(await drain(sessions)).toMatchObject({ kept: sessions, peak: CONCURRENCY });
});

it('keeps the queued workers out of an outage that ends in time', async () => {
  const sessions = times(200, { endMs: (elapsedMs) => (elapsedMs < 19_000 ? HANGS : 10) });
  expect((await drain(sessions)).kept).toEqual(sessions);
});

it('starts a called worker before its turn', async () => {
  const { lastWaitMs } = await drain(times(1_000, { endMs: 2_000 }));
  expect(lastWaitMs).toBeLessThan(2_100);
});

it('defers no start if all of them are fast, even with a long queue', async () => {
  const kernel = {
    drain: { timeoutMs: 3_000 },
    handoff: { timeoutMs: 5_000, concurrency: 16, forwardMs: 10_000 },
  };
  const sessions = times(4_000, { endMs: 1 });
  const { kept, story } = await drain(sessions, { kernel });
  expect(story.filter((line) => line.includes('before they had started'))).toEqual([]);
  expect(kept.length).toBe(sessions.length);
});
