import { describe, expect, it, vi } from 'vitest';
import { staticQuorumRing } from '../../../../lib/kernel/distribution/index.js';
import type { WorkerDefinition } from '../../../../lib/kernel/workers/api/worker-definition.interface.js';
import { memoryStore } from '../../../../lib/stores/memory-store.js';
import type { StoreBackend } from '../../../../lib/stores/index.js';
import { SimulatedHeap } from '../../../simulation/harness/simulated-heap.js';
import { SimulatedSwarm } from '../../../simulation/harness/simulated-swarm.js';
import { workerType } from '../assembly/support/kernel-swarm.js';
import { type Counter, type RetryingOptions, retryingSwarm } from '../messaging/support/retrying-swarm.js';

/** Starts a worker whose log is `['saved']`. Its calls aren't retried, so any interruption shows. */
async function started({ definition, ...options }: RetryingOptions = {}) {
  const starts = { count: 0, fail: false };
  const hung: Array<() => void> = [];
  const own: Partial<WorkerDefinition> = {
    retryCalls: false,
    retryable: { readOnly: [], recorded: [] },
    start() {
      if (starts.fail) throw new Error('no license');
      starts.count++;
    },
    handler: (pattern) => ({
      accepts: 'message',
      async invoke(counter, data) {
        const { log } = counter as Counter;
        if (pattern !== 'peek') log.push(data);
        if (pattern === 'hang') await new Promise<void>((resolve) => hung.push(resolve));
        if (data === 'unregister') await ownKernel.unregister(made.name);
        if (data === 'replace') await ownKernel.registerLocal(made.name, workerType('Local', {}), {}, true);
        if (pattern === 'restart') await made.host().kernel.restart(made.name);
        return [...log];
      },
    }),
  };
  const made = await retryingSwarm({ ...options, definition: { ...own, ...definition } });
  const ownKernel = made.host()?.kernel;
  await made.call('add', 'saved');
  const restart = (withinMs = 60_000, name = made.name) =>
    made.swarm.settle(made.client.kernel.restart(name), withinMs);
  return { ...made, starts, restart, release: () => hung.pop()!() };
}

describe.each<[string, () => RetryingOptions]>([
  ['replicas', () => ({})],
  ['one node', () => ({ hosts: 1 })],
  ['a quorum', () => ({ definition: { strategy: staticQuorumRing({ size: 2 }) } })],
  ['a store', () => ({ store: memoryStore() })],
])('a restart with %s', (_, options) => {
  it('lets the running handler finish, and passes on the queued calls', async () => {
    const { swarm, client, name, start, advance, release, starts } = await started(options());
    const calls = [start('hang', 1), start('add', 2), client.kernel.restart(name)];
    await advance(1_000);
    release();
    expect(await swarm.settle(Promise.all(calls))).toEqual([['saved', 1], ['saved', 1, 2], true]);
    expect(starts.count).toBe(2);
  });

  it('replaces a worker that hangs, whose handler then changes nothing', async () => {
    const { swarm, start, call, restart, release } = await started(options());
    const [hanging, queued] = [start('hang', 1), start('add', 2)];
    expect(await restart(11_000)).toBe(true);
    expect(await swarm.settle(queued)).toEqual(['saved', 2]);
    expect(await swarm.settle(hanging, 100)).toMatchObject({ code: 'ERR_SWARM_NODE_UNAVAILABLE' });
    release();
    expect(await call('peek')).toEqual(['saved', 2]);
  });
});

it.each([undefined, memoryStore()])('unblocks a worker, and forgets its crashes (%#)', async (store) => {
  const { host, name, advance, crashHost, call, restart } = await started({ hosts: 5, store });
  async function crash(): Promise<unknown> {
    host().kernel.reportUncaughtError(name, new Error('boom'));
    await advance(500);
    crashHost();
    await advance(15_000);
    return call('peek');
  }
  await crash();
  expect(await crash()).toMatchObject({ message: expect.stringMatching(/is blocked.*restart\(\)/) });
  expect(await restart(1_000)).toBe(true);
  expect(await crash()).toEqual(['saved']);
});

