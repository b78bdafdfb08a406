// Keeps group messages from following the groups that a node's rows had before a stall or a partition (guarantee P18). Successors
// may have changed them, and may be asleep by now, so only that node can find out. Until it has, it warns each peer that links
// to it, ahead of its rows. Every node then holds the group messages for those names. If a worker has no host to ask, the store decides.
import { messageOf } from '../../common/errors/thrown.js';
import { backoffMs, delay } from '../../common/runtime/backoff.js';
import { runSliced } from '../../common/runtime/slices.js';
import { batched } from '../../protocol/batches.js';
import type { NodeId } from '../../protocol/node-info.js';
import { STATEMENT_TIMEOUT_MS } from '../../stores/index.js';
import type { Standing } from '../messaging/group-messages.interface.js';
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
  | 'tombstones'
  | 'completeness'
> {
  ask(node: NodeId, topic: string, query: OutdatedGroupsQuery, timeoutMs: number): Promise<unknown>;
  /** Gives a local worker its successor's groups. Resolves to false if it must be called again. */
  update(row: Row): Promise<boolean>;
  /** See `GroupMembers.maySleep`. */
  maySleep(type: string): boolean;
  /** Resolves to the store's rows for those of the workers whose groups it knows. */
  read(rows: readonly Row[]): Promise<Row[]>;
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
  /** The rivals of unchecked rows. One may be gone before the check, and have the only sign of a join. */
  private readonly rivals = new Set<Row>();
  /** The store's recent replies, keyed by what the registry had before the read. */
  private readonly stored = new Map<string, Row | 'unknown' | undefined>();
  private readonly unread: Array<{ readonly key: string; readonly row: Row }> = [];

  constructor(private readonly parts: OutdatedGroupsParts) {}

  private get absences(): number {
    return this.parts.membership.stall.count + this.reunions;
  }

  private get areOwnInDoubt(): boolean {
    const { stall, detector } = this.parts.membership;
    return this.absences !== this.updatedAfter || (stall.isStalled && detector.mayBeTakenOver);
  }

  suspectsIn(group: string): Iterable<Row> | undefined {
    if (!this.areOwnInDoubt && this.peers.size + this.leftovers.size === 0) return undefined;
    const rivals = [...this.rivals].filter(({ name }) => this.isUnchecked(name));
    return [...rivals, ...this.parts.index.shadowedRows()].filter(({ groups }) => groups.includes(group));
  }

  rowContested(row: Row): void {
    if (this.absences === this.updatedAfter && this.peers.size === 0) return;
    // Deferred because the index is still being updated.
    this.parts.runtime.defer(() => {
      if (this.isUnchecked(row.name))
        for (const one of [row, ...this.parts.index.rowsOf(row.name)]) this.rivals.add(one);
    });
  }

  /** True if one of the name's hosts has yet to check its groups. */
  private isUnchecked(name: string): boolean {
    const { self, index } = this.parts;
    const isInDoubt = (node: NodeId): boolean => (node === self ? this.areOwnInDoubt : this.peers.has(node));
    return index.rowsOf(name).some(({ isPinned, node }) => !isPinned && isInDoubt(node));
  }

  /** A stalled node's copies of its peers' rows are outdated too. Only it can change the groups of its local objects. */
  hidesGroups(name?: string): boolean {
    const { membership, rows } = this.parts;
    return (
      membership.stall.isStalled && this.areOwnInDoubt && (name === undefined || !rows.get(name)?.isPinned)
    );
  }

  standingOf(group: string, row: Row, isMember: boolean): Standing {
    const { index, maySleep, tombstones } = this.parts;
    const rows = index.rowsOf(row.name);
    const visible = rows[0]?.registration === row.registration ? rows[0] : undefined;
    if (this.hidesGroups(row.name) || this.isUnchecked(row.name)) return 'unknown';
    // A former host's row hides its successor's for a tick.
    const successor = rows.find((one) => one.isRunningOrPrepared && this.hasHost(one));
    if (successor && !this.hasHost(rows[0]!) && successor.groups.includes(group) !== isMember)
      return 'unknown';
    const mayHaveSlept = !isMember && !rows[0]?.isRunning && !row.isPinned && maySleep(row.type);
    const needsStore = mayHaveSlept || rows.some((one) => this.isBetweenHosts(one));
    const stored = needsStore && !tombstones.has(row.registration) ? this.storedRowOf(row, rows) : undefined;
    if (stored === 'unknown') return stored;
    if (stored?.registration !== row.registration)
      return isMember ? row : visible && !mayHaveSlept ? 'left' : 'ended';
    if (stored.groups.includes(group)) return visible ?? stored;
    // A host that disagrees is about to load the store's groups, or to save a join.
    return rows.some((one) => this.hasHost(one) && one.groups.includes(group)) ? 'unknown' : 'left';
  }

  private storedRowOf(row: Row, rows: readonly Row[]): Row | 'unknown' | undefined {
    const key = JSON.stringify([row.name, row.fence, rows.map(({ fence, groups }) => [fence, groups])]);
    if (this.stored.has(key)) return this.stored.get(key);
    this.stored.set(key, 'unknown');
    if (this.unread.push({ key, row }) === 1) this.parts.runtime.defer(() => void this.readStore());
    return 'unknown';
  }

  private async readStore(): Promise<void> {
    const { runtime, read, logger, resolved } = this.parts;
    for (const batch of batched(this.unread.splice(0), () => 0, BATCH)) {
      try {
        const found = new Map((await read(batch.map(({ row }) => row))).map((row) => [row.name, row]));
        for (const { key, row } of batch) this.stored.set(key, found.get(row.name));
      } catch (error) {
        logger.debug(`Failed to read the groups of workers without a host: ${messageOf(error)}`);
      }
      runtime.after(RETRY_MAX_MS, () => batch.forEach(({ key }) => this.stored.delete(key)));
      resolved();
    }
  }

  /** The warning shares a lane with the log, which the peer has yet to request. */
  nodeLinked(peer: NodeId): void {
    const { self, roster, logPublisher } = this.parts;
    if (roster?.isActive === false && logPublisher.log.table.size > 0 && !this.areOwnInDoubt) {
      this.reunions++;
      void this.updateOwn();
    }
    if (this.areOwnInDoubt) void this.ask(peer, self);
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
    if (count === this.updatedAfter) return;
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
    const isRestarting = row.status === RowStatus.starting || !this.hasHost(row);
    return isRestarting && !row.isPinned && this.parts.maySleep(row.type);
  }

  private hasHost(row: Row): boolean {
    const { membership, peerRows } = this.parts;
    return !row.orphaned && membership.members.get(row.node) !== undefined && !peerRows.isReleased(row);
  }

  private async doubtEnded(): Promise<void> {
    const { index, resolved, runtime, peerRows, membership, completeness } = this.parts;
    const { leftovers, rivals } = this;
    for (const row of rivals) if (!this.isUnchecked(row.name)) rivals.delete(row);
    const members = index.groupNames().flatMap((group) => Array.from(index.membersOf(group)));
    const rows = [...members, ...index.shadowedRows()].filter(
      (row) => row.groups.length > 0 && this.isBetweenHosts(row),
    );
    for (const { name } of rows) leftovers.add(name);
    const released = rows.filter((row) => peerRows.isReleased(row));
    const since = runtime.now();
    resolved();
    for (let attempt = 0; leftovers.size > 0; attempt++) {
      await this.backOff(attempt);
      // A successor is logged before the release. If no log has it anymore, it has fallen asleep.
      const areRead = [...membership.members.peers()].every(({ info }) =>
        peerRows.wasReadSince(info.id, since),
      );
      if (areRead && completeness.rulesOutMove()) for (const row of released.splice(0)) peerRows.expire(row);
      for (const name of leftovers)
        if (!index.rowsOf(name).some((row) => this.isBetweenHosts(row))) leftovers.delete(name);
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
    return delay(this.parts.runtime, backoffMs(RETRY_MS, attempt, RETRY_MAX_MS));
  }
}
