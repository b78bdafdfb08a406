// A worker with presence, and helpers for the specs that watch it.
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import {
  type Member,
  Presence,
  ReadOnly,
  SwarmContext,
  SwarmPresence,
  SwarmState,
  SwarmWorker,
  type WorkerRef,
} from '../../../lib/index.js';
import { aborted, watch } from './readers.js';

function parsePosition(data: unknown): number {
  if (typeof data !== 'number') throw new TypeError('a position must be a number');
  return data;
}

@SwarmWorker()
export class Board {
  @SwarmPresence() readonly people = new Presence<number, string>({ parse: parsePosition });
  @SwarmState() readonly log: string[] = [];

  onMemberJoin({ user }: { user: string }) {
    this.log.push(`+${user}`);
  }

  onMemberLeave({ user }: { user: string }) {
    this.log.push(`-${user}`);
  }

  @MessagePattern('write')
  write(@Payload() line: string) {
    this.log.push(line);
  }

  /** Blocks the mailbox until the activation stops. */
  @MessagePattern('hang')
  hang(@Ctx() ctx: SwarmContext) {
    return aborted(ctx.signal);
  }

  @ReadOnly()
  @MessagePattern('read')
  read() {
    return { log: this.log, people: textOf(this.people.list()) };
  }
}

/** Returns a text such as `ann:1 bob:2`, sorted by user. */
export function textOf(members: readonly Member[]): string {
  return members
    .map(({ user, data }) => `${String(user)}:${String(data)}`)
    .sort()
    .join(' ');
}

/** Watches a worker's members, and records each list as a text. */
export function watchMembers(ref: Pick<WorkerRef, 'members'>) {
  const seen = watch(ref.members());
  return {
    get last(): string | undefined {
      return this.all.at(-1);
    },
    get all(): string[] {
      return seen.items.map(textOf);
    },
    get end(): unknown {
      return seen.end;
    },
    /** Returns the lists that lack a user, from the first one that has it. */
    flickersOf(user: string): string[] {
      const has = (text: string) => text.includes(`${user}:`);
      return this.all.slice(this.all.findIndex(has)).filter((text) => !has(text));
    },
    stop: seen.stop,
  };
}
