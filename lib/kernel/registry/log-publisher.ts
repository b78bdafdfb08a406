// Streams this node's log to all peers, and tracks when enough of them have acknowledged an entry (guarantees
// P4 and P6).
import { appendItem, type LinkedItem, removeItem, LinkedList } from '../../common/collections/linked-list.js';
import { CoalescedTask } from '../../common/runtime/coalesced-task.js';
import type { Runtime } from '../../common/runtime/runtime.interface.js';
import { FrameKind, type LogRequestFrame } from '../../protocol/frame.js';
import type { NodeId } from '../../protocol/node-info.js';
import type { Transport } from '../../protocol/transport.interface.js';
import { LogSender, ROWS_PER_FRAME } from './log-sender.js';
import { OwnLog } from './own-log.js';

/**
 * How long to wait for the first few peers to acknowledge before asking all peers (a hedged request). One of
 * the first few may be paused.
 */
const HEDGE_MS = 10;

/** A caller waiting for enough peers to acknowledge the log up to `seq`. */
class AckWaiter implements LinkedItem {
  previous: LinkedItem | undefined;
  next: LinkedItem | undefined;
  /** True once `done` has been called or the wait was canceled. */
  isDone = false;

  constructor(
    readonly seq: number,
    /** The number of peers that must acknowledge. If there are fewer peers, all of them must. */
    readonly acks: number,
    /**
     * The number of peers with a quorum seat (voters) that must acknowledge. Unlike `acks`, this isn't
     * reduced if there are fewer peers.
     */
    readonly minVoters: number,
    readonly isVoter: (peer: NodeId) => boolean,
    /**
     * The peer that receives the reply. It doesn't need to acknowledge, because the entries precede the reply
     * on its link.
     */
    readonly requester: NodeId | undefined,
    readonly done: () => void,
    /** Until this monotonic time, every responsive peer must acknowledge too. */
    readonly allUntil: number,
  ) {}
}

export interface LogPublisherParts {
  readonly node: NodeId;
  readonly incarnation: number;
  readonly runtime: Runtime;
  readonly transport: Transport;
  /** Called the first time that a peer has been sent the whole log on its current link. */
  peerCaughtUp(peer: NodeId): void;
  /** Called when `isBacklogRead()` may have become true. */
  backlogRead(): void;
  /** Called when new entries are about to be sent. */
  logGrew(): void;
  /** Returns the number of other members, whether or not they're connected. */
  peerCount(): number;
  /** How long a peer may take to acknowledge the log before it counts as unresponsive. */
  readonly patienceMs: number;
}

export class LogPublisher {
  readonly log: OwnLog;
  private readonly senders = new Map<NodeId, LogSender>();
  /** The sequence number of the last entry broadcast to live peers. */
  private streamedSeq = 0;
  /** Callers waiting for acknowledgments, ordered by log position. */
  private readonly waiters = new LinkedList<AckWaiter>();
  /** True while the hedge timer is running. When it fires, all peers are asked to acknowledge. */
  private isHedgeDue = false;
  private readonly nextRecheck = new CoalescedTask(
    (run) => this.parts.runtime.defer(run),
    () => this.recheckWaiters(),
  );
  /** When entries were last sent, in monotonic time. */
  lastChangeAt = 0;

  constructor(private readonly parts: LogPublisherParts) {
    this.log = new OwnLog(parts.node, parts.incarnation, parts.runtime, () => this.stream());
  }

  /** Creates a sender for a new link. Nothing is sent until the peer requests the log. */
  nodeLinked(peer: NodeId): void {
    this.nodeUnlinked(peer);
    const { runtime, transport, peerCaughtUp } = this.parts;
    this.senders.set(peer, new LogSender(peer, { runtime, transport, log: this.log, peerCaughtUp }));
  }

  nodeUnlinked(peer: NodeId): void {
    this.senders.get(peer)?.close();
    this.senders.delete(peer);
  }

  /**
   * Rechecks the callers waiting for acknowledgments after the peers or quorum seats change. The
   * acknowledgments already received may now be enough, and peers won't repeat them.
   */
  peersChanged(): void {
    // Recheck once per tick, because there are thousands of changes when many nodes start at once.
    if (!this.waiters.isEmpty) this.nextRecheck.schedule();
  }

