// Finds unlinked clusters: nodes that use the same store and cluster name, but were never linked to this node, as in a deploy
// on a platform whose instances can't connect. Only a caller may take a worker from them.
//
// Each side lists itself in a row, and every node reads those rows once per heartbeat. A side renews its row only
// while it sees another one, and empties the other one if that stays unchanged. So a cluster without unlinked nodes writes
// only when its members change. A wrong verdict delays or repeats work, but safety comes from the workers' claims.
import { keepLatest } from '../../../common/collections/keep-latest.js';
import { isSameList } from '../../../common/collections/same-list.js';
import { messageOf } from '../../../common/errors/thrown.js';
import type { KernelLogger, Runtime } from '../../../common/runtime/runtime.interface.js';
import { WarningThrottle } from '../../../common/runtime/warning-throttle.js';
import { withTimeout } from '../../../common/runtime/with-timeout.js';
import type { NodeId } from '../../../protocol/node-info.js';
import type { Member } from '../../cluster/member.js';
import type { Members } from '../../cluster/members.js';
import { UNREACHABLE_REMEDY } from '../../cluster/unreachable-remedy.js';
import { byWriterOrder } from './roster-sides.js';
import { namesOf, type Roster } from './roster.js';
import type { Side, SideRow, SideRows } from './side-rows.js';
import type { StoreConnection } from '../connection/store-connection.js';

/** For how many rounds a row may stay unchanged. Counting rounds instead of time allows for a slow database. */
const SILENT_ROUNDS = 3;
/** How many changes to a side's row it takes to report that side. Nodes that start together link sooner. */
const REPORTED_CHANGES = 3;
const MAX_LINKED_NODES = 4_096;

export interface UnlinkedClustersParts {
  readonly runtime: Runtime;
  readonly logger: KernelLogger;
  readonly members: Members;
  readonly options: { readonly heartbeatMs: number; readonly suspectAfterMs: number };
  readonly roster: Pick<Roster, 'standby'>;
  readonly storeConnection: Pick<StoreConnection, 'searches' | 'outage'>;
  /** Called after every look at the rows. */
  looked(): void;
}

interface WatchedRow extends SideRow {
  /** How often this node has seen the row change since it was free. */
  readonly changes: number;
  silentRounds: number;
}

type TakenRow = WatchedRow & { readonly side: Side };

export class UnlinkedClusters {
  private rows: WatchedRow[] = [];
  /** The current and former members. If those are cut off, the roster decides which side continues. */
  private readonly linked = new Map<NodeId, true>();
  private readonly warnings = new WarningThrottle();
  private hasLooked = false;
  private hasLeft = false;
  private lastLook: Promise<void> = Promise.resolve();
  private nextLook: Promise<void> | undefined;
  private isRoundDue = false;

  constructor(
    private readonly parts: UnlinkedClustersParts,
    private readonly store: SideRows,
  ) {}

  /** Starts the rounds, which continue until the runtime is closed. */
  start(): void {
    const { runtime, options } = this.parts;
    this.isRoundDue = true;
    void this.look().then(() => runtime.after(options.heartbeatMs, () => this.start()));
  }

  /** Reads the rows with a statement that is sent after this call, and updates this side's. Never rejects. */
  look(): Promise<void> {
    this.nextLook ??= this.lastLook = this.lastLook.then(() => {
      this.nextLook = undefined;
      return this.lookNow();
    });
    return this.nextLook;
  }

  /** Frees this side's row if no host remains, so that the next node to start doesn't wait for a sign of life. */
  async leave(withinMs: number): Promise<void> {
    const { runtime, logger } = this.parts;
    this.hasLeft = true;
    if (this.hasSuccessor) return;
    await withTimeout(runtime, withinMs, 'no reply', () => this.look()).catch((error: unknown) =>
      logger.debug(`Failed to record that the last node has left: ${messageOf(error)}`),
    );
  }

