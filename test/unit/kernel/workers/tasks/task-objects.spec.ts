// A task keeps using an object that it has put into the state. That must end the same way with and without a replay.
import { describe, expect, it } from 'vitest';
import type { TaskContext } from '../../../../../lib/kernel/workers/api/task-context.interface.js';
import { gate } from '../support/host.js';
import { type Clerk, clerkWith, SETTLE_MS } from '../support/task-worker.js';

type Worker = Awaited<ReturnType<typeof clerkWith>>;
type Put = (task: TaskContext, change: () => void) => Promise<unknown>;

const PUTS: Record<string, Put> = {
  'an update': (task, change) => task.update('put', change),
  "a step's withState": (task, change) => task.step('put', ({ withState }) => withState(change)),
};

/** Each returns a value, and a function that changes it. */
const VALUES: Record<string, () => [unknown, () => unknown]> = {
  object: (value = { cents: 0 }) => [value, () => (value.cents = 1999)],
  'nested array': (items: number[] = []) => [Object.freeze({ items }), () => items.push(1)],
  Map: (value = new Map<string, number>()) => [value, () => value.set('a', 1)],
  "Map's value": (item = { cents: 0 }) => [new Map([['a', item]]), () => item.cents++],
  "Set's member": (item = { cents: 0 }) => [new Set([item]), () => item.cents++],
  Date: (value = new Date(0)) => [value, () => value.setTime(1)],
  Buffer: (value = Buffer.alloc(1)) => [value, () => value.fill(1)],
  'typed array': (value = new Float64Array(1)) => [value, () => value.fill(1)],
};

/** Runs a task twice, once with a crash in its slow step. Returns both states. */
async function outcomesOf(
  job: (task: TaskContext, clerk: Clerk, slow: () => Promise<unknown>) => Promise<unknown>,
  meanwhile?: (worker: Worker) => Promise<unknown>,
) {
  const outcomes = [];
  for (const crashes of [false, true]) {
    const { wait, open } = gate();
    const worker = await clerkWith((task, clerk) => job(task, clerk, () => task.step('slow', () => wait)));
    await worker.begin();
    if (crashes) await worker.crash();
    await meanwhile?.(worker);
    open();
    await worker.advance(SETTLE_MS);
    expect([worker.savedTasks(), worker.reasons()]).toEqual([[], []]);
    const { notes, log } = worker.saved();
    outcomes.push({ notes, log });
  }
  return outcomes;
}

describe.each(Object.entries(PUTS))('an object from %s', (_, put) => {
  it.each(Object.entries(VALUES))("keeps the task's changes out of the state: %s", async (__, create) => {
    const outcomes = await outcomesOf(async (task, clerk, slow) => {
      const [value, change] = create();
      await put(task, () => void clerk.log.push((clerk.notes = value)));
      await slow();
      await task.update('change', () => void change());
    });
    const [value] = create();
    expect(outcomes).toEqual(Array.from({ length: 2 }, () => ({ notes: value, log: [value] })));
  });

  it("keeps a handler's changes out of the task", async () => {
    const outcomes = await outcomesOf(
      async (task, clerk, slow) => {
        const order = { cents: 0 };
        await put(task, () => void (clerk.notes = order));
        await slow();
        await task.update('log', () => clerk.log.push(order.cents));
      },
      (worker) => worker.run((clerk) => Object.assign(clerk.notes!, { cents: 5 })),
    );
    expect(outcomes).toEqual(Array.from({ length: 2 }, () => ({ notes: { cents: 5 }, log: [0] })));
  });
});

it('keeps the sharing within the state, and with an index in an unmarked field', async () => {
  const index = new Map<string, unknown>();
  const worker = await clerkWith((task, clerk) =>
    task.update('add', () => {
      const order = { first: clerk.log[0] };
      clerk.log.push((clerk.notes = order));
      index.set('order', order).set('last', NaN);
    }),
  );
  const first = {};
  await worker.run((clerk) => void Object.assign(clerk, { index }).log.push(first));
  const clerk = worker.host.instanceOf('lamp') as Clerk;
  const { log } = clerk;
  await worker.begin();
  expect(clerk.log).toBe(log);
  expect(log[1]).toBe(clerk.notes);
  expect((clerk.notes as { first: unknown }).first).toBe(first);
  expect(index.get('order')).toBe(clerk.notes);
  expect([...index.keys()]).toEqual(['order', 'last']);
});

it('lets a step keep using its object until it ends', async () => {
  const worker = await clerkWith((task, clerk) =>
    task.step('stream', async ({ withState }) => {
      const message = { text: '' };
      await withState(() => void clerk.log.push(message));
      for (const word of ['a', 'b']) await withState(() => void (message.text += word));
    }),
  );
  await worker.begin();
  expect(worker.saved().log).toEqual([{ text: 'ab' }]);
});

it('leaves an instance in a packed field as it is', async () => {
  class Tags extends Set<string> {}
  const tags = new Tags(['a']);
  const worker = await clerkWith((task, clerk) => task.update('put', () => void (clerk.notes = { tags })), {
    fields: [{ key: 'notes', name: 'notes', pack: (notes) => [...(notes as { tags: Tags }).tags] }],
  });
  await worker.begin();
  expect(((worker.host.instanceOf('lamp') as Clerk).notes as { tags: Tags }).tags).toBe(tags);
});
