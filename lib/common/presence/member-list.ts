// The list of members as a watcher keeps it. Nodes and browsers share this file, so it must not import anything.

/** Someone who has entered a worker's presence. A user with two tabs is two members. */
export interface Member<Data = unknown, User = unknown> {
  /** Identifies one `enter()`. It stays the same across moves, crashes, and a browser client's reconnects. */
  readonly id: string;
  /** Who the member is. Set by the server. */
  readonly user: User;
  /** What the member has last sent, such as a cursor's position. */
  readonly data: Data;
}

/**
 * A member that has joined, or its new data. In an event, a bare ID means that the member has left. In a snapshot, it
 * means that the member is present, but its node hasn't repeated its data yet.
 */
export type MemberRow =
  | readonly [id: string]
  | readonly [id: string, data: unknown]
  | readonly [id: string, data: unknown, user: unknown];

/** All members, or those that have changed. */
export interface MemberBatch {
  readonly type: 'snapshot' | 'event';
  readonly data: readonly MemberRow[];
}

export class MemberList {
  /** A member is `undefined` if this list has only seen its ID. */
  private members = new Map<string, Member | undefined>();

  apply({ type, data: rows }: MemberBatch): void {
    const known = this.members;
    if (type === 'snapshot') this.members = new Map();
    for (const row of rows) {
      const [id, data, user] = row;
      const earlier = known.get(id);
      if (row.length === 3) this.members.set(id, { id, user, data });
      else if (type === 'snapshot') this.members.set(id, earlier);
      else if (row.length === 1) this.members.delete(id);
      else if (earlier) this.members.set(id, { ...earlier, data });
    }
  }

  /** Returns a new array. Members that no batch has mentioned keep their identity. */
  list(): Member[] {
    return [...this.members.values()].filter((member) => member !== undefined);
  }

  /** Returns a batch that brings another list up to date. */
  snapshot(): MemberBatch {
    const rows = [...this.members].map(([id, member]): MemberRow =>
      member ? [id, member.data, member.user] : [id],
    );
    return { type: 'snapshot', data: rows };
  }
}
