// Decides who gets a group message. A node that has just started may not know all members yet. It then sends each message to
// those that it knows, and keeps it for the others, which get the kept messages first.
import type { Runtime, Timer } from '../../common/runtime/runtime.interface.js';
import type { Row } from '../registry/row.js';

const MAX_MESSAGES = 10_000;
const MAX_BYTES = 64 * 1024 * 1024;

/** Implemented by `GroupMembers`. */
export interface MemberSource {
  /** Why members may be missing, or `undefined` if all are known. */
  readonly whyIncomplete: string | undefined;
  /** True if the search for missing members began beside a node of the previous release. */
  readonly isUpgrading?: boolean;
  /** Returns a group's members, including those that are starting, moving, or waiting for a restart. */
  of(group: string): Row[];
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
  readonly messages: Map<GroupMessage, Timer>;
  /** The members to which all of these messages were sent. */
  readonly reached: Set<string>;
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

  send(group: string, message: GroupMessage): void {
    const { whyIncomplete } = this.source;
    const members = this.catchUp(group);
    const mayWait =
      whyIncomplete !== undefined && this.size < MAX_MESSAGES && this.bytes + message.bytes <= MAX_BYTES;
    if (mayWait) this.keep(group, message, members);
    message.sendTo(members);
    if (!mayWait) message.done(whyIncomplete);
  }

  /** Sends the kept messages to the members that are known now, and stops waiting for others. */
  flush(): void {
    for (const group of this.backlogs.keys()) this.catchUp(group);
    this.close();
  }

  /** Stops waiting for unknown members. */
  close(): void {
    for (const [group, { messages }] of [...this.backlogs])
      for (const message of [...messages.keys()]) this.release(group, message);
  }

  /** Sends the kept messages to the members that lack them, and returns all members. */
  private catchUp(group: string): Row[] {
    const members = this.source.of(group);
    const backlog = this.backlogs.get(group);
    if (!backlog) return members;
    const late = members.filter(({ name }) => !backlog.reached.has(name));
    for (const { name } of late) backlog.reached.add(name);
    if (late.length > 0) for (const message of [...backlog.messages.keys()]) message.sendTo(late);
    return members;
  }

  private keep(group: string, message: GroupMessage, members: readonly Row[]): void {
    const backlog = this.backlogs.get(group) ?? {
      messages: new Map<GroupMessage, Timer>(),
      reached: new Set(members.map(({ name }) => name)),
    };
    this.backlogs.set(group, backlog);
    backlog.messages.set(
      message,
      this.runtime.after(message.timeoutMs, () => this.release(group, message)),
    );
    this.size++;
    this.bytes += message.bytes;
  }

  private release(group: string, message: GroupMessage): void {
    const { messages } = this.backlogs.get(group)!;
    messages.get(message)!.cancel();
    messages.delete(message);
    if (messages.size === 0) this.backlogs.delete(group);
    this.size--;
    this.bytes -= message.bytes;
    message.done(this.source.whyIncomplete);
  }
}
