// Keeps a joining node from starting alone while another node in its cluster is up and responding, but the
// two can't link (guarantee P1). Typical causes are a hostname that doesn't resolve, a closed port, or a
// duplicate ID. On its own, the joining node would start workers that are already running on the other node.
// Nodes that are all still joining don't block each other.
import { millisecondsBetween } from '../../common/runtime/hybrid-logical-clock.js';
import type { KernelLogger, Runtime } from '../../common/runtime/runtime.interface.js';
import { WarningThrottle } from '../../common/runtime/warning-throttle.js';
import {
  addressKey,
  type Address,
  type NodeId,
  type NodeInfo,
  type AnnouncedStatus,
} from '../../protocol/node-info.js';
import type { DialOutcome } from '../../protocol/transport.interface.js';
import type { Members } from './members.js';

/**
 * How long a response from a node that can't link keeps this node from starting alone. If `suspectAfterMs` is
 * longer, it's used instead. The time is long because a node that can't be dialed makes contact only once per
 * discovery round.
 */
export const RESPONSE_TTL_MS = 10_000;

/** What `UnlinkableNodes` needs from its node. */
export interface UnlinkableNodesParts {
  readonly runtime: Runtime;
  readonly logger: KernelLogger;
  readonly members: Pick<Members, 'self' | 'peers'>;
  readonly aloneAfterMs: number;
  readonly suspectAfterMs: number;
}

interface PeerResponse {
  readonly id: NodeId;
  /** The address that responded, or `undefined` if the peer dialed this node and can't be dialed back. */
  readonly address: Address | undefined;
  readonly why: string;
  /** Monotonic time of the first response. `at` is the time of the latest. */
  readonly since: number;
  readonly at: number;
}

/** Tracks nodes that are up and responding but can't link to this joining node. */
export class UnlinkableNodes {
  private readonly responses = new Map<string, PeerResponse>();
  private readonly throttle = new WarningThrottle();

  constructor(private readonly parts: UnlinkableNodesParts) {}

  /**
   * True if this node must stay `joining` because it can't link to a node that is up. False once any linked
   * member has joined and isn't stalled, because this node then joins that member's cluster.
   */
  get isAny(): boolean {
    if (this.responses.size === 0) return false;
    for (const { status, isStalled } of this.parts.members.peers())
      if ((status === 'up' || status === 'leaving') && !isStalled) return false;
    this.dropExpired();
    return this.responses.size > 0;
  }

  /** True if a node has been unable to link for longer than a normal startup takes. */
  get isAnyLasting(): boolean {
    return this.isAny && this.lastingResponses().length > 0;
  }

  ids(): NodeId[] {
    return this.isAny ? [...new Set([...this.responses.values()].map(({ id }) => id))] : [];
  }

  /** Returns the addresses to keep dialing, regardless of what discovery finds. */
  addresses(): Address[] {
    return [...this.responses.values()].flatMap(({ address }) => address ?? []);
  }

  /** Records the outcome of a dial. Must be called for every dial, before `Dialer.dialEnded`. */
  dialEnded(address: Address, outcome: DialOutcome): void {
    const { self } = this.parts.members;
    const key = addressKey(address);
    if (self.status !== 'joining') return this.responses.clear();
    if (outcome.kind === 'refused') return void this.responses.delete(key);
    if (outcome.kind === 'nudged') {
      const { peer, status } = outcome;
      if (peer.id < self.info.id)
        return this.addResponse(key, address, peer, status, `it can't reach ${unreachableHint(self.info)}`);
      // The peer dialed this node, so it's running, even if its address is unreachable from here.
      return this.addResponse(
        `from ${peer.id}`,
        undefined,
        peer,
        status,
        `this node can't reach ${unreachableHint(peer)}`,
      );
    }
    if (outcome.kind !== 'rejected' || outcome.peer === undefined) return undefined;
    const { peer, message, refusal } = outcome;
    if (refusal?.code === 'closing') return void this.responses.delete(key);
    if (refusal?.code !== 'identity' && refusal?.code !== 'protocol') return undefined;
    const remedy = refusal.code === 'identity' ? '; give each node its own node.name or node.port' : '';
    return this.addResponse(key, address, peer, this.statusOf(peer), `${message}${remedy}`);
  }

  nodeLinked(id: NodeId): void {
    for (const [key, response] of this.responses) if (response.id === id) this.responses.delete(key);
  }

  /** Logs why this node is still `joining`, at most once a minute. */
  logReason(): void {
    const { logger, runtime } = this.parts;
    const [first, ...others] = this.isAny ? this.lastingResponses() : [];
    if (first === undefined || !this.throttle.allows('all', runtime.now())) return;
    const more = others.length > 0 ? ` (and ${others.length} more)` : '';
    logger.warn(
      `this node can't finish joining or start workers, because ${first.id}${more} is up but can't link to it: ${first.why}`,
    );
  }

  private addResponse(
    key: string,
    address: Address | undefined,
    { id }: NodeInfo,
    status: AnnouncedStatus,
    why: string,
  ): void {
    if (status === 'joining') return void this.responses.delete(key);
    const at = this.parts.runtime.now();
    const before = this.responses.get(key);
    this.responses.set(key, { id, address, why, since: before?.id === id ? before.since : at, at });
    return undefined;
  }

  /**
   * Infers the status of a peer that refused a link, because a refusal doesn't include the status. A peer
   * that started more than `aloneAfterMs` before this node must be up.
   */
  private statusOf({ firstIncarnation }: NodeInfo): AnnouncedStatus {
    const { members, aloneAfterMs } = this.parts;
    const earlierMs = millisecondsBetween(firstIncarnation, members.self.info.firstIncarnation);
    return earlierMs > aloneAfterMs ? 'up' : 'joining';
  }

  private lastingResponses(): PeerResponse[] {
    const { runtime, aloneAfterMs } = this.parts;
    const before = runtime.now() - aloneAfterMs;
    return [...this.responses.values()].filter(({ since }) => since < before);
  }

  private dropExpired(): void {
    const { runtime, suspectAfterMs } = this.parts;
    const before = runtime.now() - Math.max(RESPONSE_TTL_MS, suspectAfterMs);
    for (const [key, { at }] of this.responses) if (at < before) this.responses.delete(key);
  }
}

function unreachableHint(node: Address): string {
  return `${addressKey(node)}; check that the hostname resolves there, that the port is open, and that neither node is overloaded`;
}
