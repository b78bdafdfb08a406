// The members of one activation, in memory. It applies the changes that their nodes send, and removes a member whose
// session has ended once the grace period is over. protocol/presence.ts describes the flow.
import { freeze } from '../../../common/entries/index.js';
import { PayloadTooLargeError } from '../../../common/errors/index.js';
import { messageOf } from '../../../common/errors/thrown.js';
import { truncate } from '../../../common/errors/truncate.js';
import type { MemberRow } from '../../../common/presence/member-list.js';
import { copyMemberValue } from '../../../common/payload/member-value.js';
import { MAX_MEMBERS, REPEAT_MS } from '../../../common/presence/presence-limits.js';
import type { Timer } from '../../../common/runtime/runtime.interface.js';
import type {
  ChangesOutcome,
  DataFailure,
  GraceQuota,
  MemberChanges,
  ReplacedSeat,
} from '../../../protocol/presence.js';
import { discardIfPromise } from '../../../common/runtime/thenables.js';
import type { SavedMembers } from '../collections/saved-members.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';

const MAX_REASON_CHARS = 300;

/** Why data wasn't accepted. A member whose data `parse` has rejected keeps its seat. */
type Rejection = DataFailure | 'rejected';

export interface LiveMember {
  user: unknown;
  data: unknown;
  /** False for a member from the saved state, until its node repeats it. */
  hasData: boolean;
  epoch: number;
  /** `undefined` during the grace period. */
  session: string | undefined;
  grace: Timer | undefined;
  /** The caller whose quota the grace period counts toward. */
  droppedBy?: string;
}

export interface LiveMembersListener {
  /** Called when a member has joined or left, or has another user. */
  memberChanged(id: string): void;
  dataChanged(id: string): void;
  seatReplaced(seat: ReplacedSeat): void;
}

export class LiveMembers {
  readonly byId = new Map<string, LiveMember>();
  /** The members whose grace period ended while the worker couldn't have heard from them. */
  private readonly overdue = new Set<string>();
  /** The dropped members of each caller, oldest first. */
  private readonly dropped = new Map<string, Set<string>>();

  constructor(
    private readonly owner: OwningActivation,
    public saved: SavedMembers,
    private readonly listener: LiveMembersListener,
  ) {
    saved.live = this.byId;
    for (const { id, user } of saved.all) {
      this.byId.set(id, {
        user,
        data: undefined,
        hasData: false,
        epoch: 0,
        session: undefined,
        grace: undefined,
      });
      this.awaitRepeat(id);
    }
  }

  /** Returns everything that is known about a member. That's only its ID if it has left, or has no data yet. */
  rowOf(id: string): MemberRow {
    const member = this.byId.get(id);
    return member?.hasData ? [id, member.data, member.user] : [id];
  }

  apply({ session, changes }: MemberChanges): ChangesOutcome {
    const outcome = {
      invalid: [] as string[],
      refused: [] as string[],
      failed: [] as Array<[string, DataFailure]>,
    };
    for (const change of changes) {
      const [kind, id, epoch] = change;
      const member = this.byId.get(id);
      let rejection: Rejection | undefined;
      if (member && member.epoch > epoch) this.listener.seatReplaced([session, id, epoch]);
      else if (kind === 'enter') {
        if (!member && this.byId.size >= MAX_MEMBERS) outcome.refused.push(id);
        else rejection = this.enter(session, id, epoch, change[3], change[4]);
      } else if (kind === 'leave') this.remove(id);
      else if (member?.session !== session) continue;
      else if (kind !== 'update') this.drop(id, member, change[3]);
      else {
        rejection = this.setData(member, change[3], epoch);
        if (!rejection) this.listener.dataChanged(id);
      }
      if (rejection) outcome.invalid.push(id);
      if (typeof rejection === 'object') outcome.failed.push([id, rejection]);
    }
    return outcome;
  }

