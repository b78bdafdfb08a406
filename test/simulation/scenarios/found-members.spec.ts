// A new node keeps its group messages until it has searched the store. It finds some members long before the search ends.
import { expect, it } from 'vitest';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { partsOf } from '../harness/notebook.js';
import { SimulatedSwarm } from '../harness/simulated-swarm.js';

const callOf = (data: string) => ({ pattern: 'note', data, timeoutMs: 15_000, chain: [] });
const starter = { missing: { type: 'Member', args: undefined } };

/** Restarts the host of a worker in the groups "a" and "b". The search waits for `find`, and then for `finish`. */
async function restart(timeouts = 0) {
  const handled: unknown[] = [];
  const member = workerType('Member', {
    fields: [{ key: 'count', name: 'count' }],
    isStored: true,
    create: () => ({ count: 0 }),
    handler: () => ({
      accepts: 'message',
      invoke: (instance, data) => ((instance as { count: number }).count = handled.push(data)),
    }),
  });
  const swarm = new SimulatedSwarm({
    seed: 1,
    hasDatabase: true,
    definitions: () => new Map([['Member', member]]),
  });
  await swarm.form(1);
  const first = swarm.nodes[0]!;
  await swarm.settle(first.kernel.register('lamp', 'Member', undefined, {}));
  await swarm.settle(first.kernel.call('lamp', callOf('first')));
  for (const group of ['a', 'b']) await swarm.settle(first.kernel.joinGroup(group, 'lamp'));
  await swarm.settle(swarm.stop(first));
  handled.length = 0;

  const { node, started } = swarm.boot();
  const storedMembers = partsOf(node).storedMembers!;
  const marked = storedMembers.marked.bind(storedMembers);
  const open: Array<() => void> = [];
  const gates = [1, 2].map(() => new Promise<void>((resolve) => void open.push(resolve)));
  storedMembers.marked = async function* (types) {
    await gates[0];
    if (timeouts-- > 0)
      await new Promise((_, reject) =>
        partsOf(node).runtime.after(5_000, () => reject(new Error('no reply'))),
      );
    yield* marked(types);
    await gates[1];
  };
  await swarm.settle(started);
  const pass = (count: number, ms: number) => {
    for (const resolve of open.slice(0, count)) resolve();
    return swarm.advance(ms);
  };
  return { swarm, kernel: node.kernel, handled, find: () => pass(1, 50), finish: () => pass(2, 2_000) };
}

it('reaches a found member although the search outlasts the message', async () => {
  const { swarm, kernel, handled, find } = await restart();
  kernel.publish('a', 'note', '1');
  await find();
  await swarm.advance(20_000);
  expect(handled).toEqual(['1']);
});

/** Publishes twice to a member whose starts hang until `unblock`. */
async function publishToSlowMember() {
  const { swarm, kernel, handled, finish } = await restart();
  const dropped: unknown[] = [];
  kernel.onEvent((event) => void (event.type === 'message-dropped' && dropped.push(event.name)));
  const { durability } = partsOf({ kernel });
  const start = durability.start.bind(durability);
  durability.start = () => new Promise(() => undefined);
  for (const note of ['1', '2']) kernel.publish('a', 'note', note);
  await finish();
  return { swarm, kernel, handled, dropped, unblock: () => (durability.start = start) };
}

it("doesn't wait that long for a member while its node is leaving", async () => {
  const { swarm, dropped } = await publishToSlowMember();
  partsOf(swarm.nodes.at(-1)!).membership.announce('leaving');
  await swarm.advance(4_000);
  expect(dropped).toEqual(['lamp', 'lamp']);
});

it.each([3_000, 14_000, 25_000])('unregisters a member whose starts have hung for %d ms', async (ms) => {
  const { swarm, kernel, dropped } = await publishToSlowMember();
  await swarm.advance(ms);
  expect(await swarm.settle(kernel.unregister('lamp'))).toBe(true);
  await swarm.advance(5_000);
  expect(dropped).toEqual(['lamp', 'lamp']);
});

it("gives a deleted member's successor only its own messages, without a delay", async () => {
  const { swarm, kernel, handled, dropped, unblock } = await publishToSlowMember();
  await swarm.settle(kernel.unregister('lamp'));
  unblock();
  const deletedAt = swarm.now;
  await swarm.settle(kernel.call('lamp', { ...callOf('new'), starter }));
  expect(swarm.now - deletedAt).toBeLessThan(500);
  expect([handled, dropped]).toEqual([['new'], ['lamp', 'lamp']]);
});
