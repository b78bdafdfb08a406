// A group call that has waited for its member is sent like a call by name. It must not run after the calls that followed its failure.
import { expect, it } from 'vitest';
import { NAME, partsOf, startNotebook } from '../harness/notebook.js';

it.each([{ isStored: true }, { isReplicated: true }])(
  "doesn't let a resumed node forward a group call whose caller has moved on: %o",
  async (durability) => {
    let release: (() => void) | undefined;
    let starts = 0;
    const hang = () => new Promise<void>((resolve) => (release = resolve));
    const { swarm, host, third, send, call, until } = await startNotebook({
      ...durability,
      start: () => ++starts === 2 && hang(),
      handler: (pattern) => ({
        accepts: 'message',
        invoke(instance, note) {
          const { notes } = instance as { notes: unknown[] };
          if (pattern === 'add') notes.push(note);
          return pattern === 'hang' ? hang() : [...notes];
        },
      }),
    });
    const addToGroup = (data: string) =>
      third.kernel.multiCall('all', { pattern: 'add', data, timeoutMs: 60_000, chain: [] });
    await swarm.settle(third.kernel.joinGroup('all', NAME));
    const restarted = host.kernel.restart(NAME);
    await until(() => release !== undefined && !partsOf(third).index.get(NAME)!.isRunning);
    void send('hang');
    const older = addToGroup('older');
    release!();
    await swarm.settle(restarted);
    await swarm.advance(100);

    swarm.pause(host);
    expect(await swarm.settle(older)).toMatchObject([{ error: { code: 'ERR_SWARM_NODE_UNAVAILABLE' } }]);
    await swarm.settle(addToGroup('newer'));
    swarm.resume(host);
    await swarm.advance(1_000);
    release!();
    await swarm.advance(10_000);
    expect(await call('read')).toEqual(['first', 'newer']);
  },
);
