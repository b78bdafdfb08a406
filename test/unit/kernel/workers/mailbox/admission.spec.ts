import { describe, expect, it } from 'vitest';
import type { MailboxFullError } from '../../../../../lib/common/errors/index.js';
import { seededRandom } from '../../../../../lib/common/runtime/virtual-runtime.js';
import type { Activation } from '../../../../../lib/kernel/workers/activation.js';
import { type Call, isAnswered, isRefused, loadedHost } from '../support/loaded-host.js';

const times = <T>(length: number, make: () => T): T[] => Array.from({ length }, make);
const failed = (calls: readonly Call[]): Call[] => calls.filter((call) => !isAnswered(call));

describe('an overloaded worker', () => {
  it.each([
    { load: 1.2, ms: 100, concurrency: 1 },
    { load: 2, ms: 100, concurrency: 1 },
    { load: 10, ms: 100, concurrency: 1 },
    { load: 2, ms: 10, concurrency: 1 },
    { load: 10, ms: 1_500, concurrency: 1 },
    { load: 3, ms: 500, concurrency: 20 },
  ])('replies at its capacity, and refuses the rest immediately: %o', async ({ load, ms, concurrency }) => {
    const { offer, advance, reasons } = await loadedHost(1, { concurrency });
    const capacity = (1_000 * concurrency) / ms;
    await offer(load * capacity, 25_000, () => ({ ms }));
    const calls = await offer(load * capacity, 15_000, () => ({ ms }));
    await advance(5_000);
    expect(calls.filter(isAnswered).length / 15).toBeGreaterThanOrEqual(0.9 * capacity);
    expect(
      failed(calls).filter((call) => !isRefused(call) || call.hasRun || call.endedAt !== call.sentAt),
    ).toEqual([]);
    expect([...reasons]).toEqual(['worker']);
  });

  it.each([2, 10])('replies at its capacity after two timeouts at %d times that load', async (load) => {
    const { offer, goodput } = await loadedHost();
    expect(await goodput(10_000, () => offer(10 * load, 15_000))).toBeGreaterThanOrEqual(9);
  });

  it('keeps its goodput if handlers vary widely', async () => {
    const { offer, goodput } = await loadedHost();
    const random = seededRandom(1);
    const load = () => offer(60, 65_000, () => ({ ms: -50 * Math.log(1 - random()) }));
    expect(await goodput(5_000, load)).toBeGreaterThan(18);
  });

  it('refuses queued calls if it becomes slower than it predicted', async () => {
    const { offer, advance, runtime } = await loadedHost();
    const slowFrom = runtime.now() + 10_000;
    const after = runtime.after;
    runtime.after = (ms, task) => after(ms === 100 && runtime.now() > slowFrom ? 300 : ms, task);
    const calls = await offer(30, 20_000);
    await advance(5_000);
    expect(failed(calls).filter(({ hasRun }) => hasRun)).toEqual([]);
    expect(
      calls.filter((call) => isRefused(call) && call.endedAt! > slowFrom && call.sentAt < slowFrom),
    ).not.toEqual([]);
  });

  it('tells a refused caller how long its queue is', async () => {
    const { offer } = await loadedHost();
    const error = (await offer(20, 10_000)).findLast(isRefused)!.error as MailboxFullError;
    expect(error).toMatchObject({ workerName: 'worker-0', status: 429 });
    expect(error.retryAfterMs).toBeGreaterThan(3_800);
    expect(error.retryAfterMs).toBeLessThan(4_200);
  });

  it('accepts a call whose timeout is long enough', async () => {
    const { offer, call, advance } = await loadedHost();
    await offer(100, 10_000);
    const patient = call({ timeoutMs: 10_000 });
    await advance(10_000);
    expect(isAnswered(patient)).toBe(true);
  });

  it('forgets its estimates once it has caught up', async () => {
    const { offer, call, advance, host } = await loadedHost();
    await offer(100, 10_000);
    await advance(4_100);
    const activation: Activation = host['activations'].get('worker-0')!;
    expect(activation.mailbox.backlog).toBeUndefined();
    const burst = times(1_000, () => call({ ms: 1 }));
    await advance(5_000);
    expect(failed(burst)).toEqual([]);
  });
});