  /** Handles a peer's log request. `isFirst` is true for the first request on its current link. */
  logRequested(peer: NodeId, { incarnation, seq }: LogRequestFrame, isFirst: boolean): void {
    this.log.flush();
    this.senders.get(peer)?.startFrom(incarnation, seq, isFirst);
    this.recheckWaiters();
    this.parts.backlogRead();
  }

  logAcknowledged(peer: NodeId, seq: number): void {
    const sender = this.senders.get(peer);
    if (!sender || seq <= sender.acked || seq > this.log.seq) return;
    const wasRead = sender.isBacklogRead;
    sender.acked = seq;
    this.recheckWaiters();
    if (!wasRead) this.parts.backlogRead();
  }

  linkDrained(peer: NodeId): void {
    this.senders.get(peer)?.linkDrained();
  }

  /**
   * Returns the log position and digest to include in a ping. `seq` is `null` until the peer has been sent
   * the whole log.
   */
  logStateFor(peer: NodeId): { readonly seq: number | null; readonly digest: number } {
    this.log.flush();
    const { seq, digest } = this.log.table;
    return { seq: this.senders.get(peer)?.isLive ? seq : null, digest };
  }

  /**
   * Calls `done` once enough peers (`acks`) have acknowledged the current log. If the cluster has fewer
   * peers, all of them must acknowledge. At least `minVoters` of them must hold a quorum seat. Returns a
   * function that cancels the wait.
   *
   * @param requester the peer that `done` replies to, which doesn't need to acknowledge
   * @param mustBeKnown true to wait for every responsive peer as well
   */
  whenAcknowledged(
    acks: number,
    requester: NodeId | undefined,
    done: () => void,
    minVoters = 0,
    isVoter: (peer: NodeId) => boolean = () => true,
    mustBeKnown = false,
  ): () => void {
    const allUntil = mustBeKnown ? this.parts.runtime.now() + this.parts.patienceMs : 0;
    const waiter = new AckWaiter(this.log.seq, acks, minVoters, isVoter, requester, done, allUntil);
    this.log.whenFlushed(() => {
      if (waiter.isDone) return undefined;
      if (this.isAcknowledged(waiter)) return done();
      appendItem(this.waiters, waiter);
      return this.requestAcks(waiter);
    });
    return () => {
      waiter.isDone = true;
      removeItem(waiter);
    };
  }

  /** Resolves once every responsive peer has acknowledged the current log, and to true if those are all members. */
  whenKnown(): Promise<boolean> {
    const { seq } = this.log;
    const count = (): number => [...this.senders.values()].filter(({ acked }) => acked >= seq).length;
    return new Promise((resolve) => {
      this.whenAcknowledged(
        0,
        undefined,
        () => resolve(count() >= this.parts.peerCount()),
        0,
        undefined,
        true,
      );
    });
  }

  /** True if every connected peer has been sent the whole log. */
  get isFullySent(): boolean {
    for (const sender of this.senders.values()) if (!sender.isLive) return false;
    return true;
  }

  /**
   * True if every connected peer has read the rows from before its link opened. The tombstones that it has for them
   * have then arrived too.
   */
  isBacklogRead(): boolean {
    for (const sender of this.senders.values()) if (!sender.isBacklogRead) return false;
    return true;
  }

  /** The number of callers waiting for acknowledgments. */
  get waitingForAcks(): number {
    return this.waiters.items().length;
  }

  /** Broadcasts unsent entries to the peers that are following the live stream. */
  private stream(): void {
    const { log } = this;
    this.lastChangeAt = this.parts.runtime.now();
    this.parts.logGrew();
    while (this.streamedSeq < log.seq) {
      const from = this.streamedSeq + 1;
      const ops = log.read(from, ROWS_PER_FRAME);
      this.streamedSeq += ops.length;
      const live = this.sendersAt(from - 1);
      if (live.length === 0) continue;
      const frame = {
        kind: FrameKind.LogBatch,
        incarnation: log.table.incarnation,
        firstSeq: from,
        needsAck: false,
        entries: ops,
      };
      const peers = live.map(({ peer }) => peer);
      const refused = this.parts.transport.broadcast(peers, frame);
      for (const sender of live) {
        if (refused.includes(sender.peer)) sender.linkFull();
        else sender.markSent(this.streamedSeq);
      }
    }
  }

