import { afterEach, expect, it } from 'vitest';
import { AppSwarm } from '../support/app-swarm.js';

let swarm: AppSwarm;

afterEach(() => swarm.end());

it('leaves no timers, watchers, or sockets after app.close()', async () => {
  swarm = await AppSwarm.boot(2);
  const [app] = swarm.apps;
  await app!.ask('registerMany', 'worker-', 0, 100);
  await app!.ask('close');
  const resources = await app!.ask<string[]>('resources');
  // Only the test's IPC channel should remain.
  expect(resources.filter((resource) => /tcp|timeout|immediate|fsevent/i.test(resource))).toEqual([]);
  await app!.release();
});

it('uses less than 1 KB of heap per worker for 100,000 workers', async () => {
  const names = 100_000;
  swarm = await AppSwarm.boot(1, { execArgv: ['--expose-gc'] });
  const [app] = swarm.apps;
  const before = await app!.ask<number>('heapUsed');
  await app!.ask('registerMany', 'device-', 0, names);
  const perName = ((await app!.ask<number>('heapUsed')) - before) / names;
  console.log(`${perName.toFixed(0)} bytes per name`);
  expect(perName).toBeLessThan(1_000);
});
