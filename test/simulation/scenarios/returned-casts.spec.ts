// A cast through `ref()` reaches a worker that has ended, because its node doesn't know that yet.
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Router } from '../../../lib/kernel/messaging/router.js';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { EXPIRE } from '../../../lib/protocol/relay-messages.js';
import { NAME, partsOf, startNotebook } from '../harness/notebook.js';
import type { SimulationOptions } from '../harness/simulated-swarm.js';

const NOT_FOUND = 'ERR_SWARM_WORKER_NOT_FOUND';
const starter = { missing: { type: 'Notebook', args: undefined } };
const relays = { hasInbox: true, projections: [] } as never;

async function start(more: Partial<WorkerDefinition>, dieMs = 0, options: Partial<SimulationOptions> = {}) {
  const wait = (ms: number) => new Promise<void>((resolve) => notebook.host.runtime.after(ms, resolve));
  const notebook = await startNotebook({ ...(dieMs > 0 && { die: () => wait(dieMs) }), ...more }, options);
  const dropped: unknown[] = [];
  for (const { kernel } of notebook.swarm.nodes)
    kernel.onEvent((event) => event.type === 'message-dropped' && dropped.push(event));
  const cast = (data: unknown, pattern = 'add') =>
    notebook.third.kernel.cast(NAME, { pattern, data, starter });
  return { ...notebook, dropped, cast, wait };
}

describe.each([
  ['replicated', { isReplicated: true }],
  ['stored', { isStored: true }],
  ['stored, with an inbox', { isStored: true, relays }],
])('%s', (_title, durability) => {
  it.each([0, 400])(
    'gives casts and calls to the successor in order, after a die hook of %i ms',
    async (dieMs) => {
      const { swarm, host, third, call, cast, until, dropped } = await start(durability, dieMs);
      const { rows, stops } = partsOf(host);
      const row = rows.get(NAME)!;
      void host.kernel.unregister(NAME);
      await until(() => !rows.has(row) || stops.isBeingDeleted(row));
      const sent = Array.from({ length: 200 }, (_, index) => index);
      for (const data of sent) {
        if (data % 10 < 9) cast(data);
        else void third.kernel.call(NAME, { pattern: 'add', data, timeoutMs: 5_000, chain: [], starter });
        await swarm.advance(dieMs / 150 + 0.3);
      }
      await swarm.advance(500);
      expect([await call('read'), dropped]).toEqual([sent, []]);
    },
  );

  it("doesn't let a backlog undo unregister()", async () => {
    const { swarm, third, call, cast, wait, dropped } = await start({
      ...durability,
      handler: (pattern) => ({ accepts: 'message', invoke: () => pattern === 'slow' && wait(100) }),
    });
    for (let count = 0; count < 5; count++) cast(count, 'slow');
    await swarm.settle(third.kernel.unregister(NAME));
    await swarm.advance(2_000);
    expect([await call('read'), dropped.length]).toEqual([NOT_FOUND, 4]);
  });
});

it("detects a host that doesn't return casts", async () => {
  const mutation = vi
    .spyOn(Router.prototype as unknown as { returnCast(): boolean }, 'returnCast')
    .mockReturnValue(false);
  onTestFinished(() => mutation.mockRestore());
  const { swarm, host, call, cast, until, dropped } = await start({ isStored: true }, 400);
  const { rows, stops } = partsOf(host);
  void host.kernel.unregister(NAME);
  await until(() => stops.isBeingDeleted(rows.get(NAME)!));
  cast('second');
  await swarm.advance(1_000);
  expect([await call('read'), dropped.length]).toEqual([NOT_FOUND, 1]);
});

it.each([10, 20, 50])('keeps a cast that is sent %i ms after an expiry', async (ms) => {
  const { swarm, host, third, call, cast, dropped } = await start({ isStored: true, relays }, 30);
  await swarm.settle(host.kernel.restart(NAME));
  await swarm.advance(500);
  const data = partsOf(host).host.stateOf(NAME)!.foundRevision;
  const expiry = third.kernel.call(NAME, { pattern: EXPIRE, data, timeoutMs: 5_000, chain: [] });
  if (ms > 0) await swarm.advance(ms);
  cast('second');
  const hasExpired = await swarm.settle(expiry);
  await swarm.advance(1_000);
  expect([await call('read'), dropped]).toEqual([hasExpired ? ['second'] : ['first', 'second'], []]);
  if (ms > 5) expect(hasExpired).toBe(true);
});

it('lets a cast that is queued behind an expiry prevent it', async () => {
  const { swarm, host, third, call, cast } = await start({ isStored: true, relays });
  const workers = partsOf(host).host;
  await swarm.settle(host.kernel.restart(NAME));
  await swarm.advance(500);
  void workers.pause(NAME, 1_000);
  const data = workers.stateOf(NAME)!.foundRevision;
  const expiry = third.kernel.call(NAME, { pattern: EXPIRE, data, timeoutMs: 5_000, chain: [] });
  cast('second');
  await swarm.advance(50);
  workers.resume(NAME);
  expect([await swarm.settle(expiry), await call('read')]).toEqual([false, ['first', 'second']]);
});

it.each([8, 9, 10])('keeps the order if the worker moves while it is ending (seed %i)', async (seed) => {
  const latencyMs = (random: () => number) => (random() < 0.1 ? 25 : 1) * random();
  const { swarm, host, call, cast, dropped } = await start({ isStored: true, relays }, 300, {
    seed,
    latencyMs,
  });
  host.kernel.unregister(NAME).catch(() => undefined);
  await swarm.advance(30);
  swarm.boot(7003, { weight: 100 });
  const sent = Array.from({ length: 150 }, (_, index) => index);
  for (const data of sent) {
    cast(data);
    await swarm.advance(4);
  }
  await swarm.advance(2_000);
  expect([await call('read'), dropped]).toEqual([sent, []]);
});

it('limits the starts of a worker that always stops itself', async () => {
  let starts = 0;
  const { swarm, call, cast, dropped } = await start(
    { start: (_, worker) => void (starts++ > 0 && worker.stop()) },
    50,
  );
  await call('stop');
  cast('second');
  await swarm.advance(15_000);
  expect(starts).toBeLessThan(20);
  expect(dropped).toHaveLength(1);
});

it("drops a cast if the deletion doesn't finish", async () => {
  const { swarm, host, cast, dropped } = await start({ isStored: true });
  swarm.database.isAway = true;
  host.kernel.unregister(NAME).catch(() => undefined);
  await swarm.advance(100);
  cast('second');
  await swarm.advance(11_000);
  expect(dropped).toHaveLength(1);
});

it.each([0, 2])('reports the cast if node %i runs the previous release', async (old) => {
  const { swarm, host, cast, dropped } = await start({}, 100, { isReleased: (index) => index === old });
  void host.kernel.unregister(NAME);
  cast('second');
  await swarm.advance(1_000);
  expect(dropped).toHaveLength(1);
});
