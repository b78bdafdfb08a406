// Keeps group messages from following the groups that a node's rows had before a stall or a partition (guarantee P18). Successors
// may have changed them, and may be asleep by now, so only that node can find out. Until it has, it warns each peer that links
// to it, ahead of its rows. Every node then holds the group messages for those names.
import { messageOf } from '../../common/errors/thrown.js';
import { backoffMs } from '../../common/runtime/backoff.js';
import { runSliced } from '../../common/runtime/slices.js';
import { batched } from '../../protocol/batches.js';
import type { NodeId } from '../../protocol/node-info.js';
import { protocolHas } from '../../protocol/versions.js';
import { STATEMENT_TIMEOUT_MS } from '../../stores/index.js';
import type { RegistrationParts } from '../registration/registration-parts.js';
import { type Row, RowStatus } from '../registry/row.js';

export const OUTDATED_GROUPS_TOPIC = 'outdated-groups';

const RETRY_MS = 5;
const RETRY_MAX_MS = 200;
/** The batches run one after another, so that saves don't wait for them. */
const BATCH = { bytes: Infinity, items: 500 };

/** A warning names its sender. `null` asks for the log position from which the receiver's groups are current. */
export type OutdatedGroupsQuery = NodeId | null;

export interface OutdatedGroupsParts extends Pick<
  RegistrationParts,
  | 'self'
  | 'runtime'
  | 'logger'
  | 'transport'
  | 'membership'
  | 'index'
  | 'rows'
  | 'peerRows'
  | 'logPublisher'
  | 'roster'
> {
  ask(node: NodeId, topic: string, query: OutdatedGroupsQuery, timeoutMs: number): Promise<unknown>;
  /** Gives a local worker its successor's groups. Resolves to false if it must be called again. */
  update(row: Row): Promise<boolean>;
  /** See `GroupMembers.maySleep`. */
  maySleep(type: string): boolean;
  /** Called when fewer names are in doubt. */
  resolved(): void;
}

export class OutdatedGroups {
  /** The peers whose rows are in doubt, each with a token for its latest warning. */
  private readonly peers = new Map<NodeId, object>();
  /** The number of links that opened while this node was on the inactive side of a partition. */
  private reunions = 0;
  /** The last value of `absences` after which the local rows were updated. */
  private updatedAfter = 0;
  /** The names that were between hosts when a doubt ended, and still are. */
  private readonly leftovers = new Set<string>();

  constructor(private readonly parts: OutdatedGroupsParts) {}

  private get absences(): number {
    return this.parts.membership.stall.count + this.reunions;
  }

  private get areOwnInDoubt(): boolean {
    return this.absences !== this.updatedAfter || this.parts.membership.stall.isStalled;
  }

  /** See `MemberSource.inDoubt`. */
  inDoubt(group: string, members: readonly Row[]): ReadonlySet<string> | undefined {
    const { areOwnInDoubt, peers, leftovers } = this;
    if (!areOwnInDoubt && peers.size === 0 && leftovers.size === 0) return undefined;
    const { self, index, membership } = this.parts;
    // This node's copies of its peers' rows are outdated too. Only it can change the groups of its local objects.
    if (membership.stall.isStalled)
      return new Set(members.flatMap(({ name, node, isPinned }) => (isPinned && node === self ? [] : name)));
    const mayBeOutdated = (row: Row): boolean =>
      this.isBetweenHosts(row) ||
      (!row.isPinned && (row.node === self ? areOwnInDoubt : peers.has(row.node)));
    const names = new Set<string>();
    for (const { name } of [...members, ...index.shadowedMembersOf(group)])
      if (index.rowsOf(name).some(mayBeOutdated)) names.add(name);
    return names.size > 0 ? names : undefined;
  }

  /** The warning shares a lane with the log, which the peer has yet to request. */
  nodeLinked(peer: NodeId): void {
    const { self, transport, roster, logPublisher } = this.parts;
    if (roster?.isActive === false && logPublisher.log.table.size > 0 && !this.areOwnInDoubt) {
      this.reunions++;
      void this.updateOwn();
    }
    if (this.areOwnInDoubt && protocolHas(transport.protocolOf(peer) ?? 0, 'outdatedGroups'))
      void this.ask(peer, self);
  }