  /** Resolves to true if an earlier release may have been the last to use the store. */
  async followsEarlierRelease(): Promise<boolean> {
    await this.look();
    return this.store.followsEarlierRelease !== false;
  }

  nodeLinked(id: NodeId): void {
    keepLatest(this.linked, id, true, MAX_LINKED_NODES);
  }

  /** True if another side has a row, even if it's only partitioned from this one, or stands by. */
  get isAnyListed(): boolean {
    return this.takenRows().some((row) => !this.isOwn(row));
  }

  /** Changes whenever a side writes its row, even if that side has come and gone between two looks. */
  get writes(): number {
    return this.rows.reduce((sum, { version }) => sum + (version?.revision ?? 0), 0);
  }

  /** True if an unlinked node may be running workers. */
  get isAny(): boolean {
    return this.rivals().length > 0;
  }

  /** True if such an unlinked node has shown a sign of life. */
  get isAnyAlive(): boolean {
    return this.rivals().some(({ changes }) => changes > 0);
  }

  /** Names the unlinked nodes that have been running for a while, if there are any. */
  get problem(): string | undefined {
    const nodes = this.unlinkedClusters().flatMap(({ side, changes }) =>
      changes < REPORTED_CHANGES ? [] : side.nodes,
    );
    if (nodes.length === 0) return undefined;
    return `a second cluster with the same name is using the store, because this node can't reach ${namesOf(nodes)}`;
  }

  /** Returns true if work of this type that belongs to no side, such as a job, is left to an unlinked node that came first. */
  precede(type: string): boolean {
    if (!this.hasLooked) return true;
    const own = this.parts.roster.standby === undefined ? this.ownRows()[0] : undefined;
    return this.rivals().some((row) => row.side.types.includes(type) && (!own || byRank(row, own) < 0));
  }

  /**
   * Resolves to true if an unlinked node has a worker's claim.
   *
   * @param isAsleep true if no node of this side has the worker. If no side has its claim either, the first one wakes it.
   * @throws StoreError
   */
  async have(name: string, isAsleep: boolean): Promise<boolean> {
    const { storeConnection, members } = this.parts;
    const worker = await storeConnection.searches.add({ name });
    if (!worker || members.get(worker.node)) return false;
    const { node, type } = worker;
    const isClaimed = this.rivals().some(
      ({ side }) => side.nodes.includes(node) && side.types.includes(type),
    );
    return isClaimed || (isAsleep && this.precede(type));
  }

  private takenRows(): TakenRow[] {
    return this.rows.filter((row): row is TakenRow => row.side !== undefined);
  }

  private isOwn({ side }: TakenRow): boolean {
    return side.nodes.some((id) => this.parts.members.get(id));
  }

  private ownRows(): TakenRow[] {
    return this.takenRows()
      .filter((row) => this.isOwn(row))
      .sort(byRank);
  }

  private wasLinked({ side }: TakenRow): boolean {
    return side.nodes.some((id) => this.linked.has(id));
  }

  /** A silent row normally counts until it's emptied, but this side may have no node that can write. */
  private unlinkedClusters(): TakenRow[] {
    return this.takenRows().filter(
      (row) => !this.isOwn(row) && !this.wasLinked(row) && row.silentRounds < 2 * this.patienceWith(row),
    );
  }

  private rivals(): TakenRow[] {
    return this.unlinkedClusters().filter(({ side }) => !side.isStandingBy);
  }

  private patienceWith({ changes }: WatchedRow): number {
    const { suspectAfterMs, heartbeatMs } = this.parts.options;
    return changes === 0 ? SILENT_ROUNDS : Math.max(SILENT_ROUNDS, suspectAfterMs / heartbeatMs + 1);
  }

  private hosts(): Member[] {
    const { members } = this.parts;
    return [members.self, ...members.peers()].filter(({ info }) => info.hosting && info.hasStore);
  }

