// Reconciles orphans with other nodes in two ways (see orphans.ts):
//
// - It answers queries from less up-to-date survivors, which ask whether the rows that they weren't sent have
//   ended.
// - It periodically gossips orphans that haven't restarted to a random peer, which may have missed them or
//   may know that they have ended. Orphans that won a conflict go to all peers, because only the loser's node
//   knows about them.
import { CoalescedTask } from '../../common/runtime/coalesced-task.js';
import { FrameKind, type OrphansFrame } from '../../protocol/frame.js';
import { incarnationKey, type NodeId } from '../../protocol/node-info.js';
import type { RowContent } from '../../protocol/row-content.js';
import type { DeadNode, DeadNodes } from './dead-nodes.js';
import type { OrphanParts } from './orphan-parts.js';
import type { OrphanRows } from './orphan-rows.js';
import type { OrphanSender } from './orphan-sender.js';
import type { Row } from './row.js';

/** The average interval between gossip rounds. Each round goes to one random peer. */
const GOSSIP_INTERVAL_MS = 2_000;
const ROWS_PER_GOSSIP = 64;

/** The maximum number of queries per dead node that can be deferred until the survivors agree. */
const DEFERRED_QUERIES_LIMIT = 1_024;

export class OrphanGossip {
  private readonly nextRound = new CoalescedTask(
    (run) => this.parts.runtime.after(GOSSIP_INTERVAL_MS * (0.5 + this.parts.runtime.random()), run),
    () => {
      this.gossipSample();
      this.schedule();
    },
  );

  constructor(
    private readonly parts: Pick<
      OrphanParts,
      'runtime' | 'index' | 'tombstones' | 'linkedPeers' | 'isReleased' | 'orphansSettled'
    >,
    private readonly dead: DeadNodes,
    private readonly sender: OrphanSender,
    private readonly orphanRows: OrphanRows,
  ) {}

  /**
   * Reconciles orphans gossiped by a peer with the local ones, and sends back tombstones for any that have
   * ended. If the two nodes have read different amounts of the dead node's log, the node that is ahead sends
   * its rows. Otherwise, this node adopts each orphan whose name has no valid row here. A name can lack a row
   * if its last activation lost a conflict to the dead node.
   */
  gossipReceived(from: NodeId, { node, incarnation, seq, last, rows }: OrphansFrame): void {
    const { index, orphansSettled, isReleased } = this.parts;
    const unknown = this.orphanRows
      .withoutEnded(from, node, rows)
      .filter(({ name }) => index.rowsOf(name).every(isReleased));
    const own = this.dead.logPositionOf(node, incarnation);
    if (last && seq < own) this.sender.sendAllRows(from, this.dead.getOrEmpty(node, incarnation));
    if (last && seq > own)
      this.sender.sendFrame(from, { kind: FrameKind.LogPosition, node, incarnation, seq: own });
    if (seq !== own || unknown.length === 0) return;
    const { table } = this.dead.getOrAdd(node, incarnation);
    for (const row of unknown) {
      row.orphaned = true;
      table.put(row);
      index.add(row);
    }
    // Keep gossiping: the peer could crash, and other nodes may know that these registrations have ended.
    this.schedule();
    orphansSettled();
  }

  /** Schedules the next gossip round. Rounds continue until no dead node has rows left. */
  schedule(): void {
    if (this.dead.size > 0) this.nextRound.schedule();
  }

  /**
   * Sends all peers a dead node's orphans that won a name conflict against a local worker. Only this node may
   * know about those orphans, so they would be lost if it crashed.
   */
  gossipConflictWinners(dead: DeadNode): void {
    dead.conflictWinners = dead.conflictWinners.filter((row) => dead.table.get(row.name) === row);
    if (dead.conflictWinners.length === 0) return;
    const { conflictWinners } = dead;
    for (const peer of this.parts.linkedPeers())
      this.sender.sendSomeRows(peer, dead, 'gossip', conflictWinners);
  }

  /** Sends all peers the orphans that they may have taken for sleepers. Samples would take too long for that many. */
  gossipSleepers(dead: DeadNode): void {
    if (!dead.keepsSleepers) return;
    dead.keepsSleepers = false;
    for (const peer of this.parts.linkedPeers())
      this.sender.sendSomeRows(peer, dead, 'gossip', dead.table.values());
  }

  /** Sends a random sample of each dead node's orphans to one random peer. */
  private gossipSample(): void {
    const { runtime, linkedPeers } = this.parts;
    const peers = [...linkedPeers()];
    const peer = peers[Math.floor(runtime.random() * peers.length)];
    if (peer === undefined) return;
    for (const dead of this.dead.all()) {
      const { table } = dead;
      if (dead.revival) continue;
      this.gossipConflictWinners(dead);
      const rows: Row[] = [];
      let skipped = Math.floor(runtime.random() * Math.max(0, table.size - ROWS_PER_GOSSIP));
      for (const row of table.values()) {
        if (skipped-- > 0) continue;
        if (rows.length === ROWS_PER_GOSSIP) break;
        if (this.orphanRows.survivesNode(row, dead)) rows.push(row);
      }
      if (rows.length > 0) this.sender.sendSomeRows(peer, dead, 'gossip', rows);
    }
  }

  /** Replies to a query about which rows have ended, or defers it if this node can't tell yet. */
  queryReceived(from: NodeId, frame: OrphansFrame): void {
    const dead = this.dead.get(incarnationKey(frame.node, frame.incarnation));
    if (!dead || !dead.isUnsureOf(frame.rows)) this.answer(from, frame);
    else if (dead.deferredQueries.length < DEFERRED_QUERIES_LIMIT) dead.deferredQueries.push([from, frame]);
    // An empty reply is safe, because the peer then keeps its rows.
    else this.sendEndedRows(from, frame, []);
  }

  /**
   * Treats the unconfirmed rows as valid now that the survivors agree. Replies to the deferred queries, and
   * sends those rows to the peers that haven't received them.
   */
  rowsConfirmed(dead: DeadNode): void {
    const { unconfirmed, deferredQueries, partlyInformed } = dead;
    dead.unconfirmed = new Set();
    dead.deferredQueries = [];
    for (const [from, frame] of deferredQueries) this.answer(from, frame);
    if (unconfirmed.size > 0)
      for (const peer of partlyInformed) this.sender.sendSomeRows(peer, dead, 'gossip', unconfirmed);
    partlyInformed.clear();
  }

  /**
   * Replies with the queried rows that have ended. A row has ended if its registration has a tombstone, or if
   * this node has read at least as much of the log and has no row for the registration.
   *
   * If this node does have a row, the worker is alive, possibly on a node that the peer doesn't know yet. The
   * peer then keeps its own row, so that the registration survives even if both that node and this one crash.
   */
  private answer(from: NodeId, frame: OrphansFrame): void {
    const { node, incarnation, seq } = frame;
    const { index, tombstones } = this.parts;
    const hasReadAsMuch = this.dead.logPositionOf(node, incarnation) >= seq;
    const hasEnded = (name: string, registration: string): boolean =>
      tombstones.has(registration) ||
      (hasReadAsMuch && index.rowsOf(name).every((row) => row.registration !== registration));
    const ended = frame.rows.filter(({ name, registration }) => hasEnded(name, registration));
    this.sendEndedRows(from, frame, ended);
  }

  /** Sends a reply, which echoes the query with only the rows that have ended. */
  private sendEndedRows(to: NodeId, query: OrphansFrame, rows: readonly RowContent[]): void {
    this.sender.sendFrame(to, { ...query, purpose: 'ended', rows });
  }
}
