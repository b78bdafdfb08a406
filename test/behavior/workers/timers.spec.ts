import { setTimeout as sleep } from 'node:timers/promises';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { expect, it } from 'vitest';
import { type SwarmContext, SwarmState, SwarmWorker, type WorkerContext } from '../../../lib/index.js';
import { memoryStore } from '../../../lib/testing/index.js';
import { smallCluster } from '../support/small-cluster.js';

const MINUTE = 60_000;

type Script = (meter: Meter, worker: WorkerContext) => unknown;
let script: Script;
let onStart: Script | undefined;

@SwarmWorker()
class Meter {
  @SwarmState() count = 0;

  onWorkerStart(worker: WorkerContext) {
    onStart?.(this, worker);
  }

  @MessagePattern('run')
  async run(@Ctx() { worker }: SwarmContext) {
    await script(this, worker);
  }

  @MessagePattern('add')
  add(@Payload() value: number) {
    return (this.count += value);
  }
}

@SwarmWorker({ idleMs: MINUTE })
class SleepyMeter extends Meter {}

@SwarmWorker({ idleMs: 200 })
class DrowsyMeter extends Meter {}

async function start(cls = Meter, starts?: Script) {
  onStart = starts;
  const started = await smallCluster([cls], { store: memoryStore() });
  const meter = await started.onSecond(cls);
  const run = (given: Script) => ((script = given), meter.call('run'));
  return { ...started, meter, run, read: () => meter.call('add', 0) };
}

it('runs an interval until it is canceled', async () => {
  const { cluster, run, read } = await start();
  let timer!: { cancel(): void };
  await run((meter, worker) => (timer = worker.setInterval(() => meter.count++, MINUTE)));
  await cluster.advance(60 * MINUTE);
  timer.cancel();
  await cluster.advance(60 * MINUTE);
  expect(await read()).toBe(60);
});

it("saves a callback's change without another message", async () => {
  const { cluster, run, read } = await start();
  await run((meter, worker) => worker.setTimeout(() => meter.count++, MINUTE));
  await cluster.advance(3 * MINUTE);
  await cluster.kill(1);
  expect(await read()).toBe(1);
});

it('undoes and logs a callback that throws', async () => {
  const { cluster, run, read, logs } = await start();
  const fail = (meter: Meter) => Promise.reject(new Error(`no reading ${++meter.count}`));
  await run((meter, worker) => worker.setTimeout(() => fail(meter), MINUTE));
  await cluster.advance(MINUTE);
  expect(await read()).toBe(0);
  expect(logs.join()).toContain('no reading 1');
});

it('keeps an interval whose callback throws without a change', async () => {
  const { cluster, run } = await start();
  let runs = 0;
  await run((_, worker) => worker.setInterval(() => Promise.reject(new Error(`run ${++runs}`)), MINUTE));
  await cluster.advance(3 * MINUTE);
  expect(runs).toBe(3);
});

it('runs a due timer after the running handler, unless that cancels it', async () => {
  const { run, read } = await start();
  await run(async (meter, worker) => {
    const canceled = worker.setTimeout(() => (meter.count += 100), 0);
    worker.setTimeout(() => (meter.count *= 2), -5);
    await sleep(30);
    canceled.cancel();
    meter.count = 3;
  });
  await expect.poll(read).toBe(6);
});

it('lets messages in between the runs of a slow interval, which never overlap', async () => {
  const { run, read } = await start();
  const running = { now: 0, most: 0 };
  const poll = async (meter: Meter) => {
    running.most = Math.max(running.most, ++running.now);
    await sleep(10);
    running.now--;
    meter.count++;
  };
  await run((meter, worker) => worker.setInterval(() => poll(meter), 0));
  await expect.poll(read).toBeGreaterThan(3);
  expect(running.most).toBe(1);
});

it.each([
  [true, 0],
  [false, 1],
])("ends a failed handler's timer only with its instance (changed: %s)", async (changes, runs) => {
  const { cluster, run } = await start();
  let ran = 0;
  const failing = run((meter, worker) => {
    worker.setTimeout(() => ran++, MINUTE);
    if (changes) meter.count++;
    throw new Error('no');
  });
  await expect(failing).rejects.toThrow('no');
  await cluster.advance(MINUTE);
  expect(ran).toBe(runs);
});

it('lets a worker with an interval sleep', async () => {
  const { cluster, swarm, meter, run, read } = await start(SleepyMeter);
  await run((one, worker) => worker.setInterval(() => one.count++, 7_000));
  await cluster.advance(60 * MINUTE);
  expect([swarm.whereis(meter.name), await read()]).toEqual([undefined, 8]);
});

it('lets a worker sleep whose timers are always running', async () => {
  const { swarm, meter, run, read } = await start(DrowsyMeter);
  let ticks = 0;
  const poll = async (one: Meter) => {
    await sleep(10);
    one.count = ++ticks;
  };
  await run((one, worker) => [1, 2].map((ms) => worker.setInterval(() => poll(one), ms)));
  await expect.poll(() => swarm.whereis(meter.name)).toBeUndefined();
  expect([ticks > 0, await read()]).toEqual([true, ticks]);
});

it("saves what a signal's listener changes when the worker falls asleep", async () => {
  const { cluster, swarm, meter, run, read } = await start(SleepyMeter);
  await run((one, worker) => worker.signal.addEventListener('abort', () => one.count++));
  await cluster.advance(2 * MINUTE);
  expect([swarm.whereis(meter.name), await read()]).toEqual([undefined, 1]);
});

it("doesn't restart in a tight loop if a start's timer always fails", async () => {
  let starts = 0;
  const { read } = await start(Meter, (meter, worker) => {
    starts++;
    worker.setTimeout(() => Promise.reject(new Error(`no reading ${++meter.count}`)), 0);
  });
  const before = starts;
  await sleep(300);
  expect(await read()).toBe(0);
  expect(starts - before).toBeLessThan(10);
});

it.each([
  [Number.NaN, 'not NaN'],
  ['5', 'not 5'],
  [2 ** 31, 'use remind()'],
])('rejects the delay %s', async (ms, text) => {
  const { run } = await start();
  await expect(run((_, worker) => worker.setTimeout(() => {}, ms as number))).rejects.toThrow(text);
});

it.each(['worker', 'global'])('loses no tick of a %s timer in a deploy', async (kind) => {
  const ticks = new Map<string, number>();
  let isOver = false;
  const { cluster, meter, read } = await start(Meter, (one, worker) => {
    const tick = async () => {
      if (isOver) return;
      one.count++;
      ticks.set(worker.name, (ticks.get(worker.name) ?? 0) + 1);
      await worker.save();
    };
    if (kind === 'worker') return void worker.setInterval(tick, 1);
    const timer = setInterval(tick, 1);
    return worker.signal.addEventListener('abort', () => clearInterval(timer));
  });
  await expect.poll(read).toBeGreaterThan(5);
  await cluster.stop(1);
  const moved = await read();
  await expect.poll(read).toBeGreaterThan(moved);
  isOver = true;
  expect(await read()).toBe(ticks.get(meter.name));
});
