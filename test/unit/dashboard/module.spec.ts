import { Injectable } from '@nestjs/common';
import { Ctx, EventPattern, MessagePattern, Payload } from '@nestjs/microservices';
import { Test } from '@nestjs/testing';
import { describe, expect, it } from 'vitest';
import { SwarmDashboardModule } from '../../../lib/dashboard/index.js';
import {
  DurableTask,
  type SwarmContext,
  SwarmCron,
  SwarmModule,
  SwarmRegistry,
  SwarmSingleton,
  SwarmTask,
  SwarmWorker,
} from '../../../lib/index.js';
import { memoryStore } from '../../../lib/testing/index.js';
import { everybody } from '../../e2e/dashboard/support/dashboard.app.js';
import { bootServer } from '../../support/boot-app.js';
import { eventually } from '../../support/eventually.js';

@SwarmWorker()
class Lamp {
  @MessagePattern('on')
  on() {
    return true;
  }
}

const DUE = Date.UTC(2050, 0);

@SwarmWorker({ idleMs: 50 })
class Alarm {
  @MessagePattern('set')
  set(@Payload() _data: unknown, @Ctx() context: SwarmContext) {
    context.worker.remind('ring', { at: new Date(DUE), key: 'early' });
  }

  @EventPattern('ring')
  ring(@Payload() _data: unknown) {}
}

@Injectable()
class Nightly {
  @SwarmCron('0 3 * * *')
  clean() {}

  @SwarmSingleton()
  watch(signal: AbortSignal) {
    return new Promise((resolve) => signal.addEventListener('abort', resolve));
  }
}

describe('SwarmDashboardModule', () => {
  const dashboard = () => SwarmDashboardModule.forRoot({ guards: [everybody], actions: true });

  it("shows the application's workers and unregisters one", async () => {
    const imports = [SwarmModule.forRoot({ cluster: 'lamps', discovery: [] }), dashboard()];
    const app = await bootServer({ imports, providers: [Lamp] });
    await app.get(SwarmRegistry).register('hall', Lamp);
    const ask = async (path: string, method = 'GET') =>
      (await fetch(`${await app.getUrl()}/swarm/api/${path}`, { method })).json();
    expect(await ask('overview')).toMatchObject({
      cluster: 'lamps',
      actions: true,
      workers: { running: 1 },
    });
    expect(await ask('name?name=hall')).toMatchObject({ type: 'Lamp', status: 'running' });
    expect(await ask('unregister?name=hall', 'POST')).toEqual({ done: true });
    expect(await ask('name?name=hall')).toMatchObject({ status: 'unknown' });
  });

  it.each([undefined, 1])("lists a worker's tasks without their data, with idleMs %s", async (idleMs) => {
    @SwarmWorker({ idleMs })
    class Door {
      @SwarmTask() private readonly unlock = new DurableTask(async (task, code: string) => {
        await task.step('check', () => code);
        await task.wait('knock', { timeoutMs: 3_600_000 });
      });

      @MessagePattern('enter')
      enter() {
        this.unlock.start('sesame', { key: 'guest' });
      }
    }
    const imports = [
      SwarmModule.forRoot({ cluster: 'doors', discovery: [], store: memoryStore() }),
      dashboard(),
    ];
    const app = await bootServer({ imports, providers: [Door] });
    await app.get(SwarmRegistry).ref('front', Door).call('enter');
    await eventually(async () => {
      const text = await (await fetch(`${await app.getUrl()}/swarm/api/name?name=front`)).text();
      expect(text).not.toContain('sesame');
      expect(JSON.parse(text)).toMatchObject({
        ...{ status: idleMs ? 'asleep' : 'running', reminderCount: 0, taskCount: 1 },
        tasks: [{ task: 'unlock', key: 'guest', status: 'waiting', step: 'knock', attempts: 0 }],
      });
    });
  });

  it('shows jobs, reminders, and sleeping workers', async () => {
    const store = memoryStore();
    const imports = [SwarmModule.forRoot({ cluster: 'alarms', discovery: [], store }), dashboard()];
    const app = await bootServer({ imports, providers: [Alarm, Nightly] });
    const registry = app.get(SwarmRegistry);
    const ask = async (path: string) =>
      (await fetch(`${await app.getUrl()}/swarm/api/${path}`)).json() as Promise<Record<string, unknown>>;
    const alarm = await registry.register('bedroom', Alarm);
    await alarm.call('set', undefined);
    await eventually(() => expect(registry.count()).toBe(0));
    const ring = { name: 'bedroom', pattern: 'ring', key: 'early', due: DUE };
    expect(await ask('name?name=bedroom')).toMatchObject({
      ...{ status: 'asleep', type: 'Alarm', node: null, reminderCount: 1 },
      reminders: [ring],
    });
    await eventually(async () =>
      expect(await ask('jobs')).toMatchObject({
        jobs: [{ name: 'Nightly.clean', expression: '0 3 * * *', next: expect.any(Number), runs: [] }],
        singletons: [
          { name: 'Nightly.watch', node: expect.stringContaining('@'), since: expect.any(Number) },
        ],
      }),
    );
    expect((await ask('jobs')).reminders).toEqual({ next: [ring], withinHour: 0, hasMore: false });
    const { types, workers } = await ask('overview');
    expect([types, workers]).toMatchObject([[{ type: 'Alarm', workers: 0 }], { running: 0 }]);
  });

  it('fails to start without SwarmModule', async () => {
    const module = Test.createTestingModule({ imports: [dashboard()] });
    await expect(module.compile()).rejects.toThrow(/import SwarmModule.forRoot\(\) in the root module/);
  });
});
