import { describe, expect, it } from 'vitest';
import { resume } from '../../../../lib/kernel/workers/api/handoff-decision.js';
import type { HandlerEntry } from '../../../../lib/kernel/workers/api/worker-definition.interface.js';
import { KernelSwarm, type KernelSwarmNode, workerType } from '../assembly/support/kernel-swarm.js';

interface Room {
  said: string[];
  waiting: Set<() => void>;
}

/** Returns a chat room type whose `next` handler waits up to `waitMs` for the next message. */
function rooms(waitMs: number, ...swarms: KernelSwarm[]) {
  const handlers: Record<string, HandlerEntry['invoke']> = {
    next: (room) =>
      new Promise<void>((done) => {
        const { waiting } = room as Room;
        waiting.add(done);
        swarms[0]!.nodes[0]!.runtime.after(waitMs, done);
      }),
    say(room, text) {
      const { said, waiting } = room as Room;
      for (const done of waiting) done();
      waiting.clear();
      return said.push(text as string);
    },
  };
  return workerType('Device', {
    concurrency: 100,
    create: (): Room => ({ said: [], waiting: new Set() }),
    begin: (room) => resume((room as Room).said),
    end: (room, said) => void ((room as Room).said = said as string[]),
    handler: (pattern) => handlers[pattern] && { accepts: 'message', invoke: handlers[pattern] },
  });
}

/** Starts a client that long-polls for the next message. */
function listen(swarm: KernelSwarm, { kernel }: KernelSwarmNode, name: string): void {
  const ask = (): void => {
    const again = (): unknown => swarm.nodes[0]!.runtime.after(1, ask);
    kernel.call(name, { pattern: 'next', data: undefined, timeoutMs: 30_000, chain: [] }).then(again, again);
  };
  ask();
}

const say = ({ kernel }: KernelSwarmNode, name: string, data: string): Promise<unknown> =>
  kernel.call(name, { pattern: 'say', data, timeoutMs: undefined, chain: [] });

describe('a worker whose handlers wait for other messages', () => {
  it("keeps receiving messages when a node joins, and moves once it's idle", async () => {
    const swarm = new KernelSwarm();
    const types = [rooms(25_000, swarm)];
    const [first] = await swarm.form(1, { types });
    const names = Array.from({ length: 20 }, (_, index) => `room-${index}`);
    for (const name of names) {
      await swarm.settle(first!.kernel.register(name, 'Device', undefined, {}));
      listen(swarm, first!, name);
    }
    const hostOf = (name: string) => first!.kernel.lookup(name)?.node;
    const joined = swarm.boot({ types });
    await swarm.settle(joined.kernel.ready({ nodes: 2 }));
    const late: number[] = [];
    for (let count = 1; count <= 30; count++) {
      await swarm.scheduler.advance(700);
      const began = swarm.scheduler.now;
      const said = names.map((name) => say(first!, name, 'hello'));
      expect(await swarm.settle(Promise.all(said))).toEqual(names.map(() => count));
      if (swarm.scheduler.now - began > 100) late.push(swarm.scheduler.now - began);
    }
    expect(Math.max(0, ...late)).toBeLessThan(2_600);
    expect(late.length).toBeLessThan(2);
    for (const name of names) expect(hostOf(name)).toBe(first!.kernel.ownerOf(name, 'Device'));
    expect(new Set(names.map(hostOf)).size).toBe(2);
  });

  it.each([
    ['a message unblocks the handlers', 25_000, true],
    ['the handlers time out before the drain does', 12_000, false],
  ])('moves with its state during a drain if %s', async (_, waitMs, isSpeaking) => {
    const swarm = new KernelSwarm();
    const [stays, leaves] = await swarm.form(2, { types: [rooms(waitMs, swarm)] });
    const name = swarm.nameFor(leaves!, 'room');
    await swarm.settle(stays!.kernel.register(name, 'Device', undefined, {}));
    await swarm.settle(say(stays!, name, 'first'));
    for (let listeners = 0; listeners < 3; listeners++) {
      listen(swarm, stays!, name);
      await swarm.scheduler.advance(1_000);
    }
    const drained = leaves!.kernel.drain({});
    if (isSpeaking) {
      await swarm.scheduler.advance(1_000);
      expect(await swarm.settle(say(stays!, name, 'second'))).toBe(2);
    }
    expect(await swarm.settle(drained)).toMatchObject({ moved: 1, left: [] });
    expect(await swarm.settle(say(stays!, name, 'last'))).toBe(isSpeaking ? 3 : 2);
  });
});