describe.each(['peek', 'hang'])('a restart after a call to %s', (pattern) => {
  it.each([
    ['rewrites a deleted row', () => undefined, ['saved', 1]],
    ['rewrites an older row', (old: object) => old, ['saved', 1]],
    ['keeps an edited row', (old: object) => ({ ...old, node: 'edited', revision: 9 }), ['saved']],
  ])('%s', async (_, change, expected) => {
    const store = memoryStore();
    const { swarm, name, start, call, restart } = await started({ store });
    const { clusters } = store as unknown as { clusters: Map<string, Map<string, object>> };
    const rows = [...clusters.values()].find((one) => one.has(name))!;
    const row = change(rows.get(name)!);
    await call('add', 1);
    const running = start(pattern, 2);
    if (row) rows.set(name, row);
    else rows.delete(name);
    expect([await restart(), await call('peek')]).toEqual([true, expected]);
    await swarm.settle(running, 100);
  });
});

it("doesn't stop a worker until the store has confirmed its state", async () => {
  const store = memoryStore();
  const { restart, call, starts } = await started({ store });
  const save = vi.spyOn(store as StoreBackend, 'save').mockRejectedValue(new Error('disk full'));
  await expect(restart()).rejects.toThrow('disk full');
  save.mockRestore();
  expect([await call('add', 1), starts.count]).toEqual([['saved', 1], 1]);
});

it('retries the keyed call of an abandoned handler', async () => {
  const { swarm, start, restart, advance, release } = await started();
  const keyed = start('hang', 1, { idempotencyKey: 'once' });
  await restart();
  await advance(500);
  release();
  expect(await swarm.settle(keyed, 100)).toEqual(['saved', 1]);
});

it.each([
  ['running', 0],
  ['sleeping', 5_000],
])("doesn't let an abandoned handler unregister its %s successor", async (_, ms) => {
  const { start, call, restart, advance, release } = await started({
    store: memoryStore(),
    definition: { idleMs: 2_000 },
  });
  void start('hang', 'unregister');
  await restart();
  await call('add', 1);
  await advance(ms);
  release();
  await advance(500);
  expect(await call('peek')).toEqual(['saved', 1]);
});

it('lets a die hook unregister its worker', async () => {
  const results: Array<Promise<boolean>> = [];
  const die = async (): Promise<void> => {
    await new Promise<void>((resolve) => void swarm.scheduler.schedule(swarm.scheduler.now + 100, resolve));
    results.push(kernel.unregister(name));
  };
  const { swarm, host, name, restart } = await started({ definition: { die } });
  const { kernel } = host();
  await restart();
  expect(await swarm.settle(results[0]!)).toBe(true);
});

it('waits while the node has no memory to start the worker again', async () => {
  const heap = new SimulatedHeap();
  const definitions = () => new Map([['Lamp', workerType('Lamp')]]);
  const swarm = new SimulatedSwarm({ seed: 1, definitions, memoryOf: () => heap });
  await swarm.form(1);
  const { kernel } = swarm.nodes[0]!;
  const { fence } = await swarm.settle(kernel.register('lamp', 'Lamp', undefined, {}));
  heap.fillTo(99);
  await expect(swarm.settle(kernel.restart('lamp'), 60_000)).rejects.toThrow('out of memory');
  expect(kernel.lookup('lamp')?.fence).toBe(fence);
  heap.fillTo(10);
  expect(await swarm.settle(kernel.restart('lamp'))).toBe(true);
});

it('says why a worker fails to start, and ends its backoff', async () => {
  const { starts, restart, advance, call } = await started();
  starts.fail = true;
  await expect(restart()).rejects.toThrow('no license');
  await advance(60_000);
  starts.fail = false;
  expect(await restart(100)).toBe(true);
  expect(await call('peek')).toEqual(['saved']);
});