  private writers(): Member[] {
    return this.hosts()
      .filter(({ status }) => status !== 'joining')
      .sort(byWriterOrder);
  }

  private get hasSuccessor(): boolean {
    return this.writers().some(({ status }) => status === 'up');
  }

  private async lookNow(): Promise<void> {
    const { storeConnection, members, runtime, logger, looked } = this.parts;
    const isRound = this.isRoundDue;
    this.isRoundDue = false;
    try {
      if (storeConnection.outage !== undefined) this.forgetSilence();
      else {
        await this.read(isRound);
        if (this.hasLeft) await this.freeOwnRows();
        else if (this.writers()[0] === members.self) await this.write(isRound);
      }
    } catch (error) {
      // `StoreConnection` reports an outage, and `Roster` a database that rejects these rows.
      logger.debug(`Failed to look for other clusters in the store: ${messageOf(error)}`);
    }
    this.hasLooked = true;
    const { problem } = this;
    if (problem !== undefined && this.warnings.allows(problem, runtime.now()))
      logger.warn(
        `${problem}. Stored state is safe, but calls take workers from each other. ${UNREACHABLE_REMEDY}`,
      );
    looked();
  }

  private forgetSilence(): void {
    for (const row of this.rows) row.silentRounds = 0;
  }

  private async read(isRound: boolean): Promise<void> {
    const rows = await this.store.read();
    const isFirst = this.rows.length === 0;
    // Others have no reason to renew their rows before this side has one.
    const silence = Number(isRound && this.parts.members.self.status !== 'joining');
    this.rows = rows.map(({ index, version, side }) => {
      const { version: seen, changes = 0, silentRounds = 0 } = this.rows[index] ?? {};
      if (isFirst || !side) return { index, version, side, changes: 0, silentRounds: 0 };
      return version?.revision === seen?.revision
        ? { index, version, side, changes, silentRounds: silentRounds + silence }
        : { index, version, side, changes: changes + 1, silentRounds: 0 };
    });
  }

  private async write(isRound: boolean): Promise<void> {
    const [own, ...merged] = this.ownRows();
    const others = this.takenRows().filter((row) => !this.isOwn(row));
    const hosts = this.hosts();
    const side: Side = {
      nodes: hosts.map(({ info }) => info.id).sort(),
      types: [...new Set(hosts.flatMap(({ info }) => info.types))].sort(),
      rank: own?.side.rank ?? Math.max(0, ...others.map((row) => row.side.rank)) + 1,
      isStandingBy: this.parts.roster.standby !== undefined,
    };
    if (!own) return this.takeFreeRow(side);
    if (!isSameSide(own.side, side) || (isRound && others.length > 0)) await this.set(own, side);
    const silent = others.filter((row) => row.silentRounds >= this.patienceWith(row));
    for (const row of [...merged, ...silent]) await this.set(row, undefined);
  }

  private async takeFreeRow(side: Side): Promise<void> {
    for (const row of this.rows) if (!row.side && (await this.set(row, side))) return this.forgetSilence();
  }

  private async freeOwnRows(): Promise<void> {
    if (this.hasSuccessor || !this.parts.members.self.info.hosting) return;
    for (const row of this.takenRows())
      if (this.isOwn(row) || this.wasLinked(row)) await this.set(row, undefined);
  }

  private async set(row: SideRow, side: Side | undefined): Promise<boolean> {
    const written = await this.store.write(row, side);
    if (written) this.rows[row.index] = { ...written, changes: 0, silentRounds: 0 };
    return written !== undefined;
  }
}

function byRank(one: TakenRow, other: TakenRow): number {
  return one.side.rank - other.side.rank || one.index - other.index;
}

function isSameSide(one: Side, other: Side): boolean {
  return (
    one.isStandingBy === other.isStandingBy &&
    isSameList(one.nodes, other.nodes) &&
    isSameList(one.types, other.types)
  );
}
