// Detects silent members (guarantee P7: no node waits longer than `suspectAfterMs` for a crashed peer). Every
// link is pinged once per heartbeat, and any incoming frame counts as a sign of life. `Membership` then
// decides whether a silent node is down.
//
// The detector checks its own node first. If the event loop was blocked, frames from peers are still unread,
// and the peers may have declared this node down in the meantime (see `Stall`).
//
// An outage of the links' carrier counts as such a stall, and not as a partition. Otherwise, every node would continue
// alone, and all but one version of each replicated state would be lost afterward.
import { keepLatest } from '../../common/collections/keep-latest.js';
import { RecentMaximum } from '../../common/collections/recent-maximum.js';
import type { Runtime } from '../../common/runtime/runtime.interface.js';
import { type ClockReading, FrameKind } from '../../protocol/frame.js';
import type { NodeId } from '../../protocol/node-info.js';
import { RECONNECT_MS, slowLimitMs, type Transport } from '../../protocol/transport.interface.js';
import type { Member } from './member.js';
import type { Members } from './members.js';
import type { Stall } from './stall.js';

/** Number of timeout checks per heartbeat. Silence is detected at most a quarter of a heartbeat late. */
const CHECKS_PER_HEARTBEAT = 4;
/**
 * How long this node's registry log must be idle before the node pings its peers. The pings make the peers
 * promptly verify their copies of the registry (guarantee P6).
 */
export const QUIET_LOG_MS = 200;
/** Maximum number of pings whose send time is remembered. This covers several minutes without a pong. */
const KNOWN_PINGS = 256;
/**
 * The multiple of `suspectAfterMs` after which a link without frames is considered dead, even if the peer
 * accepts new connections. Shorter outages are left to TCP, which retransmits with exponential backoff.
 */
const SILENT_FACTOR = 1.5;
/** The ticks that a new connection can take until it delivers the first bytes. */
const DIAL_TICKS = 4;
/** Decay factor applied to the reported event loop delay on each heartbeat. */
const DELAY_DECAY = 0.8;

/** What `FailureDetector` needs from its node. */
export interface FailureDetectorParts {
  readonly runtime: Runtime;
  readonly transport: Transport;
  readonly members: Members;
  readonly heartbeatMs: number;
  readonly suspectAfterMs: number;
  /** Returns the registry log's position and digest to include in a ping to the peer. */
  logState(peer: NodeId): { readonly seq: number | null; readonly digest: number };
  stamp(): number;
  readClock(): ClockReading;
  /** Called on every check while a member has been silent for more than half of `suspectAfterMs`. */
  nodeQuiet(member: Member): void;
  /** Called when a member is silent. See `FailureDetector.isSilent`. */
  nodeSilent(member: Member): void;
  /** Called when leases need recalculating, because time has passed or a ping was acknowledged. */
  leasesDue(): void;
  readonly stall: Pick<Stall, 'detected' | 'pingsSent' | 'pongReceived' | 'check'>;
}

/** Pings all linked members and reports the silent ones. */
export class FailureDetector {
  private pingId = 0;
  private checkedAt = 0;
  private nextPingAt = 0;
  private lastPingAt = 0;
  private delayMs = 0;
  private readonly recentDelays = new RecentMaximum();
  private readonly sentAt = new Map<number, number>();
  private detectedPauses = 0;
  /** True if this node is known to have had a peer since its last pings. */
  private hadPeers = false;

  constructor(private readonly parts: FailureDetectorParts) {}

  start(): void {
    this.checkedAt = this.parts.runtime.now();
    this.lastPingAt = this.checkedAt;
    this.nextPingAt = this.checkedAt;
    this.checkMembers();
  }

  /** The longest event loop delay in the last minute. Short delays between two checks can be missed. */
  get longestDelayMs(): number {
    return Math.max(0, this.recentDelays.read(this.parts.runtime.now()) ?? 0);
  }

  /** The recent event loop delay of the busiest member, which may be this node. */
  get busiestDelayMs(): number {
    return Math.max(this.delayMs, ...Array.from(this.parts.members.peers(), ({ delayMs }) => delayMs));
  }

  /** True while this node has lost the carrier of a peer's link. */
  get isOffline(): boolean {
    const { carrier } = this.parts.transport;
    if (carrier?.status.outage === undefined) return false;
    return [...this.parts.members.peers()].some(({ info }) => carrier.carries(info));
  }

  /** Returns true if an outage of the carrier explains a member's absence. The member may take longer to reconnect than this node. */
  isExcused({ info, lastFrameAt }: Member): boolean {
    const { transport, runtime, suspectAfterMs } = this.parts;
    if (!transport.carrier?.carries(info)) return false;
    const { outage, recoveredAt } = transport.carrier.status;
    if (outage !== undefined) return true;
    return lastFrameAt <= recoveredAt && runtime.now() < recoveredAt + RECONNECT_MS + suspectAfterMs;
  }

  /** Pings all linked members immediately, without waiting for the next heartbeat. */
  pingAll(): void {
    const id = this.newPing();
    for (const peer of this.parts.members.linkedIds()) this.send(peer, id);
  }

  ping(peer: NodeId): void {
    this.send(peer, this.newPing());
  }

