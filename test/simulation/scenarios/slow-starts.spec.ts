// A worker's start takes more than half of a call's timeout, so no call may have to wait for two of them (guarantee P5).
import { expect, it } from 'vitest';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { namesWhere, type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';

const START_MS = 3_000;

async function threeNodes() {
  const world = { failsOnce: '', failsAfterMs: 500, handlerMs: 0, stateBytes: 0 };
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    seed: 1,
    latencyMs: () => 1,
    definitions: () => new Map([['Slow', type]]),
  });
  const sleep = (ms: number) =>
    new Promise<void>((resolve) => void swarm.scheduler.schedule(swarm.now + ms, resolve));
  const type = workerType('Slow', {
    isReplicated: true,
    fields: [
      { key: 'count', name: 'count' },
      { key: 'text', name: 'text' },
    ],
    create: () => ({ count: 0, text: 'x'.repeat(world.stateBytes) }),
    async start(_, { name }) {
      if (world.failsOnce !== name) return sleep(START_MS);
      world.failsOnce = '';
      await sleep(world.failsAfterMs);
      throw new Error('a dependency is down');
    },
    handler: () => ({
      accepts: 'message',
      invoke: (slow) => sleep(world.handlerMs).then(() => ++(slow as { count: number }).count),
    }),
  });
  await swarm.form(3);
  const [host, , caller] = swarm.nodes as [SimulatedNode, SimulatedNode, SimulatedNode];
  const register = (name: string) => caller.kernel.register(name, 'Slow', undefined, {});
  const call = (name: string, { kernel } = caller) =>
    kernel.call(name, { pattern: 'add', data: undefined, timeoutMs: 5_000, chain: [] });
  return { swarm, world, host, caller, register, call };
}

const onFirstNode = (count: number) =>
  namesWhere(count, (home) => home(7000, 7001, 7002) === 7000 && home(7001, 7002) === 7001);
const [NAME] = onFirstNode(1) as [string];

it('serves the calls that have waited for a first start before the worker moves', async () => {
  const { swarm, host, register, call } = await threeNodes();
  const registered = register(NAME);
  await swarm.advance(100);
  const [reply] = await swarm.settle(Promise.all([call(NAME), registered, swarm.stop(host)]));
  expect(reply).toBe(1);
});

it('serves the calls that have waited for a start before the worker restarts', async () => {
  const { swarm, host, register, call } = await threeNodes();
  const registered = register(NAME);
  await swarm.advance(100);
  const [reply] = await swarm.settle(Promise.all([call(NAME), registered, host.kernel.restart(NAME)]));
  expect(reply).toBe(1);
});

it('works off the calls that have waited for a start before the worker moves', async () => {
  const { swarm, world, host, register, call } = await threeNodes();
  world.handlerMs = 200;
  const registered = register(NAME);
  await swarm.advance(100);
  const calls = Promise.all([1, 2, 3, 4].map(() => call(NAME)));
  const [replies] = await swarm.settle(Promise.all([calls, registered, swarm.stop(host)]));
  expect(replies).toEqual([1, 2, 3, 4]);
});

it("doesn't cancel a move that calls have waited for, to restart the worker", async () => {
  const { swarm, caller, register, call } = await threeNodes();
  const [name] = namesWhere(1, (home) => home(7000, 7001, 7002, 7003) === 7003) as [string];
  await swarm.settle(register(name));
  await swarm.advance(1_000);
  swarm.boot();
  await swarm.scheduler.runUntil(() => swarm.ownRows(name).length === 2, 10_000);
  const reply = call(name);
  await swarm.advance(START_MS - 500);
  expect(await swarm.settle(Promise.all([reply, caller.kernel.restart(name)]))).toEqual([1, true]);
});

it("begins no move that can't finish before the drain's deadline", async () => {
  const { swarm, host, register, call } = await threeNodes();
  const names = onFirstNode(200);
  await swarm.settle(Promise.all(names.map(register)));
  await swarm.advance(1_000);
  const drained = host.kernel.drain({ timeoutMs: 3 * START_MS });
  await swarm.advance(2 * START_MS + 1_000);
  const [replies] = await swarm.settle(Promise.all([Promise.all(names.map((name) => call(name))), drained]));
  expect(new Set(replies)).toEqual(new Set([1]));
});

it("keeps a node's calls in order if a move fails after its source has crashed", async () => {
  const { swarm, world, host, register, call } = await threeNodes();
  const [name] = namesWhere(
    1,
    (home) => home(7000, 7001, 7002) === 7000 && home(7001, 7002) === 7001 && home(7001, 7002, 7003) === 7003,
  ) as [string];
  await swarm.settle(register(name));
  await swarm.advance(1_000);
  Object.assign(world, { failsOnce: name, failsAfterMs: 4_500 });
  void swarm.stop(host);
  await swarm.advance(100);
  swarm.crash(host);
  const { node: owner } = swarm.boot();
  await swarm.advance(4_000);
  const first = call(name, owner);
  await swarm.advance(2_000);
  expect(await swarm.settle(Promise.all([first, call(name, owner)]))).toEqual([1, 2]);
});

it('hands off a worker first if its restart fails during a long drain', async () => {
  const { swarm, world, host, caller, register, call } = await threeNodes();
  await swarm.settle(Promise.all(onFirstNode(200).map(register)));
  await swarm.advance(1_000);
  world.failsOnce = NAME;
  const restarted = caller.kernel.restart(NAME);
  await swarm.advance(100);
  const [reply] = await swarm.settle(Promise.all([call(NAME), restarted, swarm.stop(host)]));
  expect(reply).toBe(1);
});

it('hands off a worker first if its restart is requested during a long drain', async () => {
  const { swarm, host, caller, register } = await threeNodes();
  const names = onFirstNode(1_000);
  await swarm.settle(Promise.all(names.map(register)));
  await swarm.advance(1_000);
  const drained = host.kernel.drain({ timeoutMs: 120_000 });
  await swarm.advance(100);
  expect(await swarm.settle(caller.kernel.restart(names.at(-1)!))).toBe(true);
  expect(swarm.ownRows(names.at(-2)!)).toMatchObject([{ node: host.key }]);
  await swarm.settle(drained);
});

it.each([
  ['small', 1_000, 0],
  ['large', 30, 300_000],
])('hands off a large worker before other %s ones if its restart is requested', async (_, count, bytes) => {
  const { swarm, world, host, caller, register } = await threeNodes();
  const [large, last, ...others] = onFirstNode(count) as [string, string, ...string[]];
  world.stateBytes = bytes;
  await swarm.settle(Promise.all(others.map(register)));
  world.stateBytes = 300_000;
  await swarm.settle(register(large));
  // The last worker finds the queue empty, so it doesn't wait even if it's large.
  await swarm.settle(register(last));
  await swarm.advance(1_000);
  const drained = host.kernel.drain({ timeoutMs: 120_000 });
  await swarm.advance(100);
  expect(await swarm.settle(caller.kernel.restart(large))).toBe(true);
  expect(swarm.ownRows(others.at(-1)!)).toMatchObject([{ node: host.key }]);
  await swarm.settle(drained);
});
