// Tests a worker whose move fails after its state was packed.
import { describe, expect, it } from 'vitest';
import { ignore, resume } from '../../../../lib/kernel/workers/api/handoff-decision.js';
import type { WorkerDefinition } from '../../../../lib/kernel/workers/api/worker-definition.interface.js';
import { gate, hostOf, never } from './support/host.js';

const MS = 1_000;

/** Starts a worker whose handoff state is a list. `told` records its messages and `stay` calls. */
async function packed(more: Partial<WorkerDefinition> = {}) {
  const told: unknown[] = [];
  const items = ['a'];
  const host = hostOf(
    {
      start: undefined as never,
      begin: () => resume(items),
      stay: (_, state) => void told.push(state),
      ...more,
    },
    { note: (_, payload) => void told.push(payload) },
  );
  await host.start();
  const note = (value: unknown) => host.send('note', { body: { value } });
  /** Pauses the worker and packs its state, as the kernel does for a move. */
  const move = async (): Promise<unknown> => {
    await host.host.pause('lamp', MS);
    return host.stateOf((async () => host.host.packState('lamp', MS))());
  };
  return { ...host, told, items, note, move };
}

describe("@OnHandoff('stay')", () => {
  it('receives a copy of the state once, before the next message', async () => {
    const { host, told, items, note, move, scheduler } = await packed();
    await move();
    note('message');
    await scheduler.advance(0);
    expect(told).toEqual([]);
    host.resume('lamp');
    await scheduler.advance(0);
    expect(told).toEqual([['a'], 'message']);
    expect(told[0]).not.toBe(items);
    await host.pause('lamp', MS);
    host.resume('lamp');
    await scheduler.advance(0);
    expect(told, 'it was not packed again').toHaveLength(2);
  });

  it('blocks messages until it finishes', async () => {
    const taking = gate();
    const { host, told, note, move, scheduler } = await packed({
      stay: () => taking.wait.then(() => void told.push('stays')),
    });
    await move();
    host.resume('lamp');
    note('message');
    await scheduler.advance(MS / 2);
    expect(told).toEqual([]);
    taking.open();
    await scheduler.advance(0);
    expect(told).toEqual(['stays', 'message']);
  });

  it.each([
    ['throws', () => Promise.reject(new Error('no timer'))],
    ['never finishes', never],
  ])('is logged and unblocks messages if it %s', async (_, stay) => {
    const { host, told, note, move, scheduler, logger } = await packed({ stay });
    await move();
    host.resume('lamp');
    note('message');
    await scheduler.advance(MS);
    expect(told).toEqual(['message']);
    expect(logger.lines.join()).toContain("@OnHandoff('stay')");
  });

  it("receives the original state if it can't be serialized", async () => {
    class Thing {}
    const thing = new Thing();
    const { host, told, move, scheduler } = await packed({ begin: () => resume(thing) });
    expect(await move()).toBe('ERR_SWARM_UNSERIALIZABLE');
    host.resume('lamp');
    await scheduler.advance(0);
    expect(told).toEqual([thing]);
  });

  it('receives the state from a begin hook that timed out', async () => {
    const packing = gate();
    const { host, told, note, move, scheduler } = await packed({
      begin: () => packing.wait.then(() => resume('late')),
    });
    const moved = move();
    await scheduler.advance(MS);
    expect(await moved).toBe('pending');
    host.resume('lamp');
    note('before');
    await scheduler.advance(0);
    packing.open();
    await scheduler.advance(0);
    note('after');
    await scheduler.advance(0);
    expect(told).toEqual(['before', 'late', 'after']);
  });

  it('receives a late state that arrives before the worker has resumed', async () => {
    const packing = gate();
    const { host, told, note, move, scheduler } = await packed({
      begin: () => packing.wait.then(() => resume('late')),
    });
    await move();
    await scheduler.advance(MS);
    packing.open();
    note('message');
    await scheduler.advance(0);
    expect(told).toEqual([]);
    host.resume('lamp');
    await scheduler.advance(0);
    expect(told).toEqual(['late', 'message']);
  });

  it('is postponed until a second move attempt has been decided', async () => {
    const taking = gate();
    let packs = 0;
    const { host, told, move, scheduler, note } = await packed({
      begin: () => (++packs === 1 ? resume('first') : ignore()),
      handler: () => ({
        accepts: 'message',
        invoke: (_, payload) => (payload === 'slow' ? taking.wait : void told.push(payload)),
      }),
    });
    // Without a lease, the hook can't run.
    await move();
    host.allowMessagesUntil('Device', -Infinity, true);
    host.resume('lamp');
    await scheduler.advance(0);
    expect(told).toEqual([]);
    await move();
    host.allowMessagesUntil('Device', Infinity, true);
    await scheduler.advance(0);
    expect(told).toEqual([]);
    note('message');
    host.resume('lamp');
    await scheduler.advance(0);
    expect(told).toEqual(['first', 'message']);
  });

  it.each([
    ['has moved', undefined, resume('state')],
    ['declined to move', 'stays', ignore()],
  ])("isn't called if the worker %s", async (_, stays, decision) => {
    const { host, told, move, scheduler } = await packed({ begin: () => decision });
    await move();
    if (stays) host.resume('lamp');
    else host.stop('lamp', 'moved');
    await scheduler.advance(MS);
    expect(told).toEqual([]);
  });
});
