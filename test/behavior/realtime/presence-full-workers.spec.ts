import { MessagePattern } from '@nestjs/microservices';
import { describe, expect, it } from 'vitest';
import { Presence, SwarmList, SwarmPresence, SwarmState, SwarmWorker } from '../../../lib/index.js';
import { PATIENCE_MS } from '../../e2e/support/patience.js';
import { startCluster } from '../support/readers.js';

const LIMIT = 64 * 1024;

describe.each([
  ['replicated', {}],
  ['only moved', { durability: 'moves' }],
] as const)('a full worker whose state is %s', (_, options) => {
  /** Starts a worker that has room for one member. */
  async function startRoom(hasMethod = true) {
    @SwarmWorker(options)
    class Room {
      @SwarmPresence() readonly people = new Presence<number, string>();
      @SwarmState() readonly notes = new SwarmList<string>();
      @SwarmState() greeted = '';

      onMemberJoin({ user }: { user: string }) {
        this.greeted += user[0];
      }

      @MessagePattern('fill')
      fill() {
        this.notes.push('x'.repeat(LIMIT - 1_700));
      }

      @MessagePattern('clear')
      clear() {
        this.notes.clear();
      }

      @MessagePattern('read')
      read() {
        return { greeted: this.greeted, size: this.people.size };
      }
    }
    if (!hasMethod) Reflect.deleteProperty(Room.prototype, 'onMemberJoin');
    const { cluster, registry, errors } = await startCluster(2, [Room], { maxPayloadBytes: LIMIT });
    const room = registry(0).ref('room', Room);
    await room.call('fill');
    const read = async () => {
      await cluster.advance(0, { timeoutMs: PATIENCE_MS });
      return room.call('read');
    };
    const seats = [...'abcd'].map((letter) => room.enter(letter.repeat(1_000), 0));
    expect((await read()).size).toBe(1);
    return { room, seats, read, errors };
  }

  it.each([true, false])('applies the waiting joins once it has room (method: %s)', async (hasMethod) => {
    const { room, read, errors } = await startRoom(hasMethod);
    await room.call('clear');
    expect(await read()).toEqual({ greeted: hasMethod ? 'abcd' : '', size: 4 });
    expect(errors).toEqual([expect.stringContaining('with room for a member')]);
  });

  it('admits a member that fits while larger ones wait', async () => {
    const { room, read } = await startRoom();
    room.enter('e', 0);
    expect(await read()).toEqual({ greeted: 'ae', size: 2 });
  });

  it('gives the room of a member that leaves to the next one that is still waiting', async () => {
    const { seats, read } = await startRoom();
    seats[1]!.leave();
    seats[0]!.leave();
    expect(await read()).toEqual({ greeted: 'ac', size: 1 });
  });
});