  answer(warner: OutdatedGroupsQuery): number | null {
    if (warner !== null) void this.awaitPeer(warner);
    return this.areOwnInDoubt ? null : this.parts.logPublisher.log.seq;
  }

  /** Called when a stall or a partition has ended. */
  async updateOwn(): Promise<void> {
    const { runtime, rows, index, resolved } = this.parts;
    const count = this.absences;
    resolved();
    const names: string[] = [];
    const visit = ({ name, groups, isPinned }: Row): void => {
      if (!isPinned && (groups.length > 0 || index.hasSeveralRows(name))) names.push(name);
    };
    await new Promise<void>((done) => runSliced(runtime, [...rows.values()], visit, done));
    for (let batch of batched(names, () => 0, BATCH))
      for (let attempt = 0; batch.length > 0 && count === this.absences; attempt++) {
        await (attempt > 0 ? this.backOff(attempt) : new Promise<void>((done) => runtime.deferSlice(done)));
        const areDone = await Promise.all(batch.map((name) => this.update(name)));
        batch = batch.filter((_, at) => !areDone[at]);
      }
    if (count !== this.absences) return;
    this.updatedAfter = count;
    await this.doubtEnded();
  }

  private async update(name: string): Promise<boolean> {
    const row = this.parts.rows.get(name);
    // `StoreConnection` reports the outage.
    return !row || this.parts.update(row).catch(() => false);
  }

  /**
   * True if the row may stem from a stalled node's copy of a former host's row. If its worker has fallen asleep since, no other
   * row corrects it. It expires, or its restart loads the groups.
   */
  private isBetweenHosts(row: Row): boolean {
    const { membership, peerRows, maySleep } = this.parts;
    const isRestarting =
      row.orphaned || row.status === RowStatus.starting || !membership.members.get(row.node);
    return (isRestarting || peerRows.isReleased(row)) && !row.isPinned && maySleep(row.type);
  }

  private async doubtEnded(): Promise<void> {
    const { index, resolved } = this.parts;
    const { leftovers } = this;
    for (const group of index.groupNames())
      for (const row of index.membersOf(group)) if (this.isBetweenHosts(row)) leftovers.add(row.name);
    resolved();
    for (let attempt = 0; leftovers.size > 0; attempt++) {
      await this.backOff(attempt);
      for (const name of leftovers)
        if (!index.rowsOf(name).some((row) => this.isBetweenHosts(row))) leftovers.delete(name);
      resolved();
    }
  }

  /** Doubts a peer's rows until their updates have arrived, or the peer is down. */
  private async awaitPeer(peer: NodeId): Promise<void> {
    const { membership, peerRows } = this.parts;
    const warning = {};
    this.peers.set(peer, warning);
    let seq: unknown;
    for (let attempt = 0; membership.members.get(peer); attempt++) {
      // On a busy peer, the latest position can always be ahead, so an earlier one counts too.
      const hasRead = (): boolean => typeof seq === 'number' && (peerRows.tableOf(peer)?.seq ?? -1) >= seq;
      await this.backOff(attempt);
      if (!hasRead()) seq = await this.ask(peer, null);
      if (this.peers.get(peer) !== warning) return;
      if (hasRead()) break;
    }
    this.peers.delete(peer);
    await this.doubtEnded();
  }

  private ask(peer: NodeId, query: OutdatedGroupsQuery): Promise<unknown> {
    const { ask, logger } = this.parts;
    return ask(peer, OUTDATED_GROUPS_TOPIC, query, STATEMENT_TIMEOUT_MS).catch((error: unknown) =>
      logger.debug(`Failed to query ${peer} about outdated groups: ${messageOf(error)}`),
    );
  }

  private backOff(attempt: number): Promise<void> {
    const ms = backoffMs(RETRY_MS, attempt, RETRY_MAX_MS);
    return new Promise((resolve) => void this.parts.runtime.after(ms, resolve));
  }
}
