// A single node has no peer to remember which worker crashed it, so the store does.
import { expect, it } from 'vitest';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { outcomeOf } from '../harness/notebook.js';
import { SimulatedSwarm, type SimulationOptions } from '../harness/simulated-swarm.js';

const BLOCKED = 'ERR_SWARM_NO_NODE_AVAILABLE';
const REF = { missing: { type: 'Lamp', args: undefined } };

/** Starts one node with the stored workers "bad" and "good". */
async function startLamps(options: Partial<SimulationOptions> = {}) {
  const lamps = new Map<string, { level: number }>();
  const starts: string[] = [];
  const lamp = workerType('Lamp', {
    ...{ isStored: true, fields: [{ key: 'level', name: 'level' }] },
    create: () => ({ level: 0 }),
    start(instance, { name }) {
      starts.push(name);
      lamps.set(name, instance as { level: number });
    },
    handler: (pattern) => ({
      accepts: 'message',
      invoke(instance, _data, { worker }) {
        const own = instance as { level: number };
        if (pattern === 'join') return worker.join('lamps');
        return pattern === 'raise' ? ++own.level : own.level;
      },
    }),
  });
  const definitions = () => new Map([['Lamp', lamp]]);
  const swarm = new SimulatedSwarm({ seed: 1, hasDatabase: true, definitions, ...options });
  await swarm.form(1);
  const node = () => swarm.alive.at(-1)!;
  const send = (name: string, pattern: string, starter?: typeof REF) =>
    outcomeOf(node().kernel.call(name, { pattern, data: undefined, timeoutMs: 15_000, chain: [], starter }));
  const call = (...args: Parameters<typeof send>) => swarm.settle(send(...args));
  const saveCrash = (name: string) => {
    node().kernel.reportUncaughtError(name, new Error('nobody catches this'));
    return node().kernel.saveCrash(name);
  };
  /** Ends the process, and starts the next one. */
  const reboot = async () => {
    swarm.crash(node());
    starts.length = 0;
    await swarm.settle(swarm.boot(7000).started);
  };
  const crashBy = async (...names: string[]) => {
    await swarm.settle(names.map(saveCrash)[0]!);
    await reboot();
  };
  const block = async () => {
    await crashBy('bad');
    await call('bad', 'read');
    await crashBy('bad');
  };
  for (const name of ['bad', 'good']) await call(name, 'raise', REF);
  return { swarm, lamps, starts, node, send, call, saveCrash, reboot, crashBy, block };
}

it('delays a worker for ten seconds after its first crash, and no other', async () => {
  const { swarm, call, crashBy } = await startLamps();
  const crashedAt = swarm.now;
  await crashBy('bad');
  expect(await call('good', 'read')).toBe(1);
  expect(swarm.now - crashedAt).toBeLessThan(5_000);
  expect(await call('bad', 'read')).toBe(1);
  expect(swarm.now - crashedAt).toBeGreaterThan(9_900);
});

it.each([undefined, REF])('blocks a worker after its second crash (starter: %o)', async (starter) => {
  const { starts, call, block } = await startLamps();
  await block();
  expect([await call('bad', 'read', starter), await call('good', 'read')]).toEqual([BLOCKED, 1]);
  expect(starts).toEqual(['good']);
});

it('keeps a group member blocked at each boot, and reports that', async () => {
  const { swarm, starts, call, reboot, block } = await startLamps();
  for (const name of ['bad', 'good']) await call(name, 'join');
  await block();
  await reboot();
  await swarm.advance(30_000);
  expect(starts).toEqual(['good']);
  expect(swarm.story.join('\n')).toMatch(/"bad" is blocked: it crashed 2 processes .*nobody catches this/);
});

it('counts every worker that throws before the process exits', async () => {
  const { call, crashBy } = await startLamps();
  for (let crashes = 0; crashes < 2; crashes++) {
    for (const name of ['bad', 'good']) await call(name, 'read');
    await crashBy('bad', 'good');
  }
  expect([await call('bad', 'read'), await call('good', 'read')]).toEqual([BLOCKED, BLOCKED]);
});

it('retries a blocked worker after an hour', async () => {
  const { swarm, call, block } = await startLamps({
    kernel: { heartbeatMs: 30_000, suspectAfterMs: 90_000 },
  });
  await block();
  expect(await call('bad', 'read')).toBe(BLOCKED);
  await swarm.advance(3_600_000);
  expect(await call('bad', 'read')).toBe(1);
});

it.each([true, false])('lets restart() clear the record for good (asleep: %s)', async (isAsleep) => {
  const { swarm, node, call, reboot, block } = await startLamps();
  await block();
  if (!isAsleep) await call('bad', 'read');
  expect(await swarm.settle(node().kernel.restart('bad'))).toBe(true);
  await reboot();
  expect(await call('bad', 'read')).toBe(1);
});

it("doesn't block the next worker with that name", async () => {
  const { swarm, node, call, block } = await startLamps();
  await block();
  await call('bad', 'read');
  expect(await swarm.settle(node().kernel.unregister('bad'))).toBe(true);
  expect(await call('bad', 'read', REF)).toBe(0);
});

it("doesn't save a change that the error has interrupted", async () => {
  const { swarm, lamps, send, call, saveCrash, reboot } = await startLamps();
  lamps.get('bad')!.level = 99;
  const saved = saveCrash('bad')!;
  void send('bad', 'raise');
  await swarm.settle(saved);
  await reboot();
  expect(await call('bad', 'read')).toBeLessThan(99);
});

it('lets the process exit after two seconds if the store is unavailable', async () => {
  const { swarm, node, saveCrash } = await startLamps();
  const crashedAt = swarm.now;
  swarm.database.unreachable.add(node().key);
  await swarm.settle(saveCrash('bad')!);
  expect(swarm.now - crashedAt).toBeLessThanOrEqual(2_000);
  expect(swarm.story.join('\n')).toContain("that couldn't be saved");
});

it("doesn't delay the exit of a node that has a peer", async () => {
  const { swarm, node } = await startLamps();
  await swarm.settle(swarm.boot().started);
  await swarm.advance(2_000);
  const { kernel } = swarm.nodes.find((one) => one.kernel.self.id === node().kernel.lookup('bad')?.node)!;
  kernel.reportUncaughtError('bad', new Error('nobody catches this'));
  expect(kernel.saveCrash('bad')).toBeUndefined();
});

it('leaves a store that the previous release opens', async () => {
  const { call, block } = await startLamps({ isReleased: (index) => index === 2 });
  await block();
  expect([await call('good', 'read'), await call('bad', 'read')]).toEqual([1, BLOCKED]);
});
