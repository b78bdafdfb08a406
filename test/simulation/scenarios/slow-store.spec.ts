// A database at or beyond its capacity keeps doing useful work, and isn't mistaken for one that is down.
import { describe, expect, it } from 'vitest';
import type { SwarmEvent } from '../../../lib/common/events/index.js';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { SimulatedSwarm } from '../harness/simulated-swarm.js';

const PATIENT_MS = 120_000;

interface Cart {
  items: number;
  note: string;
}

function cart(noteLength: number): WorkerDefinition {
  return {
    type: 'Cart',
    concurrency: 1,
    mailboxLimit: undefined,
    isStored: true,
    fields: ['items', 'note'].map((key) => ({ key, name: key })),
    create: (): Cart => ({ items: 0, note: 'x'.repeat(noteLength) }),
    handler: (pattern) => ({
      accepts: 'message',
      invoke: (worker) => (pattern === 'add' ? ++(worker as Cart).items : (worker as Cart).items),
    }),
  };
}

/** Starts workers that have one item each. */
async function shop(workers: number, { nodes = 1, noteLength = 0 } = {}) {
  const definitions = new Map([['Cart', cart(noteLength)]]);
  const swarm = new SimulatedSwarm({ seed: 1, hasDatabase: true, definitions: () => definitions });
  const names = Array.from({ length: workers }, (_, index) => `cart-${index}`);
  const events: Array<SwarmEvent['type']> = [];
  const form = async (): Promise<void> => {
    await swarm.form(nodes);
    for (const { kernel } of swarm.alive)
      kernel.onEvent(({ type }) => void (/^store-|unfit|moved|lost/.test(type) && events.push(type)));
  };
  /** Resolves to the reply, or to `undefined` if the call fails. */
  const call = (name: string, pattern: 'add' | 'count', timeoutMs?: number): Promise<unknown> => {
    const starter = { missing: { type: 'Cart', args: undefined } };
    return swarm.alive[0]!.kernel.call(name, {
      pattern,
      data: undefined,
      timeoutMs,
      chain: [],
      starter,
    }).catch(() => undefined);
  };
  const callAll = (pattern: 'add' | 'count'): Promise<unknown[]> =>
    Promise.all(names.map((name) => call(name, pattern, PATIENT_MS)));
  let next = 0;
  /** Changes the workers in turn at a steady rate. Resolves to a list that each call adds its success to when it ends. */
  const offer = async (perSecond: number, seconds: number): Promise<boolean[]> => {
    const outcomes: boolean[] = [];
    for (let step = 0; step < 10 * seconds; step++) {
      for (let sent = 0; sent < perSecond / 10; sent++)
        void call(names[next++ % workers]!, 'add').then((reply) => outcomes.push(reply !== undefined));
      await swarm.advance(100);
    }
    return outcomes;
  };
  await form();
  await swarm.settle(callAll('add'));
  swarm.database.savedRows = 0;
  return { swarm, database: swarm.database, names, events, form, call, callAll, offer };
}

describe('a burst of changes that takes longer than the timeout of a statement', () => {
  it('is written once, and is no outage', async () => {
    const { swarm, database, names, events, callAll } = await shop(2_000);
    database.costMs.row = 4;
    expect(await swarm.settle(callAll('add'), 8_500)).toEqual(names.map(() => 2));
    expect([database.savedRows, events]).toEqual([names.length, []]);
  });

  it('continues in smaller statements if the first ones time out', async () => {
    const { swarm, database, names, events, callAll } = await shop(500);
    database.costMs.row = 14;
    expect(await swarm.settle(callAll('add'), 15_000)).toEqual(names.map(() => 2));
    expect(events).toEqual([]);
  });

  it('is an outage if the smaller statements time out too, although the database replies to others', async () => {
    const { swarm, database, events, callAll } = await shop(100);
    database.costMs.row = 60_000;
    void callAll('add');
    await swarm.advance(10_500);
    expect(events[0]).toBe('store-unavailable');
  });

  it('moves no workers, and holds up no claim check or deletion', async () => {
    const { swarm, database, events, call, callAll } = await shop(1_500, { nodes: 2 });
    await swarm.settle(Promise.all([call('read', 'add'), call('deleted', 'add')]));
    database.costMs.row = 4;
    const burst = callAll('add');
    await swarm.advance(1_500);
    const others = [call('read', 'count'), swarm.alive[0]!.kernel.unregister('deleted')];
    expect(await swarm.settle(Promise.all(others), 100)).toEqual([1, true]);
    expect(await swarm.settle(burst, 10_000)).not.toContain(undefined);
    expect(events).toEqual([]);
  });
});

