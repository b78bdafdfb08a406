import { afterEach, describe, expect, it } from 'vitest';
import { waitUntil } from '../../support/wait-until.js';
import { combinations } from '../../support/combinations.js';
import type { CounterArgs } from '../apps/load/stateful-counter.worker.js';
import type { AppProcess } from '../support/app-process.js';
import { AppSwarm } from '../support/app-swarm.js';
import { Callers } from '../support/callers.js';
import { expectDrained, expectNothingLost, register, settle } from '../support/counters.js';
import { expectEveryNameOnce } from '../support/every-name-once.js';
import { PATIENT_ENV } from '../support/patience.js';

const SMALL: CounterArgs = { ballastBytes: 1_024 };
const LARGE: CounterArgs = { ballastBytes: 4 * 1_024 * 1_024 };

let swarm: AppSwarm;

afterEach(() => swarm.end());

const ms = (value: number): string => `${value.toFixed(0)} ms`;

describe('10,000 stateful workers under load', () => {
  const names = 10_000;

  it('moves workers to a joining process without losing state', async () => {
    swarm = await AppSwarm.boot(3, { app: 'load.app', env: PATIENT_ENV });
    await register(swarm.apps, 'counter-', names, SMALL);
    await register(swarm.apps, 'large-', 10, LARGE);
    const callers = await Callers.start(swarm.apps.slice(0, 2), [
      { prefix: 'counter-', names, perSecond: 2_000 },
      { prefix: 'large-', names: 10, perSecond: 200 },
    ]);
    const newcomer = await swarm.add();
    await settle(swarm, newcomer, { 'counter-': names, 'large-': 10 });
    expect((await newcomer.ask<string[]>('hosted')).length).toBeGreaterThan(names / 8);
    await expectNothingLost(swarm.apps[0]!, await callers.stop());
    expect(await swarm.all('misplaced', 'counter-', names)).toEqual([0, 0, 0, 0]);
    await expectEveryNameOnce(swarm, names + 10);
  });

  it('moves workers off a process on SIGTERM without losing state', async () => {
    swarm = await AppSwarm.boot(3, { app: 'load.app', env: PATIENT_ENV });
    await register(swarm.apps, 'counter-', names, SMALL);
    const [first, second, leaver] = swarm.apps as [AppProcess, AppProcess, AppProcess];
    const workers = (await leaver.ask<string[]>('hosted')).length;
    expect(workers).toBeGreaterThan(names / 5);
    const callers = await Callers.start([first, second], [{ prefix: 'counter-', names, perSecond: 2_000 }]);
    expectDrained(await swarm.terminate(leaver), workers);
    await settle(swarm, first, { 'counter-': names });
    await expectNothingLost(first, await callers.stop());
    await expectEveryNameOnce(swarm, names);
  });
});

it('loses no state during a rolling restart under load', async () => {
  const names = 2_000;
  swarm = await AppSwarm.boot(3, { app: 'load.app', env: PATIENT_ENV });
  const caller = await swarm.add({ HOSTING: 'false' });
  const old = swarm.apps.filter((app) => app !== caller);
  await register(old, 'counter-', names, SMALL);
  const callers = await Callers.start([caller], [{ prefix: 'counter-', names, perSecond: 2_000 }]);
  for (const app of old) {
    const workers = (await app.ask<string[]>('hosted')).length;
    expectDrained(await swarm.terminate(app), workers);
    await swarm.add();
    await settle(swarm, caller, { 'counter-': names });
  }
  const report = await callers.stop();
  console.log(
    `rolling restart of three: ${report.failed} of ${report.calls} calls failed,` +
      ` longest wait ${ms(report.worstMs)} (${report.worstName})`,
  );
  await expectNothingLost(caller, report);
  expect(await caller.ask('hosted')).toEqual([]);
  await expectEveryNameOnce(swarm, names);
});

it.each(combinations(['http', 'hybrid'], 'hybrid'))(
  'hands off all workers on SIGTERM in a "%s" application',
  async (KIND) => {
    const names = 100;
    swarm = await AppSwarm.boot(2, { app: 'load.app', env: { ...PATIENT_ENV, KIND } });
    await register(swarm.apps, 'counter-', names, SMALL);
    const [survivor, leaver] = swarm.apps as [AppProcess, AppProcess];
    const callers = await Callers.start([survivor], [{ prefix: 'counter-', names, perSecond: 1_000 }]);
    const workers = (await leaver.ask<string[]>('hosted')).length;
    expect(workers).toBeGreaterThan(0);
    expectDrained(await swarm.terminate(leaver), workers);
    await expectNothingLost(survivor, await callers.stop());
    await expectEveryNameOnce(swarm, names);
  },
);

it('keeps exactly one activation of each worker if the target is killed during a rebalance', async () => {
  const names = 3_000;
  swarm = await AppSwarm.boot(3, { app: 'load.app', env: PATIENT_ENV });
  const survivors = [...swarm.apps];
  // Slow down the moves, so that most are still pending when the target is killed.
  await register(survivors, 'counter-', names, { ...SMALL, unpackMs: 20 });
  const callers = await Callers.start(survivors.slice(0, 1), [
    { prefix: 'counter-', names, perSecond: 2_000 },
  ]);
  const victim = await swarm.add();
  await victim.ask('arrivals', 300);
  await swarm.kill(victim);
  await waitUntil(
    async () => (await swarm.all<string[]>('nodes')).every((nodes) => nodes.length === 3),
    'the killed process is gone',
  );
  await settle(swarm, survivors[0]!, { 'counter-': names });
  const { acknowledged, failed, calls } = await callers.stop();

  const totals = await survivors[0]!.ask<number[]>('totals', 'counter-', names);
  const lost = totals.filter((total, index) => total < (acknowledged.get('counter-')?.[index] ?? 0));
  const moves = await swarm.all<Record<string, number>>('counters');
  const moved = moves.reduce((sum, counters) => sum + (counters['worker-moved'] ?? 0), 0);
  console.log(
    `killed while joining: ${moved} workers had moved to it, ${lost.length} lost state,` +
      ` ${failed} of ${calls} calls failed`,
  );
  // Workers that hadn't moved yet keep their state.
  expect(moved).toBeGreaterThan(0);
  expect(lost.length).toBeLessThanOrEqual(moved);
  await expectEveryNameOnce(swarm, names);
});
