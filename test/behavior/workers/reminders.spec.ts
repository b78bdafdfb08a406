import { Module, type Type } from '@nestjs/common';
import { Ctx, EventPattern, MessagePattern, Payload } from '@nestjs/microservices';
import { afterEach, describe, expect, it } from 'vitest';
import {
  type OnWorkerStart,
  SwarmCluster,
  SwarmContext,
  SwarmModule,
  type SwarmModuleOptions,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
  type WorkerContext,
} from '../../../lib/index.js';
import { memoryStore, SwarmTestCluster } from '../../../lib/testing/index.js';

const MINUTE = 60_000;

interface Reminded {
  readonly tokens: string[];
  readonly starts: number;
}

@SwarmWorker()
class Alarm implements OnWorkerStart {
  @SwarmState() private readonly tokens: string[] = [];
  @SwarmState() private starts = 0;
  private failures = 1;

  onWorkerStart(ctx: WorkerContext): void {
    this.starts += 1;
    if (!ctx.restored) ctx.remind('ring', { inMs: 0 }, 'started');
  }

  @MessagePattern('remind')
  remind(
    @Payload() { inMs, token, key }: { inMs: number; token: string; key?: string },
    @Ctx() ctx: SwarmContext,
  ) {
    ctx.worker.remind('ring', { inMs, key }, token);
  }

  @MessagePattern('cancel')
  cancel(@Payload() key: string, @Ctx() ctx: SwarmContext) {
    ctx.worker.cancelReminder('ring', key);
  }

  @EventPattern('ring')
  ring(@Payload() token: string) {
    if (token === 'fail once' && this.failures-- > 0) throw new Error('not yet');
    this.tokens.push(token);
  }

  @MessagePattern('show')
  show(): Reminded {
    return { tokens: this.tokens, starts: this.starts };
  }

  @MessagePattern('pending')
  pending(@Ctx() { worker }: SwarmContext) {
    return { now: worker.now(), reminders: worker.reminders().filter(({ key }) => key !== undefined) };
  }

  @MessagePattern('odd')
  odd(@Payload() which: number, @Ctx() { worker }: SwarmContext) {
    const calls = [
      () => worker.remind('nothing', { inMs: 1 }),
      () => worker.remind('ring', { inMs: -1 }),
      () => worker.remind('ring', { at: new Date(NaN) }),
      () => worker.remind('ring', {} as never),
      () => worker.remind('ring', { inMs: 1 }, () => 1),
    ];
    calls[which]!();
  }
}

/** A worker without state fields. */
@SwarmWorker()
class Bell {
  private static rung: string[] = [];

  static take(): string[] {
    return Bell.rung.splice(0);
  }

  @MessagePattern('remind')
  remind(@Payload() inMs: number, @Ctx() { worker }: SwarmContext) {
    worker.remind('ring', { inMs }, worker.name);
  }

  @MessagePattern('ring')
  ring(@Payload() name: string) {
    Bell.rung.push(name);
  }
}

@SwarmWorker({ idleMs: MINUTE })
class Sleeper {
  @SwarmState() private total = 0;

  @MessagePattern('add')
  add(@Payload() value: number): number {
    return (this.total += value);
  }

  @MessagePattern('later')
  later(@Payload() inMs: number, @Ctx() { worker }: SwarmContext) {
    worker.remind('add', { inMs }, 100);
  }
}

@SwarmWorker({ idleMs: 50 })
class LightSleeper extends Sleeper {}

let cluster: SwarmTestCluster;
afterEach(() => cluster?.close());

async function start(nodes: number, worker: Type<object>, options: SwarmModuleOptions = {}): Promise<void> {
  cluster = await SwarmTestCluster.create({
    nodes,
    module(given) {
      class AppModule {}
      Module({ imports: [SwarmModule.forRoot({ ...given, ...options })], providers: [worker] })(AppModule);
      return AppModule;
    },
  });
}

const registry = (index = 0): SwarmRegistry => cluster.app(index).get(SwarmRegistry);
const homeOf = (name: string, index = 0): number =>
  registry(index).whereis(name)?.node === cluster.app(0).get(SwarmCluster).self.id ? 0 : 1;

async function fallAsleep(name: string): Promise<void> {
  await cluster.advance(3 * MINUTE);
  expect(registry().whereis(name)).toBeUndefined();
}

