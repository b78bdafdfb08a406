import type { Row } from '../registry/row.js';

/** A member's current row, or why a worker doesn't get its group's messages now. */
export type Standing = Row | 'unknown' | 'left' | 'ended';

/** Implemented by `GroupMembers`. */
export interface MemberSource {
  /** Why members may be missing, or `undefined` if all are known. */
  readonly whyIncomplete: string | undefined;
  /** True if group messages are waiting for a search that hasn't failed. */
  readonly isSearching?: boolean;
  /** Returns a group's members, including those that are starting, moving, or waiting for a restart. */
  of(group: string): Row[];
  /** True if this is a stored member that hasn't run since a full cluster restart. */
  hasSleeper?(name: string): boolean;
  readonly outdated?: {
    /** Returns the other rows that may be in the group, or `undefined` if no row is in doubt. */
    suspectsIn(group: string): Iterable<Row> | undefined;
    /** True if the name, or without one, any name, may be in groups that none of its rows lists. */
    hidesGroups(name?: string): boolean;
    /** @param row lists the group, or did when a message was kept for it */
    standingOf(group: string, row: Row, isMember: boolean): Standing;
  };
}

export interface GroupMessage {
  readonly bytes: number;
  /** How long the message waits for unknown members. */
  readonly timeoutMs: number;
  /** True if no caller is waiting. */
  readonly isOneWay?: boolean;
  /** Called once or more, and never twice with the same member. */
  sendTo(members: readonly Row[]): void;
  /** Called for a member that has ended while the message was kept for it. */
  missed(member: Row): void;
  /** Called for a member that gets the message after a later one, or that may have left while the message was kept for it. */
  report(member: Row, reason: string): void;
  /** Called once, after the last `sendTo`. If members may have missed the message, `whyIncomplete` says why. */
  done(whyIncomplete: string | undefined): void;
}