  sessionEnded(session: string): void {
    for (const [id, member] of this.byId) if (member.session === session) this.awaitRepeat(id);
  }

  /** Called when the worker may be able to read messages again. */
  wake(): void {
    if (this.overdue.size === 0 || !this.mayRead()) return;
    for (const id of [...this.overdue]) this.awaitRepeat(id);
  }

  close(): void {
    for (const id of this.byId.keys()) this.stopGrace(id);
  }

  private enter(
    session: string,
    id: string,
    epoch: number,
    data: unknown,
    user: unknown,
  ): Rejection | undefined {
    const known = this.byId.get(id);
    const member = known ?? { user, data: undefined, hasData: false, epoch, session, grace: undefined };
    const rejection = this.setData(member, data, epoch);
    if (rejection && !known) return rejection;
    if (member.session !== undefined && member.session !== session)
      this.listener.seatReplaced([member.session, id, member.epoch]);
    freeze(user, true);
    this.byId.set(id, Object.assign(member, { user, epoch, session }));
    this.stopGrace(id);
    if (member.hasData) this.listener.memberChanged(id);
    return rejection;
  }

  private setData(member: LiveMember, data: unknown, epoch: number): Rejection | undefined {
    const { parse } = this.saved;
    const { definition, parts } = this.owner.hosted;
    // Only the gateway's seats have an epoch.
    const isFromClient = epoch > 0;
    if (isFromClient && !parse && data !== undefined && data !== null)
      return { reason: 'unparsed', type: definition.type };
    try {
      const parsed = parse ? parse(data) : data;
      if (discardIfPromise(parsed)) throw new TypeError('it returned a promise, but must be synchronous');
      member.data = parse
        ? copyMemberValue(parts.codec, parsed, 'data', isFromClient ? 'public' : 'flatten', isFromClient)
        : data;
    } catch (error) {
      const reason = JSON.stringify(truncate(messageOf(error), MAX_REASON_CHARS));
      parts.warnOnce(
        `${definition.type} rejected presence data`,
        `The parse function of ${definition.type}'s presence rejected a member's data in "${this.owner.name}": ${reason}. Later rejections aren't logged`,
      );
      if (!(error instanceof PayloadTooLargeError)) return 'rejected';
      return { reason: 'tooLarge', bytes: error.bytes, maxBytes: error.maxBytes };
    }
    freeze(member.data, true);
    member.hasData = true;
    return undefined;
  }

  private drop(id: string, member: LiveMember, quota: GraceQuota | undefined): void {
    this.startGrace(id, this.saved.graceMs);
    if (!quota) return;
    const [caller, limit] = quota;
    const ids = this.dropped.get(caller) ?? new Set();
    this.dropped.set(caller, ids.add(id));
    member.droppedBy = caller;
    if (ids.size > limit) this.remove(ids.values().next().value!);
  }

  private remove(id: string): void {
    this.stopGrace(id);
    if (this.byId.delete(id)) this.listener.memberChanged(id);
  }

  private awaitRepeat(id: string): void {
    this.startGrace(id, Math.max(this.saved.graceMs, REPEAT_MS));
  }

  private startGrace(id: string, ms: number): void {
    if (this.owner.isEnded) return;
    this.stopGrace(id);
    const member = this.byId.get(id)!;
    member.session = undefined;
    member.grace = this.owner.hosted.parts.runtime.calendar.after(ms, () => {
      if (this.mayRead()) this.remove(id);
      else this.overdue.add(id);
    });
  }

  private stopGrace(id: string): void {
    const { grace, droppedBy = '' } = this.byId.get(id) ?? {};
    const ids = this.dropped.get(droppedBy);
    if (ids?.delete(id) && ids.size === 0) this.dropped.delete(droppedBy);
    grace?.cancel();
    this.overdue.delete(id);
  }

  private mayRead(): boolean {
    return this.owner.mayRead(this.owner.hosted.parts.runtime.now());
  }
}
