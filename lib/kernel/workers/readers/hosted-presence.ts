// The presence of one activation. It connects the members in memory to the nodes that watch them, which get one batch of
// changes at a time, and to the saved state.
import type { MemberRow } from '../../../common/presence/member-list.js';
import { PRESENCE_BATCH_MS } from '../../../common/presence/presence-limits.js';
import type { Timer } from '../../../common/runtime/runtime.interface.js';
import type {
  ChangesOutcome,
  MemberChanges,
  PresenceEvent,
  ReplacedSeat,
} from '../../../protocol/presence.js';
import type { SavedMembers } from '../collections/saved-members.js';
import type { Channel } from '../handlers/channel.interface.js';
import { LiveMembers, type LiveMembersListener } from '../presence/live-members.js';
import { MemberTurns } from '../presence/member-turns.js';
import { PresenceTopic } from './presence-topic.js';
import type { ReadParts } from './read-only-run.js';

export class HostedPresence implements LiveMembersListener {
  readonly members: LiveMembers;
  readonly turns: MemberTurns;
  /** Set while any node is subscribed. */
  topic: PresenceTopic | undefined;
  /** The members in the next batch, mapped to whether only their data has changed. */
  private readonly changed = new Map<string, boolean>();
  private replaced: ReplacedSeat[] = [];
  private batchTimer: Timer | undefined;
  private sentAt = -Infinity;

  constructor(
    private readonly parts: ReadParts,
    saved: SavedMembers,
  ) {
    this.members = new LiveMembers(parts.owner, saved, this);
    this.turns = new MemberTurns(parts.owner, saved, this.members.byId);
  }

  /** Continues with a new instance's `Presence`, which has the same saved members. */
  instanceReplaced(saved: SavedMembers): void {
    saved.live = this.members.byId;
    this.members.saved = this.turns.saved = saved;
  }

  get hasUnsentChanges(): boolean {
    return this.batchTimer !== undefined;
  }

  subscribe(channel: Channel, snapshot: number): void {
    const { members } = this;
    this.topic ??= new PresenceTopic(
      this.parts,
      () => (this.topic = undefined),
      (session) => members.sessionEnded(session),
    );
    const rows = Array.from(members.byId.keys(), (id) => members.rowOf(id));
    this.topic.sendSnapshot(channel, snapshot, rows);
  }

  apply(changes: MemberChanges): ChangesOutcome | null {
    if (!this.topic?.hasSession(changes.session)) return null;
    // The class's `parse` is worker code.
    return this.parts.owner.runMethod(() => this.members.apply(changes));
  }

  memberChanged(id: string): void {
    this.changed.set(id, false);
    this.scheduleBatch();
    this.turns.memberChanged(id);
  }

  dataChanged(id: string): void {
    if (!this.changed.has(id)) this.changed.set(id, true);
    this.scheduleBatch();
  }

  seatReplaced(seat: ReplacedSeat): void {
    this.replaced.push(seat);
    this.scheduleBatch();
  }

  close(): void {
    this.batchTimer?.cancel();
    this.members.close();
  }

  private scheduleBatch(): void {
    const { runtime } = this.parts.owner.hosted.parts;
    const waitMs = Math.max(0, this.sentAt + PRESENCE_BATCH_MS - runtime.now());
    this.batchTimer ??= runtime.after(waitMs, () => {
      this.batchTimer = undefined;
      this.sentAt = runtime.now();
      this.sendBatch();
    });
  }

  private sendBatch(): void {
    const { members, changed, replaced } = this;
    const rows = Array.from(changed, ([id, isDataOnly]): MemberRow =>
      isDataOnly ? [id, members.byId.get(id)!.data] : members.rowOf(id),
    );
    changed.clear();
    this.replaced = [];
    this.topic?.emit({ rows, replaced } satisfies PresenceEvent);
  }
}