describe('a reminder', () => {
  it('runs when due, replaces one with the same key, and can be canceled', async () => {
    await start(1, Alarm);
    const alarm = registry().ref('alarm', Alarm);
    await alarm.call('remind', { inMs: 3 * MINUTE, token: 'replaced', key: 'a' });
    await alarm.call('remind', { inMs: 2 * MINUTE, token: 'a', key: 'a' });
    await alarm.call('remind', { inMs: MINUTE, token: 'cancelled', key: 'b' });
    await alarm.call('cancel', 'b');
    await cluster.advance(4 * MINUTE);
    expect((await alarm.call('show')).tokens).toEqual(['started', 'a']);
  });

  it('is listed with its due time, earliest first', async () => {
    await start(1, Alarm);
    const alarm = registry().ref('alarm', Alarm);
    const { now: before } = await alarm.call('pending');
    await alarm.call('remind', { inMs: 120_000, token: '', key: 'late' });
    await alarm.call('remind', { inMs: 60_000, token: '', key: 'early' });
    const { now, reminders } = await alarm.call('pending');
    expect(reminders.map(({ pattern, key }) => `${pattern} ${key}`)).toEqual(['ring early', 'ring late']);
    expect(reminders[0]!.at.getTime()).toBeGreaterThanOrEqual(before + 60_000);
    expect(reminders[0]!.at.getTime()).toBeLessThanOrEqual(now + 60_000);
  });

  it('is retried if its handler throws', async () => {
    await start(1, Alarm);
    const alarm = registry().ref('alarm', Alarm);
    await alarm.call('remind', { inMs: 0, token: 'fail once', key: 'a' });
    await cluster.advance(MINUTE);
    expect((await alarm.call('show')).tokens).toEqual(['started', 'fail once']);
  });

  it('is rejected immediately if its pattern, time, or data is invalid', async () => {
    await start(1, Alarm);
    const alarm = registry().ref('alarm', Alarm);
    const messages = await Promise.all(
      [0, 1, 2, 3, 4].map((which) => alarm.call('odd', which).catch((error: Error) => error.message)),
    );
    expect(messages).toEqual([
      expect.stringMatching(/does not handle "nothing"/),
      expect.stringMatching(
        /inMs must be a non-negative number of milliseconds that ends before the year 10000, not -1/,
      ),
      expect.stringMatching(/at must be a valid Date/),
      expect.stringMatching(/needs either inMs or at/),
      expect.stringMatching(/data: a function cannot be serialized/),
    ]);
  });

  it.each([Alarm, Bell])('survives a crash of the node that hosts %o', async (worker) => {
    await start(2, worker);
    const name = 'clock';
    await registry().register(name, worker as Type<Bell>);
    await registry().call(name, 'remind', worker === Bell ? MINUTE : { inMs: MINUTE, token: name });
    const home = homeOf(name);
    await cluster.kill(home);
    const left = registry(1 - home);
    const rung = async (): Promise<string[]> =>
      worker === Bell ? Bell.take() : (await left.call<Reminded>(name, 'show')).tokens;
    await cluster.advance(2 * MINUTE);
    expect(await rung()).toContain(name);
  });

  it('runs after a full cluster restart, even if no message wakes its worker', async () => {
    const store = memoryStore();
    await start(2, Bell, { store });
    await registry().register('first', Bell);
    await registry().call('first', 'remind', MINUTE);
    await cluster.kill(0);
    await cluster.kill(1);
    await cluster.close();
    Bell.take();
    await start(2, Bell, { store });
    await cluster.advance(2 * MINUTE);
    expect(Bell.take()).toEqual(['first']);
  });
});

describe('a sleeping worker', () => {
  it('is unlisted, keeps its name and state, and wakes for a message', async () => {
    await start(2, Sleeper, { store: memoryStore() });
    await registry().register('s', Sleeper);
    expect(await registry(1).call('s', 'add', 3)).toBe(3);
    await fallAsleep('s');
    expect([registry().count(), [...registry().registered()]]).toEqual([0, []]);
    expect((await registry(1).locate('s'))?.toJSON()).toMatchObject({ name: 's', type: 'Sleeper' });
    expect(await registry(1).call('s', 'add', 4)).toBe(7);
    await fallAsleep('s');
    await expect(registry().register('s', Sleeper)).rejects.toMatchObject({
      code: 'ERR_SWARM_ALREADY_REGISTERED',
    });
    await fallAsleep('s');
    expect(await registry().unregister('s')).toBe(true);
    await expect(registry().call('s', 'add', 1)).rejects.toMatchObject({
      code: 'ERR_SWARM_WORKER_NOT_FOUND',
    });
  });

  it('wakes up for a reminder', async () => {
    await start(2, Sleeper, { store: memoryStore() });
    const sleeper = registry().ref('s', Sleeper);
    await sleeper.call('later', 10 * MINUTE);
    await fallAsleep('s');
    await cluster.advance(7.5 * MINUTE);
    expect(registry().whereis('s')).toBeDefined();
    expect(await sleeper.call('add', 0)).toBe(100);
  });

  it("handles every message exactly once while it's falling asleep", async () => {
    await start(2, LightSleeper, { store: memoryStore() });
    const names = ['a', 'b', 'c', 'd'];
    const sum = async (name: string, index: number): Promise<number> => {
      const sleeper = registry(index % 2).ref(name, LightSleeper);
      for (let round = 0; round < 8; round++) {
        await new Promise((resolve) => setTimeout(resolve, 46 + ((round + index) % 8)));
        sleeper.cast('add', 1);
        await sleeper.call('add', 1);
      }
      return sleeper.call('add', 0);
    };
    expect(await Promise.all(names.map(sum))).toEqual([16, 16, 16, 16]);
  });
});

describe('a ref that starts its worker', () => {
  it('starts the worker on the first message and preserves message order', async () => {
    await start(2, Sleeper, { store: memoryStore() });
    const sleeper = registry(1).ref('new', Sleeper);
    expect([sleeper.name, sleeper.node, registry().count()]).toEqual(['new', undefined, 0]);
    sleeper.cast('add', 1);
    sleeper.cast('add', 2);
    expect(await sleeper.call('add', 3)).toBe(6);
    expect(await registry().unregister(sleeper)).toBe(true);
    expect(await sleeper.call('add', 3)).toBe(3);
  });

  it('rejects a worker of a different type', async () => {
    await start(1, Sleeper, { store: memoryStore() });
    await registry().ref('x', Sleeper).call('add', 1);
    await expect(registry().ref('x', 'Other').call('add', 1)).rejects.toMatchObject({
      code: 'ERR_SWARM_WORKER_TYPE_MISMATCH',
    });
    await fallAsleep('x');
    await expect(registry().ref('y', 'Other').call('add', 1)).rejects.toMatchObject({
      code: 'ERR_SWARM_UNKNOWN_WORKER_TYPE',
    });
  });
});
