// Tests what the dashboard shows about sleeping workers and an unavailable store, in virtual time.
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { LiveSwarmView } from '../../../lib/dashboard/swarm-view.js';
import { verdict } from '../../../lib/dashboard/text/words.js';
import { ring } from '../../../lib/kernel/distribution/index.js';
import { WorkerStore } from '../../../lib/stores/index.js';
import { monitorNode } from '../../simulation/harness/monitor-node.js';
import { SimulatedSwarm } from '../../simulation/harness/simulated-swarm.js';
import { Recorder } from '../support/recorded-workers.js';
import { failureOf, until } from '../support/swarm-view.js';

const CARTS = Array.from({ length: 12 }, (_, index) => `item-${index * 2}`);
const LAMPS = Array.from({ length: 12 }, (_, index) => `item-${index * 2 + 1}`);

/** Starts a node whose only workers are asleep. */
async function withSleepingCarts() {
  const recorder = new Recorder();
  const swarm = new SimulatedSwarm({
    seed: 5,
    kernel: { strategy: ring() },
    definitions: recorder.definitions({ type: 'Cart', isStored: true, idleMs: 1_000 }, { type: 'Lamp' }),
    hasDatabase: true,
  });
  const { node, started } = swarm.boot();
  const { kernel, runtime } = node;
  monitorNode(node);
  await swarm.settle(started);
  const register = (type: string, names: readonly string[]) =>
    swarm.settle(Promise.all(names.map((name) => kernel.register(name, type, undefined, {}))));
  await register('Cart', CARTS);
  await until(swarm, 'the carts are asleep', () =>
    CARTS.every((name) => kernel.explain(name).node === undefined),
  );
  return { swarm, kernel, runtime, recorder, register, view: new LiveSwarmView({ kernel }, { runtime }) };
}

describe('the view of sleeping workers', () => {
  it('counts them without waking any', async () => {
    const { swarm, view, recorder } = await withSleepingCarts();
    const overview = await swarm.settle(view.overview());
    expect(overview).toMatchObject({ workers: { running: 0 }, sleeping: { count: 12, hasMore: false } });
    expect(overview.types.map(({ type, sleeping }) => [type, sleeping?.count])).toEqual([
      ['Cart', 12],
      ['Lamp', 0],
    ]);
    expect(verdict(overview)).toBe('The cluster is healthy');
    expect(await swarm.settle(view.name('item-0'))).toMatchObject({ status: 'asleep' });
    expect(recorder.begun).toHaveLength(CARTS.length);
  });

  it.each(['due', 'read'] as const)("doesn't count a failed %s of reminders as an outage", async (method) => {
    const { swarm, kernel } = await withSleepingCarts();
    const due = vi.spyOn(WorkerStore.prototype, 'due');
    // The node's own poll for due reminders looks only a moment ahead.
    due.mockImplementation(async (at) => {
      if (at < Date.UTC(9999, 0)) return [];
      if (method === 'due') throw new Error('permission denied');
      return [{ name: 'item-0', type: 'Cart', dueAt: '0' }];
    });
    const read = vi.spyOn(WorkerStore.prototype, 'read').mockRejectedValue(new Error('permission denied'));
    onTestFinished(() => [due, read].forEach((spy) => spy.mockRestore()));
    await expect(swarm.settle(kernel.monitor.pendingReminders().inStore())).rejects.toThrow(
      'permission denied',
    );
    expect(kernel.monitor.vitals().store).toMatchObject({ outage: undefined });
  });

  it('pages through them together with the running workers, in name order', async () => {
    const { swarm, view, register } = await withSleepingCarts();
    await register('Lamp', LAMPS);
    const seen: string[] = [];
    let after: string | undefined;
    do {
      const page = await swarm.settle(view.names({ prefix: 'item-', after, limit: 5 }));
      expect(page.incomplete).toBeUndefined();
      seen.push(...page.names.map(({ name, status }) => `${name} ${status}`));
      after = page.next;
    } while (after !== undefined);
    expect(seen).toEqual(
      [...CARTS.map((name) => `${name} asleep`), ...LAMPS.map((name) => `${name} running`)].sort(),
    );
    expect((await swarm.settle(view.names({ type: 'Lamp' }))).names).toHaveLength(LAMPS.length);
  });

  it.each([
    ['an unordered', false, expect.stringContaining('may be missing')],
    ['an ordered', true, undefined],
  ])('tells whether a full page has gaps after %s search stopped early', async (_, isOrdered, incomplete) => {
    const { swarm, view, runtime } = await withSleepingCarts();
    const rows = CARTS.slice(0, 5).map((name) => ({ name, type: 'Cart' }));
    onTestFinished(() => void vi.restoreAllMocks());
    vi.spyOn(WorkerStore.prototype, 'scansInOrder', 'get').mockReturnValue(isOrdered);
    const scan = vi
      .spyOn(WorkerStore.prototype, 'scan')
      .mockImplementation(
        () => new Promise((done) => runtime.after(1_100, () => done({ rows, cursor: 'more' }))),
      );
    const page = await swarm.settle(view.names({ limit: rows.length }));
    expect(scan).toHaveBeenCalledOnce();
    expect([page.names.length, page.incomplete]).toEqual([rows.length, incomplete]);
  });

  it('tells falling asleep from an unregistration in the same second', async () => {
    const { swarm, view, register } = await withSleepingCarts();
    await register('Cart', ['extra']);
    await swarm.settle(view.unregister('extra'));
    const events = await swarm.settle(view.events({ kind: 'worker' }));
    expect(events.map(({ text }) => text.slice(0, 2))).toEqual(
      expect.arrayContaining([
        ['12 Cart workers', ' fell asleep on '],
        [{ name: 'extra' }, ' was unregistered on '],
      ]),
    );
  });
});

describe('the view during a store outage', () => {
  it.each(['refuses connections', 'hangs'])(
    'answers promptly and truthfully if the store %s',
    async (how) => {
      const { swarm, view, register } = await withSleepingCarts();
      await register('Lamp', ['item-1']);
      if (how === 'hangs') swarm.database.run = () => new Promise(() => undefined);
      else swarm.database.isAway = true;

      // The node doesn't know of the outage in the first round, and does in the second.
      for (const [withinMs, findings] of [
        [3_000, expect.any(Array)],
        [100, [{ title: 'The store is unavailable' }]],
      ] as const) {
        const began = swarm.now;
        const [overview, names, jobs] = await swarm.settle(
          Promise.all([view.overview(), view.names({ prefix: 'item-' }), view.jobs()]),
        );
        expect(swarm.now - began).toBeLessThan(withinMs);
        expect(overview).toMatchObject({ sleeping: null, findings });
        expect(names).toMatchObject({
          names: [{ name: 'item-1' }],
          incomplete: expect.stringContaining('not listed'),
        });
        expect(jobs.reminders.fault).toBeDefined();

        const asked = swarm.now;
        expect(await failureOf(swarm, view.name('item-0'))).toMatchObject({ status: 503 });
        expect(swarm.now - asked).toBeLessThan(withinMs);
        await swarm.advance(30_000);
      }
    },
  );
});
