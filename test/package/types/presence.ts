// `enter()` and `members()` know the types of a worker's `Presence`.
import { Ctx, MessagePattern } from '@nestjs/microservices';
import {
  type Member,
  Presence,
  type Seat,
  type SwarmContext,
  SwarmPresence,
  type SwarmStream,
  type WorkerRef,
} from '../../../lib/index.js';

export class Board {
  @SwarmPresence() readonly people = new Presence<{ x: number }, { name: string }>();

  @MessagePattern('names')
  names(@Ctx() ctx: SwarmContext<Board>) {
    ctx.worker.remind('names', { inMs: 1 });
    return this.people.list().map(({ user }) => user.name);
  }

  onMemberJoin({ user }: { user: { name: string } }, ctx: SwarmContext<Board>) {
    ctx.worker.remind('names', { inMs: user.name.length });
  }
}

export class Lobby {
  @SwarmPresence() readonly people = new Presence<undefined, string>();
  /** These would absorb the presence in a union of all members. */
  readonly anything: unknown;
  readonly parsed = JSON.parse('1');
}

export class WithoutPresence {
  @MessagePattern('joined')
  onMemberJoin() {}
}

export function enter(
  board: WorkerRef<Board>,
  lobby: WorkerRef<Lobby>,
  plain: WorkerRef<WithoutPresence>,
): unknown[] {
  const seat: Seat<{ x: number }> = board.enter({ name: 'ann' }, { x: 0 });
  const members: SwarmStream<Member<{ x: number }, { name: string }>[]> = board.members();
  const any: WorkerRef = board;
  // @ts-expect-error the data is required
  board.enter({ name: 'ann' });
  // @ts-expect-error the user is an object
  board.enter('ann', { x: 0 });
  // @ts-expect-error x is a number
  seat.update({ x: '1' });
  // @ts-expect-error only the swarm calls it
  board.cast('onMemberJoin', { user: { name: 'ann' } });
  // @ts-expect-error the class has no presence
  plain.enter('ann');
  plain.cast('onMemberJoin');
  return [members, lobby.enter('ann'), any.enter('ann', 1)];
}
