// The specs that a fresh application runs under Vitest and Jest: those from the testing guide and the skill,
// and two that use fake timers.
import { codeFiles, SKILL } from './pages.js';

const FAKE_TIMERS_SPEC = `
import { Ctx, MessagePattern } from '@nestjs/microservices';
import { Test } from '@nestjs/testing';
import { SwarmContext, SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from 'nestjs-swarm';
import { createTestWorker } from 'nestjs-swarm/testing';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Order } from './order.worker.js';

const MINUTE = 60_000;

@SwarmWorker({ idleMs: 10 * MINUTE })
class SleepyOrder extends Order {}

@SwarmWorker()
class Diary {
  @SwarmState() dates: unknown[] = [new Date(1)];

  @MessagePattern('write')
  write(@Ctx() { worker }: SwarmContext) {
    // Under Jest, the clone comes from another realm.
    this.dates.push(new Date(2), structuredClone([new Date(3)]));
    worker.remind('write', { at: new Date(Date.now() + MINUTE) });
    return JSON.stringify(this.dates);
  }
}

afterEach(() => void vi.useRealTimers());

describe.each(['real', 'fake'])('with %s timers', (timers) => {
  it('expires an order after 30 minutes, across sleep and a crash', async () => {
    if (timers === 'fake') vi.useFakeTimers();
    const order = await createTestWorker(SleepyOrder);
    await order.ref.call('place');
    await order.advance(11 * MINUTE);
    expect(order.instance).toBeUndefined();
    await order.restart();
    expect(order.instance).toMatchObject({ status: 'open' });
    await order.advance(18 * MINUTE);
    expect(order.instance).toBeUndefined();
    expect(await order.reminders()).toMatchObject([{ pattern: 'expire' }]);
    await order.advance(MINUTE);
    expect(order.instance).toMatchObject({ status: 'expired' });
    await order.close();
  });

  it('saves dates in an application that runs without the test kit', async () => {
    if (timers === 'fake') vi.useFakeTimers();
    const app = await Test.createTestingModule({ imports: [SwarmModule.forRoot()], providers: [Diary] }).compile();
    await app.init();
    const written = await app.get(SwarmRegistry).ref('diary', Diary).call('write');
    expect(written).toBe(JSON.stringify([new Date(1), new Date(2), [new Date(3)]]));
    await app.close();
  });
});
`;

/** Tests a cron job as docs/guides/testing.md describes. */
const CRON_SPEC = `
import { Injectable } from '@nestjs/common';
import { SwarmCron, SwarmModule, SwarmTick } from 'nestjs-swarm';
import { SwarmTestCluster } from 'nestjs-swarm/testing';
import { expect, it, vi } from 'vitest';

const DAY = 24 * 60 * 60_000;
const runs: string[] = [];

@Injectable()
class Nightly {
  @SwarmCron('0 3 * * *', { timeZone: 'UTC' })
  run({ at }: SwarmTick) {
    runs.push(at.toISOString());
  }
}

it('runs once per night', async () => {
  vi.useFakeTimers({ now: new Date('2030-01-01T12:00Z') });
  const cluster = await SwarmTestCluster.create({
    nodes: 2,
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot(options)],
      providers: [Nightly],
    }),
  });
  try {
    await cluster.advance(DAY);
    await cluster.kill(0);
    await cluster.advance(DAY);
    expect(runs).toEqual(['2030-01-02T03:00:00.000Z', '2030-01-03T03:00:00.000Z']);
  } finally {
    await cluster.close();
    vi.useRealTimers();
  }
});
`;

/** The variables that the module of docs/start/production.md needs. A test never connects to its database. */
export const KIT_ENV = {
  SWARM_CLUSTER: 'test',
  SWARM_SECRET: 's'.repeat(32),
  DATABASE_URL: 'postgres://localhost/unused',
};

/** Returns the specs by file name, as they're written for Vitest. */
export function kitSpecs(): Map<string, string> {
  const documented = [...codeFiles(['docs/guides/testing.md', SKILL])].filter(([name]) =>
    name.endsWith('.spec.ts'),
  );
  return new Map([
    ...documented,
    ['src/orders/fake-timers.spec.ts', FAKE_TIMERS_SPEC],
    ['src/reports/nightly.spec.ts', CRON_SPEC],
  ]);
}