it.each(['transient', 'temporary'] as const)("doesn't count as a failure of a %s worker", async (policy) => {
  const supervision = { restart: policy, maxRestarts: 1, withinMs: 60_000 };
  const { restart, call } = await started({ definition: { supervision } });
  for (let times = 0; times < 3; times++) await restart();
  expect(await call('peek')).toEqual(['saved']);
});

it('follows the handler that asks for it', async () => {
  const { swarm, start, call, advance, starts } = await started();
  expect(await swarm.settle(start('restart', 1), 100)).toEqual(['saved', 1]);
  await advance(100);
  expect([await call('peek'), starts.count]).toEqual([['saved', 1], 2]);
});

it('completes if the host crashes', async () => {
  const { swarm, client, name, start, advance, crashHost, call } = await started();
  void start('hang', 1);
  const restarting = client.kernel.restart(name);
  await advance(1_000);
  crashHost();
  expect([await swarm.settle(restarting), await call('peek')]).toEqual([true, ['saved']]);
});

it('wakes a sleeping worker once, and creates none', async () => {
  const { restart, advance, starts } = await started({ store: memoryStore(), definition: { idleMs: 2_000 } });
  await advance(5_000);
  expect([await restart(), await restart(1_000, 'nobody'), starts.count]).toEqual([true, false, 2]);
});

it('refuses a worker whose state is saved nowhere', async () => {
  const { restart, call } = await started({ definition: { isReplicated: false } });
  await expect(restart()).rejects.toThrow('neither replicated nor stored');
  expect(await call('peek')).toEqual(['saved']);
});

it('refuses a local object', async () => {
  const { swarm, host, restart } = await started();
  await swarm.settle(host().kernel.registerLocal('socket', workerType('Socket'), {}));
  await expect(restart(1_000, 'socket')).rejects.toThrow('registerLocal');
});

it("doesn't let an abandoned handler replace its successor", async () => {
  const { start, restart, call, advance, release } = await started();
  void start('hang', 'replace');
  await restart();
  await advance(10_000);
  release();
  await advance(500);
  expect(await call('peek')).toEqual(['saved']);
});

it('pauses a sleeper that is never awake for long', async () => {
  const { swarm, client, name, advance } = await started({
    store: memoryStore(),
    definition: { idleMs: 50 },
  });
  await advance(1_000);
  expect(await swarm.settle(client.kernel.restart(name, { pauseMs: 60_000 }), 1_000)).toBe(true);
});

it.each([0, 10_000])('holds messages until a pause ends, after %d ms without any', async (quietMs) => {
  const { swarm, client, name, call, advance, starts } = await started({
    store: memoryStore(),
    definition: { idleMs: 2_000 },
  });
  await advance(quietMs);
  expect(await swarm.settle(client.kernel.restart(name, { pauseMs: 60_000 }))).toBe(true);
  const { count } = starts;
  await advance(quietMs);
  client.kernel.cast(name, { pattern: 'add', data: 1 });
  await advance(59_000 - quietMs);
  expect(starts.count).toBe(count);
  await advance(2_000);
  expect([starts.count, await call('peek')]).toEqual([count + 1, ['saved', 1]]);
});

it("doesn't cancel the start of a stopped worker that a drain is moving", async () => {
  const waiting: Array<() => void> = [];
  let start = (): Promise<void> | void => undefined;
  const { swarm, client, name, host, advance, call } = await started({
    definition: { start: () => start() },
  });
  const { kernel } = host();
  start = () => Promise.reject(new Error('no license'));
  const pending: unknown[] = [client.kernel.restart(name)];
  await advance(30);
  start = () => new Promise((resolve) => waiting.push(resolve));
  pending.push(kernel.drain({}));
  await advance(500);
  pending.push(client.kernel.restart(name));
  await advance(500);
  expect(waiting).toHaveLength(1);
  start = () => undefined;
  for (const finish of waiting) finish();
  await swarm.settle(Promise.all(pending));
  expect(await call('peek')).toEqual(['saved']);
});