describe('a worker below its capacity', () => {
  it('stops measuring once its calls no longer wait, even if it is never idle', async () => {
    const { offer, call, host } = await loadedHost();
    const { mailbox }: Activation = host['activations'].get('worker-0')!;
    call({ ms: 50 });
    await offer(500, 60, () => ({ ms: 1 }));
    expect(mailbox.backlog).toBeDefined();
    await offer(1_000, 80, () => ({ ms: 0.8 }));
    expect([mailbox.size > 0, mailbox.backlog]).toEqual([true, undefined]);
  });

  it.each([10, 100, 850])('answers a burst of %d ms calls that takes 70% of their timeout', async (ms) => {
    const { offer, call, advance } = await loadedHost();
    // It already knows its pace when the burst arrives.
    const first = times(Math.ceil(6_000 / ms), () => call({ ms, timeoutMs: 60_000 }));
    await advance(first.length * ms - 1);
    const burst = await offer(100_000, Math.floor(3_500 / ms) / 100, () => ({ ms }));
    await advance(5_000);
    expect(failed([...first, ...burst])).toEqual([]);
  });

  it.each([1_000, 4_500])('refuses nothing after one handler has taken %d ms', async (slowMs) => {
    const { offer, call, advance } = await loadedHost();
    const before = times(50, () => call({ ms: 2 }));
    const slow = call({ ms: slowMs });
    const after = await offer(200, 8_000, () => ({ ms: 2 }));
    await advance(5_000);
    expect(failed([...before, slow, ...after])).toEqual([]);
  });

  it.each([
    { workers: 1, pattern: 'wait' },
    { workers: 100, pattern: 'sync' },
  ])(
    'refuses nothing while a cache is cold, even if an impatient call is late: %o',
    async ({ workers, pattern }) => {
      const { offer, advance } = await loadedHost(workers);
      let count = 0;
      const calls = await offer(400, 3_000, () => ({
        pattern,
        ms: ++count <= 40 ? 50 : 0,
        timeoutMs: count === 25 ? 200 : 5_000,
      }));
      await advance(5_000);
      expect(failed(calls).filter(({ timeoutMs }) => timeoutMs === 5_000)).toEqual([]);
    },
  );

  it('refuses no call of a random mix in which each finishes within half of its timeout', async () => {
    async function run(seed: number, timeoutOf: (index: number) => number): Promise<Call[]> {
      const random = seededRandom(seed);
      const pick = <T>(...values: T[]): T => values[Math.floor(random() * values.length)]!;
      const { offer, advance } = await loadedHost(pick(1, 1, 3, 30), { concurrency: pick(1, 1, 4) });
      const patterns = times(2, () => pick('wait', 'other', 'sync', 'afterAwait', 'afterTimer'));
      const calls: Call[] = [];
      let index = 0;
      for (let burst = 0; burst < 6; burst++) {
        const [meanMs, count] = pick([0.1, 100], [2, 60], [30, 30], [150, 12], [600, 6]) as [number, number];
        const forMs = pick(10, 300, 1_500);
        const options = () => ({
          pattern: pick(...patterns),
          ms: 2 * meanMs * random(),
          timeoutMs: timeoutOf(index++),
        });
        calls.push(...(await offer((1_000 * count) / forMs, forMs, options)));
        await advance(pick(0, 0, 700));
      }
      await advance(60_000);
      return calls;
    }

    for (let seed = 0; seed < Number(process.env['SEEDS'] ?? 25); seed++) {
      // A run without timeouts shows how long each call takes.
      const tookMs = (await run(seed, () => Infinity)).map(({ sentAt, endedAt }) => endedAt! - sentAt);
      const calls = await run(seed, (index) => 1 + 2 * (seed % 2 ? tookMs[index]! : Math.max(...tookMs)));
      expect(failed(calls), `seed ${seed}`).toEqual([]);
    }
  });

  it("doesn't judge quick handlers by a slow one", async () => {
    const { call, advance } = await loadedHost();
    const slow = times(10, () => call({ ms: 400 }));
    await advance(3_000);
    const quick = times(2_000, () => call({ pattern: 'other', ms: 1 }));
    await advance(5_000);
    expect(failed([...slow, ...quick])).toEqual([]);
  });

  it.each([
    { workers: 1, concurrency: 1, pattern: 'wait' },
    { workers: 1, concurrency: 10, pattern: 'wait' },
    { workers: 100, concurrency: 1, pattern: 'afterAwait' },
  ])('refuses nothing after a pause: %o', async ({ workers, concurrency, pattern }) => {
    const { offer, call, block, advance, scheduler } = await loadedHost(workers, { concurrency });
    const options = { pattern, ms: 20 * concurrency };
    const burst = times(75, () => call(options));
    scheduler.schedule(scheduler.now + 700, () => block(2_500));
    const calls = await offer(25, 10_000, () => options);
    await advance(5_000);
    expect(failed([...burst, ...calls])).toEqual([]);
  });
});

