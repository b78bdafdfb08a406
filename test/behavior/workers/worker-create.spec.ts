import type { Type } from '@nestjs/common';
import { Ctx, MessagePattern } from '@nestjs/microservices';
import { beforeEach, describe, expect, expectTypeOf, it } from 'vitest';
import {
  type OnWorkerCreate,
  type SwarmContext,
  SwarmState,
  SwarmWorker,
  type WorkerContext,
} from '../../../lib/index.js';
import type { StartArgs } from '../../../lib/nest/services/message-types.js';
import { memoryStore } from '../../../lib/testing/index.js';
import { smallCluster } from '../support/small-cluster.js';

let hooks: string[];
let onCreate: ((worker: WorkerContext) => unknown) | undefined;
beforeEach(() => {
  hooks = [];
  onCreate = undefined;
});

class Fixture {
  onWorkerStart({ name }: WorkerContext) {
    hooks.push(`start ${name}`);
  }

  @MessagePattern('carry')
  async carry(@Ctx() { worker }: SwarmContext) {
    await worker.leave('hall');
  }

  @MessagePattern('floor')
  getFloor() {
    return (this as { floor?: number }).floor;
  }
}

@SwarmWorker()
class Sign extends Fixture implements OnWorkerCreate {
  async onWorkerCreate(worker: WorkerContext) {
    hooks.push(`create ${worker.name}`);
    await worker.join('hall');
    await onCreate?.(worker);
  }
}

@SwarmWorker({ idleMs: 60_000 })
class SleepySign extends Sign {}

@SwarmWorker()
class Lamp extends Sign {
  @SwarmState() floor = 0;

  override onWorkerCreate(worker: WorkerContext, args?: { floor: number }) {
    this.floor += args?.floor ?? 3;
    return super.onWorkerCreate(worker);
  }
}

@SwarmWorker({ durability: 'moves' })
class UnsavedLamp extends Lamp {}

const hooksOf = (name: string) => hooks.flatMap((one) => (one.endsWith(` ${name}`) ? one.split(' ')[0] : []));

describe.each([true, false])('with a store: %s', (hasStore) => {
  const start = (cls: Type) => smallCluster([cls], hasStore ? { store: memoryStore() } : {});

  it.each([
    ['stop', Lamp],
    ['stop', Sign],
    ['stop', UnsavedLamp],
    ['kill', Lamp],
    ['kill', Sign],
  ] as const)('runs once through a %s of %o', async (method, cls) => {
    const { cluster, groups, onSecond } = await start(cls);
    const worker = await onSecond<Fixture>(cls);
    await worker.call('carry');
    await cluster[method](1);
    expect(await worker.call('getFloor')).toBe(cls === Sign ? undefined : 3);
    expect([hooksOf(worker.name), groups.members('hall')]).toEqual([['create', 'start', 'start'], []]);
  });

  it.each([
    ['throws', () => Promise.reject(new Error('no such floor')), 'no such floor'],
    ['saves', (worker: WorkerContext) => worker.save(), 'called save() in onWorkerCreate'],
  ])('leaves nothing if it %s', async (_, hook, text) => {
    const { cluster, swarm, groups } = await start(Lamp);
    const other = await swarm.register('other', Lamp);
    await other.call('carry');
    onCreate = (worker) => (other.cast('getFloor'), hook(worker));
    await expect(swarm.register('lamp', Lamp, { floor: 1 })).rejects.toThrow(text);
    await cluster.settled();
    expect(groups.members('hall')).toEqual([]);
    onCreate = undefined;
    expect(await swarm.ref('lamp', Lamp, { floor: 5 }).call('getFloor')).toBe(5);
  });
});

it("doesn't run after sleep or a full cluster restart, even if the worker never got a message", async () => {
  const store = memoryStore();
  const first = await smallCluster([SleepySign], { store });
  await first.groups.leave('hall', await first.swarm.register('carried', SleepySign));
  await first.swarm.register('idle', SleepySign);
  await first.cluster.advance(600_000);
  await first.cluster.close();
  const { swarm, groups } = await smallCluster([SleepySign], { store });
  for (const name of ['carried', 'idle']) await swarm.ref(name, SleepySign).call('getFloor');
  expect(hooks.filter((one) => one.startsWith('create'))).toEqual(['create carried', 'create idle']);
  expect(groups.members('hall').map(({ name }) => name)).toEqual(['idle']);
});

it("doesn't run for a worker that was saved before its class had the hook", async () => {
  @SwarmWorker({ type: 'Lamp' })
  class OldLamp extends Fixture {
    @SwarmState() floor = 7;
  }
  const store = memoryStore();
  const first = await smallCluster([OldLamp], { store });
  await first.swarm.ref('old', OldLamp).call('getFloor');
  await first.cluster.close();
  const { swarm } = await smallCluster([Lamp], { store });
  expect([await swarm.ref('old', Lamp).call('getFloor'), hooksOf('old')]).toEqual([7, ['start', 'start']]);
});

it('takes the type of the start arguments from both hooks', () => {
  interface Both {
    onWorkerCreate(worker: WorkerContext, args: { floor: number }): void;
    onWorkerStart(worker: WorkerContext, args: { host: string }): void;
  }
  expectTypeOf<StartArgs<Lamp>>().toEqualTypeOf<{ floor: number } | undefined>();
  expectTypeOf<StartArgs<Both>>().toEqualTypeOf<{ floor: number } & { host: string }>();
  expectTypeOf<StartArgs<Sign>>().toEqualTypeOf<undefined>();
});
