// A new node keeps its group messages until it has searched the store. It finds some members long before the search ends.
import { expect, it } from 'vitest';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { outcomeOf, partsOf } from '../harness/notebook.js';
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

it('sends a found member the kept messages of all its groups before any later one', async () => {
  const { kernel, handled, find, finish } = await restart();
  expect([kernel.publish('a', 'note', '1'), kernel.publish('b', 'note', '2')]).toEqual([0, 0]);
  await find();
  expect(kernel.publish('b', 'note', '3')).toBe(1);
  kernel.cast('lamp', callOf('4'));
  await finish();
  expect(handled).toEqual(['1', '2', '3', '4']);
});

it.each([true, false])(
  'reaches a member that leaves during the search (found by it: %s)',
  async (isFound) => {
    const { swarm, kernel, handled, find, finish } = await restart();
    kernel.publish('a', 'note', '1');
    const called = kernel.multiCall('a', callOf('2'));
    if (isFound) await find();
    await swarm.settle(kernel.leaveGroup('a', 'lamp'));
    kernel.publish('a', 'note', 'too late');
    await finish();
    expect([handled, await called]).toMatchObject([['1', '2'], [{ row: { name: 'lamp' }, value: 2 }]]);
  },
);

it('reaches a found member although the search outlasts the message', async () => {
  const { swarm, kernel, handled, find } = await restart();
  kernel.publish('a', 'note', '1');
  await find();
  await swarm.advance(20_000);
  expect(handled).toEqual(['1']);
});

it("doesn't send a new member the messages from before its join", async () => {
  const { swarm, kernel, handled, find, finish } = await restart();
  await find();
  kernel.publish('c', 'note', 'too early');
  kernel.publish('a', 'note', '1');
  await swarm.settle(kernel.joinGroup('c', 'lamp'));
  kernel.publish('c', 'note', '2');
  await finish();
  expect(handled).toEqual(['1', '2']);
});

it.each([
  [60_000, ['1']],
  [3_700_000, []],
])('keeps a publish for an hour at most, if the search takes %d ms', async (ms, expected) => {
  const { swarm, kernel, handled, finish } = await restart();
  // The sweep would wake the member before the search finds it.
  partsOf({ kernel }).memberSweep!.sweep = () => Promise.resolve();
  kernel.publish('a', 'note', '1');
  await swarm.advance(ms);
  await finish();
  expect(handled).toEqual(expected);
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

it.each([
  [30_000, ['1', '2'], []],
  [75_000, [], ['lamp', 'lamp']],
])('keeps publishes for a minute at most, if a member wakes after %d ms', async (ms, ...expected) => {
  const { swarm, handled, dropped, unblock } = await publishToSlowMember();
  await swarm.advance(ms);
  unblock();
  await swarm.advance(30_000);
  expect([handled, dropped]).toEqual(expected);
});

it('reports how long a dropped publish has waited', async () => {
  const { swarm, kernel } = await publishToSlowMember();
  const reasons: string[] = [];
  kernel.onEvent((event) => void (event.type === 'message-dropped' && reasons.push(event.reason)));
  await swarm.advance(75_000);
  expect(reasons[0]).toMatch(/ 6\d{4} ms/);
});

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

it.each([
  [2, ['1']],
  [5, []],
])('keeps a publish unless the search keeps timing out (%d times)', async (count, expected) => {
  const { swarm, kernel, handled, finish } = await restart(count);
  partsOf({ kernel }).memberSweep!.sweep = () => Promise.resolve();
  kernel.publish('a', 'note', '1');
  await finish();
  await swarm.advance(40_000);
  expect(handled).toEqual(expected);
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

/** Like `publishToSlowMember`. `betweenWakes` waits until a start has timed out, and lets the next one succeed. */
async function pausingMember() {
  const member = await publishToSlowMember();
  const betweenWakes = async (): Promise<void> => {
    while (!partsOf(member).router['pausedWakes'].has('lamp')) await member.swarm.advance(10);
    member.unblock();
  };
  return { ...member, betweenWakes };
}

it.each(['during', 'after'])("doesn't give a successor a group call from %s a failed wake", async (when) => {
  const { swarm, kernel, handled, betweenWakes } = await pausingMember();
  if (when === 'after') await betweenWakes();
  const called = kernel.multiCall('a', { ...callOf('old'), timeoutMs: 60_000 });
  await betweenWakes();
  await swarm.settle(kernel.unregister('lamp').then(() => kernel.register('lamp', 'Member', undefined, {})));
  expect([await swarm.settle(called), handled]).toMatchObject([[{ error: { statusCode: 404 } }], []]);
});

it.each(['call', 'cast'] as const)("doesn't recreate a deleted member for an expired %s", async (kind) => {
  const { swarm, kernel, betweenWakes } = await pausingMember();
  const message = { ...callOf('old'), timeoutMs: 50, starter };
  if (kind === 'cast') kernel.cast('lamp', message);
  await betweenWakes();
  if (kind === 'call') await swarm.settle(outcomeOf(kernel.call('lamp', message)));
  expect(await swarm.settle(kernel.unregister('lamp'))).toBe(true);
  await swarm.advance(30_000);
  expect(partsOf({ kernel }).index.get('lamp')).toBeUndefined();
});

it("doesn't delay a successor for the pause between its predecessor's wakes", async () => {
  const { swarm, kernel, betweenWakes } = await pausingMember();
  await betweenWakes();
  const pausedAt = swarm.now;
  await swarm.settle(kernel.leaveGroup('b', 'lamp'));
  await swarm.settle(kernel.unregister('lamp'));
  await swarm.settle(kernel.call('lamp', { ...callOf('new'), starter }));
  expect(swarm.now - pausedAt).toBeLessThan(500);
});