  /** Returns the senders of live peers that have been sent the log up to exactly `seq`. */
  private sendersAt(seq: number): LogSender[] {
    const found: LogSender[] = [];
    for (const sender of this.senders.values()) if (sender.isLive && sender.sent === seq) found.push(sender);
    return found;
  }

  /**
   * Requests acknowledgments from as few peers as possible, because each request wakes two processes. Peers
   * with a quorum seat come first if any are required. Next come the peers that acknowledged most recently,
   * since they're known to be responsive.
   */
  private requestAcks(waiter: AckWaiter): void {
    const { acks, minVoters, isVoter } = waiter;
    const ackedBy = (sender: LogSender): number =>
      hasAcknowledged(sender, waiter) ? Number.MAX_SAFE_INTEGER : sender.acked;
    const candidates = this.sendersAt(this.streamedSeq).sort((a, b) => ackedBy(b) - ackedBy(a));
    if (minVoters > 0) candidates.sort((a, b) => Number(isVoter(b.peer)) - Number(isVoter(a.peer)));
    for (const sender of candidates.slice(0, waiter.allUntil ? Infinity : this.requiredAcks(acks, minVoters)))
      if (!hasAcknowledged(sender, waiter)) this.requestAck(sender);
    this.scheduleHedge();
  }

  /** Asks all peers to acknowledge every `HEDGE_MS`, for as long as a caller is waiting. */
  private scheduleHedge(): void {
    if (this.isHedgeDue) return;
    this.isHedgeDue = true;
    const { streamedSeq } = this;
    this.parts.runtime.after(HEDGE_MS, () => {
      this.isHedgeDue = false;
      const { first } = this.waiters;
      if (first === undefined) return;
      if (first.seq <= streamedSeq)
        for (const sender of this.sendersAt(this.streamedSeq)) this.requestAck(sender);
      this.giveUpOnSlowPeers();
      this.scheduleHedge();
    });
  }

  private giveUpOnSlowPeers(): void {
    const now = this.parts.runtime.now();
    const late = this.waiters.items().findLast(({ allUntil }) => allUntil > 0 && allUntil <= now);
    if (!late) return;
    for (const sender of this.senders.values()) if (sender.acked < late.seq) sender.overdue = late.seq;
    this.recheckWaiters();
  }

  /**
   * Requests an acknowledgment by sending an empty batch. If the batch is lost, the peer acknowledges on the
   * next ping.
   */
  private requestAck(sender: LogSender): void {
    if (sender.ackRequested >= this.streamedSeq) return;
    const { incarnation } = this.log.table;
    const frame = {
      kind: FrameKind.LogBatch,
      incarnation,
      firstSeq: this.streamedSeq + 1,
      needsAck: true,
      entries: [],
    };
    if (this.parts.transport.send(sender.peer, frame) === 'queued') sender.ackRequested = this.streamedSeq;
  }

  private requiredAcks(acks: number, minVoters: number): number {
    return Math.max(minVoters, Math.min(acks, this.parts.peerCount()));
  }

  private recheckWaiters(): void {
    for (const waiter of this.waiters.items()) {
      if (waiter.isDone || !this.isAcknowledged(waiter)) continue;
      waiter.isDone = true;
      removeItem(waiter);
      waiter.done();
    }
  }

  private isAcknowledged(waiter: AckWaiter): boolean {
    const { acks, minVoters, isVoter } = waiter;
    let peers = 0;
    for (const sender of this.senders.values()) {
      if (hasAcknowledged(sender, waiter)) peers++;
      else if (waiter.allUntil > 0 && sender.acked >= sender.overdue) return false;
    }
    if (peers < this.requiredAcks(acks, minVoters)) return false;
    if (minVoters === 0) return true;
    let voters = 0;
    for (const sender of this.senders.values())
      if (hasAcknowledged(sender, waiter) && isVoter(sender.peer)) voters++;
    return voters >= minVoters;
  }
}

function hasAcknowledged(sender: LogSender, { seq, requester }: AckWaiter): boolean {
  return sender.acked >= seq || (sender.peer === requester && sender.hasSent(seq));
}