describe.each(['sync', 'afterAwait', 'afterTimer'])(
  'a node whose %s handlers take 20 ms of CPU',
  (pattern) => {
    const options = () => ({ pattern, ms: 20 });

    it.each([
      { load: 1.2, workers: 500 },
      { load: 10, workers: 500 },
      { load: 5, workers: 10 },
    ])('replies at its capacity, and keeps its event loop running: %o', async ({ load, workers }) => {
      const { offer, advance, runtime, reasons } = await loadedHost(workers);
      let longestTickMs = 0;
      const tick = (last: number): void => {
        const now = runtime.now();
        longestTickMs = Math.max(longestTickMs, now - last);
        runtime.after(5, () => tick(now));
      };
      tick(runtime.now());
      const first = await offer(50 * load, load < 2 ? 30_000 : 10_000, options);
      expect(longestTickMs).toBeLessThan(1_500);
      longestTickMs = 0;
      const calls = await offer(50 * load, 10_000, options);
      await advance(5_000);
      const from = calls[0]!.sentAt;
      const ended = [...first, ...calls].filter(
        ({ endedAt = 0 }) => endedAt > from && endedAt <= from + 10_000,
      );
      expect(ended.filter(isAnswered).length / 10).toBeGreaterThanOrEqual(45);
      expect(failed(calls).filter((call) => !isRefused(call) || call.hasRun)).toEqual([]);
      expect(longestTickMs).toBeLessThan(400);
      expect(reasons).toContain('node');
    });

    it('lets no call time out if the overload resumes after a short gap', async () => {
      const { offer, advance } = await loadedHost(500);
      await offer(200, 12_000, options);
      await advance(2_500);
      const calls = await offer(200, 4_000, options);
      await advance(8_000);
      expect(failed(calls).filter((call) => !isRefused(call))).toHaveLength(0);
    });

    it('accepts a burst of quick calls a second after the overload', async () => {
      const { offer, call, advance } = await loadedHost(500);
      await offer(250, 10_000, options);
      await advance(2_200);
      const burst = times(2_000, () => call({ pattern, ms: 0.1 }));
      await advance(5_000);
      expect(failed(burst)).toEqual([]);
    });

    it('answers a burst that takes 70% of its timeout', async () => {
      const { offer, advance } = await loadedHost(500);
      let count = 0;
      // The refusals of impatient calls must not affect the others.
      const calls = await offer(210, 1_000, () => ({
        ...options(),
        timeoutMs: ++count % 11 ? 5_000 : 1_300,
      }));
      await advance(5_000);
      expect(failed(calls).filter(({ timeoutMs }) => timeoutMs === 5_000)).toEqual([]);
    });

    it("answers a quiet worker's calls while another worker is overloaded", async () => {
      const { offer, call, scheduler, advance } = await loadedHost(2);
      const quiet: Call[] = [];
      for (let at = 0; at < 10_000; at += 250)
        scheduler.schedule(scheduler.now + at, () => quiet.push(call({ ...options(), name: 'worker-1' })));
      await offer(250, 10_000, () => ({ ...options(), name: 'worker-0' }));
      await advance(5_000);
      expect(failed(quiet)).toEqual([]);
    });
  },
);

it("doesn't slow down quick handlers if other code keeps the event loop busy", async () => {
  const { offer, block, runtime, advance } = await loadedHost(500);
  const hog = (): void => {
    block(300);
    runtime.defer(hog);
  };
  hog();
  const calls = await offer(300, 10_000, () => ({ pattern: 'afterAwait', ms: 0.01 }));
  await advance(5_000);
  expect(failed(calls)).toEqual([]);
});
