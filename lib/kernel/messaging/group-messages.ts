// Decides who gets a group message. A node may not know all members after its start, or after any node's stall. It then sends each
// message to those that it knows, and keeps it for the others, which get the kept messages first.
import type { Runtime, Timer } from '../../common/runtime/runtime.interface.js';
import type { Row } from '../registry/row.js';

const MAX_MESSAGES = 10_000;
const MAX_BYTES = 64 * 1024 * 1024;
const IN_DOUBT = "a node that has stalled is still checking its workers' groups";

/** Implemented by `GroupMembers`. */
export interface MemberSource {
  /** Why members may be missing, or `undefined` if all are known. */
  readonly whyIncomplete: string | undefined;
  /** True if the search for missing members began beside a node of the previous release. */
  readonly isUpgrading?: boolean;
  /** Returns a group's members, including those that are starting, moving, or waiting for a restart. */
  of(group: string): Row[];
  /** Returns the names that may or may not be in the group, or `undefined` if `members` is certain. An empty set means that others may be missing. */
  inDoubt?(group: string, members: readonly Row[]): ReadonlySet<string> | undefined;
}

export interface GroupMessage {
  readonly bytes: number;
  /** How long the message waits for unknown members. */
  readonly timeoutMs: number;
  /** Called once or more, and never twice with the same member. */
  sendTo(members: readonly Row[]): void;
  /** Called once, after the last `sendTo`. If members may have missed the message, `whyIncomplete` says why. */
  done(whyIncomplete: string | undefined): void;
}

interface Backlog {
  /** The kept messages, numbered in the order in which they were sent. */
  readonly messages: Map<GroupMessage, { readonly number: number; readonly timer: Timer }>;
  /** The number of the last message that was sent to each member. */
  readonly reached: Map<string, number>;
  last: number;
  /** The latest reason to keep a message. */
  why: string;
}

interface Recipients {
  readonly members: readonly Row[];
  /** The number of members that are left out, because they're in doubt. */
  readonly held: number;
  /** Why members may be missing. */
  readonly why: string | undefined;
}

export class GroupMessages {
  /** The number of messages that are waiting for unknown members. */
  size = 0;
  private bytes = 0;
  private readonly backlogs = new Map<string, Backlog>();

  constructor(
    private readonly runtime: Runtime,
    private readonly source: MemberSource,
  ) {}

  /** Returns the number of members in doubt for which the message is kept. */
  send(group: string, message: GroupMessage): number {
    const { members, held, why } = this.catchUp(group);
    const mayWait = why !== undefined && this.size < MAX_MESSAGES && this.bytes + message.bytes <= MAX_BYTES;
    if (mayWait) this.keep(group, message, members, why);
    message.sendTo(members);
    if (!mayWait) message.done(why);
    return mayWait ? held : 0;
  }

  /** Sends the kept messages to the members that are known now. */
  flush(): void {
    for (const group of [...this.backlogs.keys()]) this.catchUp(group);
  }

  /** Stops waiting for unknown members. */
  close(): void {
    for (const [group, { messages, why }] of [...this.backlogs])
      for (const message of [...messages.keys()]) this.release(group, message, why);
  }

  /** Sends the kept messages to the members that lack them, and releases them if no member is missing. */
  private catchUp(group: string): Recipients {
    const all = this.source.of(group);
    const inDoubt = this.source.inDoubt?.(group, all);
    const members = inDoubt ? all.filter(({ name }) => !inDoubt.has(name)) : all;
    const why = this.source.whyIncomplete ?? (inDoubt && IN_DOUBT);
    const backlog = this.backlogs.get(group);
    if (backlog) {
      this.sendKept(backlog, members);
      if (why === undefined)
        for (const message of [...backlog.messages.keys()]) this.release(group, message, why);
    }
    return { members, held: all.length - members.length, why };
  }

  private sendKept({ messages, reached, last }: Backlog, members: readonly Row[]): void {
    const late = members
      .filter(({ name }) => reached.get(name) !== last)
      .map((row) => ({ row, has: reached.get(row.name) ?? 0 }));
    if (late.length === 0) return;
    for (const { row } of late) reached.set(row.name, last);
    for (const [message, { number }] of [...messages])
      message.sendTo(late.filter(({ has }) => has < number).map(({ row }) => row));
  }

  private keep(group: string, message: GroupMessage, members: readonly Row[], why: string): void {
    const backlog: Backlog = this.backlogs.get(group) ?? {
      messages: new Map(),
      reached: new Map(),
      last: 0,
      why,
    };
    this.backlogs.set(group, backlog);
    backlog.why = why;
    const number = ++backlog.last;
    for (const { name } of members) backlog.reached.set(name, number);
    const timer = this.runtime.after(message.timeoutMs, () =>
      this.release(group, message, this.source.whyIncomplete ?? backlog.why),
    );
    backlog.messages.set(message, { number, timer });
    this.size++;
    this.bytes += message.bytes;
  }

  private release(group: string, message: GroupMessage, why: string | undefined): void {
    const { messages } = this.backlogs.get(group)!;
    messages.get(message)!.timer.cancel();
    messages.delete(message);
    if (messages.size === 0) this.backlogs.delete(group);
    this.size--;
    this.bytes -= message.bytes;
    message.done(why);
  }
}
