// Brings the saved members up to date with those in memory, and calls `onMemberJoin` and `onMemberLeave`. It does so in
// the mailbox, so a member's entry and its method's changes are saved in one revision, and are applied once.
//
// The backlog isn't saved. It's the difference between the two lists, which any activation can find again.
import { PayloadTooLargeError } from '../../../common/errors/index.js';
import type { Member } from '../../../common/presence/member-list.js';
import { MAX_PRESENCE_BYTES } from '../../../common/presence/presence-limits.js';
import type { HandlerEntry } from '../api/worker-definition.interface.js';
import type { SavedMember, SavedMembers } from '../collections/saved-members.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import { Message, type RunHandler, type Turn } from '../mailbox/message.js';

/**
 * The number of rollbacks after which a change is applied without its method, which must be what causes them. The first
 * can be the fault of another handler that finished in the same tick.
 */
const MAX_ROLLBACKS = 2;

/** The room that a join needs. One that doesn't fit would also roll back the other handlers of its tick. */
const JOIN_BYTES = 2 * MAX_PRESENCE_BYTES;

/** A message and the handler to run it with. */
interface MemberTurn {
  readonly message: Message;
  readonly handler: HandlerEntry;
}

export class MemberTurns implements Turn {
  /** The message that holds the next change's place in the mailbox. Set only while it's queued. */
  private placeholder: Message | undefined;
  /** The members that are in only one of the two lists, oldest change first. */
  private readonly pending = new Set<string>();
  /** True from when a join has found no room until there is some. */
  private isFull = false;
  /** How often each member's latest join or leave has been rolled back. */
  private rollbacks = new Map<string, { readonly isJoin: boolean; readonly count: number }>();

  constructor(
    private readonly owner: OwningActivation,
    private readonly saved: SavedMembers,
    private readonly live: ReadonlyMap<string, Pick<Member, 'user'>>,
  ) {}

  memberChanged(id: string): void {
    // A rollback makes the nodes repeat their members, which must not reset the count.
    if (this.rollbacks.get(id)?.isJoin !== this.live.has(id)) this.rollbacks.delete(id);
    if (this.differs(id)) this.enqueue(id);
    else this.pending.delete(id);
  }

  /** Called after a rollback, which may have undone changes. */
  stateReplaced(): void {
    const { pending, rollbacks: earlier } = this;
    const ids = new Set([...this.saved.all.map(({ id }) => id), ...this.live.keys()]);
    this.rollbacks = new Map();
    for (const id of ids) {
      if (!this.differs(id)) continue;
      const count = (earlier.get(id)?.count ?? 0) + (pending.has(id) ? 0 : 1);
      this.rollbacks.set(id, { isJoin: this.live.has(id), count });
      this.enqueue(id);
    }
  }

  /** Called when the state may have become smaller. */
  resumeJoins(): void {
    if (!this.isFull || this.pending.size === 0 || !this.hasRoom()) return;
    this.isFull = false;
    this.requestTurn();
  }

  runTurn(handle: RunHandler): Promise<void> | void {
    this.resumeJoins();
    this.placeholder = undefined;
    const withoutMethod: string[] = [];
    let turn: MemberTurn | undefined;
    for (const id of this.pending) {
      if (this.waitsForRoom(id)) continue;
      this.pending.delete(id);
      if (!this.differs(id)) continue;
      turn = this.turnFor(id);
      if (turn) break;
      withoutMethod.push(id);
    }
    if (withoutMethod.length > 0) this.applyAlone(withoutMethod);
    if (turn) this.requestTurn();
    return turn && handle(turn.handler, turn.message);
  }

  private enqueue(id: string): void {
    // If it has failed even without its method, the state has no room for it.
    if (this.rollbacksOf(id) > MAX_ROLLBACKS + 1) return;
    this.pending.add(id);
    this.requestTurn();
  }

  private waitsForRoom(id: string): boolean {
    if (!this.live.has(id)) return false;
    if (this.isFull || this.hasRoom()) return this.isFull;
    const { definition, parts } = this.owner.hosted;
    const what = `the state of ${definition.type} with room for a member`;
    this.report(
      new PayloadTooLargeError(what, parts.maxPayloadBytes + this.missingBytes, parts.maxPayloadBytes),
    );
    return (this.isFull = true);
  }

  private hasRoom(): boolean {
    // Without saves, nothing else updates the size of the plain fields.
    if (this.missingBytes > 0 && !this.owner.durable) this.owner.fields!.isSerializable();
    return this.missingBytes <= 0;
  }

  private get missingBytes(): number {
    const { hosted, fields } = this.owner;
    return (
      Math.min(JOIN_BYTES, Math.floor(hosted.parts.maxPayloadBytes / 8)) - fields!.collections!.freeBytes
    );
  }

  private report(error: unknown): void {
    const { hosted, name } = this.owner;
    hosted.parts.handlerFailed(hosted.definition.type, name, '@SwarmPresence()', error);
  }

  private rollbacksOf(id: string): number {
    return this.rollbacks.get(id)?.count ?? 0;
  }

  private differs(id: string): boolean {
    return this.live.has(id) !== this.saved.has(id);
  }

  private turnFor(id: string): MemberTurn | undefined {
    const pattern = this.live.has(id) ? 'onMemberJoin' : 'onMemberLeave';
    const method = this.owner.hosted.definition[pattern];
    if (!method || this.rollbacksOf(id) >= MAX_ROLLBACKS) return undefined;
    const invoke: HandlerEntry['invoke'] = (instance, _, context) =>
      method(instance, this.apply(id), context);
    return { message: this.messageFor(pattern), handler: { accepts: 'event', invoke } };
  }

  /**
   * Both sides of a network partition see members leave. Such changes stay out of the state's lineage, because losing
   * them in the conflict loses nothing.
   */
  private applyAlone(ids: readonly string[]): void {
    const { durable, readers } = this.owner;
    const applyAll = (): void => {
      for (const id of ids)
        try {
          if (this.waitsForRoom(id)) this.pending.add(id);
          else this.apply(id);
        } catch (error) {
          this.report(error);
        }
    };
    if (durable) durable.convert(applyAll, (error) => this.report(error));
    else applyAll();
    readers?.stateSettled();
  }

  private apply(id: string): SavedMember {
    const live = this.live.get(id);
    const member = live ? { id, user: live.user } : this.saved.get(id)!;
    if (live) this.saved.add(member);
    else this.saved.remove(id);
    return member;
  }

  private requestTurn(): void {
    if (this.placeholder || this.pending.size === 0 || this.owner.isEnded) return;
    this.placeholder = Message.placeholder(this.owner.name, this.owner.hosted.parts.services.node, this);
    this.owner.mailbox.push(this.placeholder);
  }

  private messageFor(pattern: string): Message {
    const message = Message.toSelf(this.owner.name, this.owner.hosted.parts.services.node, pattern);
    message.hasNoAuthor = true;
    return message;
  }
}