  /** Records a ping acknowledgment that counts toward a lease. */
  pingAcknowledged(member: Member, id: number): void {
    const sentAt = this.sentAt.get(id);
    if (sentAt === undefined || sentAt <= member.lastAckedPingAt) return;
    member.lastAckedPingAt = sentAt;
    member.firstAckAt ??= this.parts.runtime.now();
    this.parts.leasesDue();
  }

  /** Called for every pong, including those that don't count toward a lease. */
  pongReceived(id: NodeId, ping: number): void {
    this.parts.stall.pongReceived(id, this.sentAtOf(ping));
  }

  sentAtOf(ping: number): number {
    return this.sentAt.get(ping) ?? -Infinity;
  }

  /** Returns true if the member has been silent for `suspectAfterMs`, plus what both event loops' delays explain. */
  isSilent({ lastHeardAt, delayMs, linked }: Member): boolean {
    const { checkedAt, parts } = this;
    return (
      checkedAt - lastHeardAt > parts.suspectAfterMs + (delayMs + this.delayMs) * (linked ? 1 : DIAL_TICKS)
    );
  }

  /** Returns true if the member's link has been silent long enough to suggest packet loss. */
  isQuiet({ lastFrameAt, delayMs }: Member): boolean {
    const { runtime, suspectAfterMs } = this.parts;
    return runtime.now() - lastFrameAt > suspectAfterMs / 2 + delayMs;
  }

  /** Returns true if the member's link has been silent for so long that it won't recover. */
  isCutOff({ lastFrameAt, delayMs }: Member): boolean {
    const { runtime, suspectAfterMs } = this.parts;
    return runtime.now() - lastFrameAt > suspectAfterMs * SILENT_FACTOR + delayMs;
  }

  /** The number of pauses that other nodes may not have waited for, including one that the next check has yet to detect. */
  get pauses(): number {
    return this.detectedPauses + Number(this.isOverdue);
  }

  /** True if the current stall may hide a takeover. Through a store, even a node that doesn't know this one can take over. */
  get mayBeTakenOver(): boolean {
    return this.parts.members.self.info.hasStore === true || this.isOverdue || this.isOffline;
  }

  /** True if other nodes may have stopped waiting for this one. A new node waits much longer than a peer. */
  private get isOverdue(): boolean {
    const { runtime, suspectAfterMs, members } = this.parts;
    this.hadPeers ||= members.peerCount > 0;
    return runtime.now() - this.lastPingAt > (this.hadPeers ? suspectAfterMs : slowLimitMs(suspectAfterMs));
  }

  /** Called when a link closes. An outage could otherwise start and end between two checks. */
  checkCarrier(): void {
    if (this.isOffline) this.stalled(this.parts.runtime.now());
  }

  private stalled(now: number): void {
    this.nextPingAt = now;
    this.parts.stall.detected(now, this.mayBeTakenOver);
  }

  private newPing(): number {
    const { sentAt, parts } = this;
    const id = (this.pingId = (this.pingId + 1) >>> 0);
    keepLatest(sentAt, id, parts.runtime.now(), KNOWN_PINGS);
    return id;
  }

  private send(peer: NodeId, id: number): void {
    const { transport, stamp, readClock, logState, members } = this.parts;
    const { incarnation } = members.self.info;
    const eventLoopDelayMs = Math.round(this.delayMs);
    transport.send(peer, {
      kind: FrameKind.Ping,
      id,
      stamp: stamp(),
      incarnation,
      eventLoopDelayMs,
      clock: readClock(),
      ...logState(peer),
    });
  }

  private checkMembers(): void {
    const { runtime, members, heartbeatMs, suspectAfterMs, stall } = this.parts;
    const now = runtime.now();
    const lateMs = now - this.checkedAt - heartbeatMs / CHECKS_PER_HEARTBEAT;
    this.checkedAt = now;
    this.recentDelays.record(lateMs, now);
    this.delayMs = Math.max(this.delayMs, Math.min(lateMs, suspectAfterMs));
    // This node was blocked or paused, so its peers' silence doesn't mean anything yet.
    if (lateMs > suspectAfterMs / 2) for (const member of members.peers()) member.lastFrameAt = now;
    // `isSilent` allows for shorter delays. If those restarted the timeout, a busy node would never notice a crash.
    if (lateMs > suspectAfterMs) for (const member of members.peers()) member.lastHeardAt = now;
    const wasPaused = now - this.lastPingAt > suspectAfterMs;
    if (wasPaused) this.detectedPauses = this.pauses;
    if (wasPaused || this.isOffline) this.stalled(now);
    // After a delay, read the queued frames before reporting any member as quiet.
    const isInTime = lateMs < heartbeatMs / CHECKS_PER_HEARTBEAT;
    for (const member of [...members.peers()]) {
      if (this.isSilent(member)) this.parts.nodeSilent(member);
      else if (isInTime && this.isQuiet(member)) this.parts.nodeQuiet(member);
    }
    if (now >= this.nextPingAt) {
      this.nextPingAt = now + heartbeatMs;
      this.pingAll();
      this.lastPingAt = now;
      this.hadPeers = members.peerCount > 0;
      stall.pingsSent(now + suspectAfterMs);
      this.delayMs = this.delayMs < 1 ? 0 : this.delayMs * DELAY_DECAY;
    }
    stall.check();
    this.parts.leasesDue();
    runtime.after(heartbeatMs / CHECKS_PER_HEARTBEAT, () => this.checkMembers());
  }
}
