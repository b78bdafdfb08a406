// Written against 0.5.0. Never changed: see the README of the folder above.
import { Ctx, EventPattern, MessagePattern, Payload } from '@nestjs/microservices';
import {
  type Member,
  Presence,
  type PresenceOptions,
  ReadOnly,
  type SwarmCaller,
  SwarmContext,
  SwarmFeed,
  SwarmList,
  SwarmMap,
  type SwarmMigration,
  SwarmPresence,
  SwarmState,
  SwarmWorker,
} from 'nestjs-swarm';
import { Subject } from 'rxjs';

export interface Cursor {
  readonly x: number;
}

const renameTopic: SwarmMigration = {
  up: (state) => void (state['topic'] = state['title']),
  down: (state) => void (state['title'] = state['topic']),
};

const cursors: PresenceOptions<Cursor> = {
  parse: (data) => ({ x: Number((data as Cursor).x) }),
  graceMs: 5_000,
};

@SwarmWorker({ migrations: [renameTopic, { up: () => undefined }], version: 1 })
export class Room {
  @SwarmState() private topic = '';
  @SwarmState() private readonly lines = new SwarmList<string>();
  @SwarmState() private readonly scores = new SwarmMap<string, number>();
  @SwarmFeed() readonly said = new Subject<string>();
  @SwarmPresence() readonly people = new Presence<Cursor, string>(cursors);

  onWorkerStart(_: unknown, args: { readonly topic: string }): void {
    this.topic ||= args.topic;
  }

  @MessagePattern('say')
  say(@Payload() text: string, @Ctx() ctx: SwarmContext): number {
    const caller: SwarmCaller | undefined = ctx.caller;
    this.said.next(text);
    return this.lines.push(`${caller?.id}: ${text}`);
  }

  @EventPattern('tidy')
  tidy(@Payload() keep: number): void {
    const removed: number = this.lines.removeWhere((line, index) => line === '' || index >= keep);
    const lines: string[] = this.lines.toArray();
    this.lines.replaceAll(lines.sort());
    const dropped: number = this.scores.removeWhere((score, name) => score < 0 || name === '');
    const scores: Map<string, number> = this.scores.toMap();
    this.scores.replaceAll([...scores, ['removed', removed + dropped]]);
  }

  @ReadOnly()
  @MessagePattern('recent')
  recent(@Payload() count: number): string[] {
    return this.lines.toArray().slice(-count);
  }

  @ReadOnly()
  @MessagePattern('visitors')
  visitors(): [number, string[]] {
    const members: Member<Cursor | undefined, string>[] = this.people.list();
    return [this.people.size, members.map(({ id, user, data }) => `${id} ${user} ${data?.x}`)];
  }

  @ReadOnly()
  @MessagePattern('replay')
  async *replay(@Payload() from: number): AsyncGenerator<string> {
    yield* this.lines.toArray().slice(from);
  }
}

export function typesOf({ '~presence': { data, user } }: Room['people']): [Cursor, string] {
  return [data, user];
}
