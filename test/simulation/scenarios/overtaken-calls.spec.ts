// A group call that has failed must not be forwarded after the calls that followed it.
import { describe, expect, it } from 'vitest';
import { NAME, partsOf, startNotebook } from '../harness/notebook.js';

/** Queues the group call "older" behind a hanging handler. If it has waited for a restart, it was sent like a call by name. */
async function queueGroupCall(durability: object, hasWaited: boolean) {
  let release: (() => void) | undefined;
  let starts = 0;
  const hang = () => new Promise<void>((resolve) => (release = resolve));
  const notebook = await startNotebook({
    ...durability,
    start: () => ++starts === 2 && hasWaited && hang(),
    handler: (pattern) => ({
      accepts: 'message',
      invoke(instance, note) {
        const { notes } = instance as { notes: unknown[] };
        if (pattern === 'add') notes.push(note);
        return pattern === 'hang' ? hang() : [...notes];
      },
    }),
  });
  const { swarm, host, successor, third, send, call, until } = notebook;
  const add = (data: string) =>
    third.kernel.multiCall('all', { pattern: 'add', data, timeoutMs: 60_000, chain: [] });
  await swarm.settle(third.kernel.joinGroup('all', NAME));
  const restarted = hasWaited ? host.kernel.restart(NAME) : Promise.resolve(true);
  if (hasWaited) await until(() => release !== undefined && !partsOf(third).index.get(NAME)!.isRunning);
  void send('hang');
  const older = add('older');
  release?.();
  await swarm.settle(restarted);
  await swarm.advance(100);
  return {
    ...notebook,
    async overtake() {
      expect(await swarm.settle(older)).toMatchObject([{ error: { code: 'ERR_SWARM_NODE_UNAVAILABLE' } }]);
      await swarm.advance(12_000);
      expect(await swarm.settle(add('newer'))).toMatchObject([{ value: ['first', 'newer'] }]);
    },
    async releaseAndRead() {
      await swarm.advance(5_000);
      release!();
      await swarm.advance(3_000);
      swarm.network.heal();
      await swarm.advance(10_000);
      return call('read', undefined, successor);
    },
  };
}

describe.each([
  [{ isStored: true }, false],
  [{ isStored: true }, true],
  [{ isReplicated: true }, false],
  [{ isReplicated: true }, true],
])('with %o (has waited: %s)', (durability, hasWaited) => {
  it.each([false, true])('drops the call when its host resumes (sender has left: %s)', async (hasLeft) => {
    const { swarm, host, third, overtake, releaseAndRead } = await queueGroupCall(durability, hasWaited);
    swarm.pause(host);
    await overtake();
    if (hasLeft) await swarm.settle(swarm.stop(third));
    swarm.resume(host);
    expect(await releaseAndRead()).toEqual(['first', 'newer']);
  });

  it('drops the call if its partitioned host reaches the successor before the sender', async () => {
    const staged = await queueGroupCall(durability, hasWaited);
    const { swarm, host, successor, third } = staged;
    for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
    await staged.overtake();
    swarm.network.healBetween(host.key, successor.key);
    expect(await staged.releaseAndRead()).toEqual(['first', 'newer']);
  });
});