describe('steady changes on a database that saves 100 rows a second', () => {
  it('succeed again within 5 s of a stall of 15 s', async () => {
    const { swarm, database, events, offer } = await shop(2_000);
    database.costMs.row = 10;
    const resume = database.stall(swarm.alive[0]!.key);
    await offer(50, 15);
    resume();
    await offer(50, 5);
    const outcomes = await offer(50, 25);
    await swarm.advance(5_000);
    expect(outcomes.filter((isOk) => !isOk).length).toBeLessThan(0.02 * outcomes.length);
    expect(events).toEqual(['store-unavailable', 'store-recovered']);
    expect(swarm.alive[0]!.kernel.monitor.vitals().store?.unsaved).toBe(0);
  });

  it('keep most of that rate at twice the load, and the oldest changes are saved too', async () => {
    const { swarm, database, events, call, offer } = await shop(1_500);
    await swarm.settle(call('patient', 'add'));
    database.costMs.row = 10;
    await offer(200, 3);
    const patient = call('patient', 'add', PATIENT_MS);
    await offer(200, 15);
    const outcomes = await offer(200, 20);
    await offer(200, 5);
    expect(await swarm.settle(patient, 1)).toBe(2);
    expect(outcomes.filter(Boolean).length / 20).toBeGreaterThan(70);
    expect(events).toEqual([]);
  });
});

it('wakes 300 sleepers of 200 KB one after another behind a link of 6 MB/s', async () => {
  const { swarm, database, names, events, form, call } = await shop(300, { noteLength: 200_000 });
  swarm.crash(swarm.alive[0]!);
  await form();
  database.costMs.byte = 1 / 6_000;
  let awake = 0;
  for (const name of names) void call(name, 'count', PATIENT_MS).then((items) => (awake += Number(items)));
  // The link needs 10 s. A start is repeated after 5 s, so the statements that are in flight by then are wasted.
  for (let ms = 0; ms < 14_000; ms += 2_000) {
    const before = awake;
    await swarm.advance(2_000);
    expect(awake).toBeGreaterThanOrEqual(Math.min(before + 20, names.length));
  }
  expect(awake).toBe(names.length);
  expect(events).toEqual([]);
});

describe('a statement that times out while its node is paused', () => {
  /** As in Node.js, the overdue timers run before the result is read. */
  async function pauseDuringSave() {
    const started = await shop(1);
    const { swarm, database, names, call } = started;
    const node = swarm.alive[0]!;
    const deliver = database.holdResults(node.key);
    void call(names[0]!, 'add');
    await swarm.advance(100);
    swarm.pause(node);
    await swarm.advance(8_000);
    swarm.resume(node);
    await swarm.advance(10);
    return { ...started, deliver };
  }

  it('is no outage', async () => {
    const { swarm, names, events, call, deliver } = await pauseDuringSave();
    deliver();
    expect([await swarm.settle(call(names[0]!, 'add')), events]).toEqual([3, []]);
    expect(swarm.story.join()).not.toContain('Calls to this worker wait');
  });

  it('is an outage once its retry times out too', async () => {
    const { swarm, events } = await pauseDuringSave();
    await swarm.advance(6_000);
    expect(events).toEqual(['store-unavailable']);
  });
});
