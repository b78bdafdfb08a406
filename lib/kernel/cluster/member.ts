// The states of a node, as seen by its peers:
//
//   joining            Waits at its join barrier and starts no workers.
//   up                 Hosts and starts workers.
//   suspected          Has been silent for `suspectAfterMs`, or refuses connections. The members poll each
//                      other, and if any of them can reach the node, it's up again.
//   unreachable        No member can reach it, so it's declared down immediately.
//   down               Is no longer a member. Its workers fail over, except for types with a quorum.
//   confirmed stopped  All other hosts of those types (at least a quorum) have fenced it, and its lease has
//                      expired. Its remaining workers fail over.
//
//   leaving            Hands off its workers while still serving requests.
//   left               Has announced its shutdown, so it's down without being suspected first.
import type { NodeFault, NodeInfo } from '../../protocol/node-info.js';

/**
 * The status of a node in the cluster.
 *
 * - `joining`: waiting for the other members to accept it.
 * - `up`: hosts and starts workers.
 * - `leaving`: still serves requests, but starts no new workers.
 * - `suspect`: not responding. Appears only in `inspect()` and `nodes()`.
 * - `down`: removed from the cluster. Appears only in events and logs.
 */
export type NodeStatus = 'joining' | 'up' | 'leaving' | 'suspect' | 'down';

/** This node's view of a cluster member. Only code in `kernel/cluster/` may modify it. */
export interface Member {
  /** The member's identity. It's replaced only for the local node, when that node takes a new incarnation. */
  info: NodeInfo;
  /** The status that the node announced. Never `suspect`. */
  status: NodeStatus;
  /**
   * True if workers may move to the node. False while its application is bootstrapping, because a failed
   * bootstrap would lose their state.
   */
  takesWorkers: boolean;
  /** The faults that the node has announced. It's fit if it has none. See `Fitness`. */
  faults: readonly NodeFault[];
  /** See `StatusChangeFrame.isStalled`. */
  isStalled: boolean;
  linked: boolean;
  /** Monotonic time when the node's latest link opened. */
  linkedAt: number;
  /** Monotonic time when the node last sent a frame or responded to a dial. */
  lastHeardAt: number;
  /** Monotonic time when the node's last frame arrived. */
  lastFrameAt: number;
  /** The node's recent event loop delay in milliseconds, which is added to its silence timeout. */
  delayMs: number;
  /** True while peers are being polled about whether they can reach the node. */
  suspected: boolean;
  /**
   * True if this incarnation of the node has announced that it's a voter, meaning that its ping
   * acknowledgments extend leases (see `VoterStatus`).
   */
  isVoter: boolean;
  /**
   * Monotonic time of the first valid ping acknowledgment from this incarnation. The member hasn't restarted
   * since then, so it remembers every node that it has fenced in the meantime.
   */
  firstAckAt: number | undefined;
  /**
   * Monotonic time when the latest acknowledged ping was sent, or `-Infinity` if none has been acknowledged.
   */
  lastAckedPingAt: number;
  /**
   * True if the member has confirmed, over the current link, that it added this node to its hash ring and
   * sent its existing registry rows.
   */
  acceptedUs: boolean;
  /**
   * True if the member has accepted this node's current incarnation over any link, which means that the
   * member's earlier registry rows have arrived.
   */
  wasSynced: boolean;
}
