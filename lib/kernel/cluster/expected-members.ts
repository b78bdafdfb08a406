// Decides how long to wait for expected members: nodes that peers report as members but that haven't linked
// to this node yet (guarantee P1). This node dials them, and can't finish joining (see `JoinBarrier`) until
// each is linked, reported down, or found unreachable. No deadline applies while a peer still lists the member.
import { keepLatest } from '../../common/collections/keep-latest.js';
import type { KernelLogger, Runtime } from '../../common/runtime/runtime.interface.js';
import { WarningThrottle } from '../../common/runtime/warning-throttle.js';
import { addressKey, type MemberAddress, type NodeId, type NodeInfo } from '../../protocol/node-info.js';
import type { Dialer } from './dialer.js';
import type { Members } from './members.js';

const GIVEN_UP_LIMIT = 1_024;

interface ExpectedMember {
  readonly address: MemberAddress;
  /** Monotonic time when the member was first reported, or when its deadline was last extended. */
  since: number;
  /** The member's details, if a peer has sent them. */
  info: NodeInfo | undefined;
  /**
   * True if the member's process has exited. The peers that reported the member will still send its remaining
   * registry rows.
   */
  hasEnded: boolean;
  /** True if a peer has declared the member down. Unless `hasEnded` is also true, that peer may be wrong. */
  isReportedDown: boolean;
  /** True if a peer had the member in its member list. That peer sends the member's rows once it declares it down. */
  isListed: boolean;
  /** True if this node no longer waits for the member before it finishes joining, but still for its rows. */
  isOverdue: boolean;
}

/** What `ExpectedMembers` needs from its node. */
export interface ExpectedMembersParts {
  readonly runtime: Runtime;
  readonly logger: KernelLogger;
  readonly members: Pick<Members, 'get'>;
  readonly dialer: Pick<Dialer, 'dialUntilLinked' | 'stopDialing'>;
  readonly pollMs: number;
  readonly suspectAfterMs: number;
  /** Returns true if the incarnation is a current member or is known to be down. */
  isKnown(info: NodeInfo): boolean;
  /** Returns true if linking to the address is allowed and would add a new member. */
  mayLink(address: MemberAddress): boolean;
  /**
   * Called when an expected member turns out to be unreachable. That member may be running workers that this
   * node doesn't know about.
   */
  unreachableNodeNamed(info: NodeInfo): void;
  /** See `MemberLists.peersListing`. */
  peersListing(address: MemberAddress): readonly NodeId[];
  /** Asks a peer for the digest of its member list. */
  requestDigest(peer: NodeId): void;
  /** Returns true if a slow handshake with the member is under way. */
  isHandshaking(address: MemberAddress): boolean;
  /** Looks for a peer that can relay a link to the member. */
  findRelay(address: MemberAddress): void;
  /** Called when this node stops waiting for a member that it can't link to. */
  gaveUp(id: NodeId): void;
  /** Called when the last expected member has been dropped. */
  noneLeft(): void;
  /** Called when this node may have become ready to finish joining (see `JoinBarrier`). */
  recheckBarrier(): void;
}

/** Tracks nodes that peers report as members but that haven't linked to this node yet. */
export class ExpectedMembers {
  private readonly table = new ExpectedTable();
  /**
   * The last incarnation of each expected member that this node stopped waiting for. An entry is removed when
   * the member links.
   */
  private readonly givenUp = new Map<NodeId, number>();
  private readonly throttle = new WarningThrottle();

  constructor(private readonly parts: ExpectedMembersParts) {}

  start(): void {
    this.giveUpOverdue(this.parts.runtime.now());
  }

  /**
   * True if this node should wait for an expected member's registry rows. After this node gives up on a
   * member, the member counts again only if a peer reports it. The member's own link requests don't count,
   * because during a one-way partition, they would block starts and lookups indefinitely (guarantee P8).
   */
  get isAny(): boolean {
    if (this.table.size === 0) return false;
    for (const [id, { info, address }] of this.table.entries())
      if (info || this.givenUp.get(id) !== address.incarnation) return true;
    return false;
  }

  /** True if any expected member may still link, because its process isn't known to have exited. */
  get isAnyLinkable(): boolean {
    return this.table.isAnyLinkable;
  }

  get isAnyAwaited(): boolean {
    return this.table.isAnyAwaited;
  }

  /**
   * Returns the members that this node must wait for before it finishes joining, in the order they were first
   * reported.
   */
  awaited(): IterableIterator<NodeId> {
    return this.table.awaited();
  }

  /** Returns the IDs of the expected members at an `addressKey`. */
  idsAt(key: string): NodeId[] {
    return this.table.idsAt(key);
  }

  /** Returns the node's expected incarnation, or `undefined` if the node isn't expected. */
  incarnationOf(id: NodeId): number | undefined {
    return this.table.get(id)?.address.incarnation;
  }

  /** Dials a member reported by a peer. This node won't finish joining until that member links. */
  memberNamed(address: MemberAddress, info?: NodeInfo): void {
    this.expect(address, info, () => this.parts.dialer.dialUntilLinked(address));
  }

  /** Like `memberNamed`, for a node in a peer's member list. */
  memberListed(info: NodeInfo): void {
    this.memberNamed(info, info);
    const expected = this.table.get(info.id);
    if (expected?.address.incarnation === info.incarnation) expected.isListed = true;
  }

  /** Like `memberNamed`, but the caller decides how to dial. */
  expect(address: MemberAddress, info: NodeInfo | undefined, dial: () => void): void {
    if (!this.parts.mayLink(address)) return;
    const known = this.table.get(address.id);
    if (known && known.address.incarnation >= address.incarnation) {
      if (info && info.incarnation === known.address.incarnation) known.info = info;
    } else {
      // Discard the entry for an earlier process with the same ID.
      this.table.delete(address.id);
      this.table.add({
        address,
        since: this.parts.runtime.now(),
        info,
        hasEnded: false,
        isReportedDown: false,
        isListed: false,
        isOverdue: false,
      });
    }
    dial();
  }

  /**
   * Gives an expected member more time to link. Used when the member responds to dials, but no peer can tell
   * the member about this node yet.
   */
  extendDeadline(id: NodeId): void {
    const expected = this.table.get(id);
    if (expected) expected.since = this.parts.runtime.now();
  }

  /**
   * Called when a node links. If the node restarted after peers reported it, its previous process is recorded
   * as exited, because those peers may not have noticed the restart yet.
   */
  nodeLinked({ id, incarnation, firstIncarnation }: NodeInfo): void {
    this.givenUp.delete(id);
    const named = this.incarnationOf(id) ?? incarnation;
    if (named < incarnation && named < firstIncarnation) this.processEnded(id);
    else this.table.delete(id);
  }

  /**
   * Records that an expected member's process has exited. Other nodes send the member's remaining registry
   * rows only after they detect the exit, which may take a suspicion poll. Until then, this node may be
   * missing rows and must not treat unknown names as free.
   */
  processEnded(id: NodeId): void {
    const expected = this.table.get(id);
    if (!expected || expected.hasEnded) return;
    if (expected.isReportedDown) return this.drop(id);
    expected.hasEnded = true;
    this.parts.runtime.after(this.parts.pollMs, () => {
      expected.isOverdue = true;
      this.parts.recheckBarrier();
    });
  }

  /** Called when a peer has declared a node down and is sending that node's remaining rows. */
  nodeDownReported(id: NodeId, incarnation: number): void {
    const expected = this.table.get(id);
    if (!expected || expected.address.incarnation > incarnation) return;
    expected.isReportedDown = true;
    if (!isGone(expected)) return;
    this.drop(id);
    this.parts.recheckBarrier();
  }

  /** Stops waiting for a member that no node can reach, and logs a warning. */
  giveUp(id: NodeId): void {
    const { logger, runtime } = this.parts;
    const expected = this.table.get(id);
    if (expected && !this.parts.isHandshaking(expected.address) && this.throttle.allows(id, runtime.now()))
      logger.warn(
        `${id} is listed as a member by other nodes, but neither they nor this node can reach it; check the network between them`,
      );
    const info = expected?.info;
    if (expected && !expected.hasEnded)
      keepLatest(this.givenUp, id, expected.address.incarnation, GIVEN_UP_LIMIT);
    // Its names aren't free. Peers take longer to declare a silent node down than this node takes to give up.
    if (expected?.hasEnded || (expected?.isListed && !expected.isReportedDown))
      this.stopAwaiting(id, expected);
    else this.drop(id);
    if (info && !this.parts.isKnown(info)) this.parts.unreachableNodeNamed(info);
    this.parts.gaveUp(id);
    this.parts.recheckBarrier();
  }

  /** Stops expecting the member. */
  drop(id: NodeId): void {
    const { members, dialer } = this.parts;
    const dropped = this.table.delete(id);
    if (!dropped) return;
    if (!members.get(id)) dialer.stopDialing(dropped.address);
    // Don't report a membership change yet: peers that still list the node would make this node expect it
    // again.
    if (!this.isAny) this.parts.noneLeft();
  }

  /**
   * Lets this node finish joining without the member. The member remains expected, because other nodes have
   * yet to send its remaining registry rows.
   */
  private stopAwaiting(id: NodeId, expected: ExpectedMember): void {
    expected.isOverdue = true;
    if (!this.parts.members.get(id)) this.parts.dialer.stopDialing(expected.address);
  }

  /** Gives up on members that have been unreachable for `suspectAfterMs`, and that no peer lists anymore. */
  private giveUpOverdue(due: number): void {
    const { runtime, suspectAfterMs, pollMs, requestDigest } = this.parts;
    const now = runtime.now();
    const asked = new Set<NodeId>();
    for (const [id, expected] of [...this.table.entries()]) {
      // No link can open while this node is blocked.
      expected.since = Math.min(now, expected.since + now - due);
      const peers = this.peersListing(expected);
      const waitedMs = now - expected.since;
      if (waitedMs > suspectAfterMs / 2) for (const peer of peers) asked.add(peer);
      if (waitedMs <= suspectAfterMs + (isGone(expected) ? pollMs : 0)) continue;
      if (peers[0] !== undefined) this.keepWaiting(expected.address, peers[0]);
      else if (isGone(expected)) this.drop(id);
      else this.giveUp(id);
    }
    for (const peer of asked) requestDigest(peer);
    this.parts.recheckBarrier();
    runtime.after(suspectAfterMs / 4, () => this.giveUpOverdue(now + suspectAfterMs / 4));
  }

  private peersListing({ isListed, address }: ExpectedMember): readonly NodeId[] {
    return isListed ? this.parts.peersListing(address) : [];
  }

  private keepWaiting(address: MemberAddress, peer: NodeId): void {
    const { logger, runtime, members, isHandshaking, findRelay } = this.parts;
    if (this.throttle.allows(`listed ${address.id}`, runtime.now()))
      logger.warn(
        `This node starts no workers until it has linked to ${address.id}, which ${peer} lists as a member. Check whether one of the two is overloaded, and check the network between them`,
      );
    // A direct link would replace the relayed one, and lose its frames.
    if (!members.get(address.id) && !isHandshaking(address)) findRelay(address);
  }
}

/** True if only the member's rows are expected, from the peers that knew it. */
function isGone({ hasEnded, isOverdue }: ExpectedMember): boolean {
  return hasEnded || isOverdue;
}

/** Indexes expected members by ID and by address. */
export class ExpectedTable {
  private readonly byId = new Map<NodeId, ExpectedMember>();
  /** The IDs at each address. Nodes with different names may share an address. */
  private readonly idsByAddress = new Map<string, Set<NodeId>>();

  get size(): number {
    return this.byId.size;
  }

  /** True if any expected member may still link, because its process isn't known to have exited. */
  get isAnyLinkable(): boolean {
    for (const expected of this.byId.values()) if (!isGone(expected)) return true;
    return false;
  }

  get isAnyAwaited(): boolean {
    for (const { isOverdue } of this.byId.values()) if (!isOverdue) return true;
    return false;
  }

  /**
   * Returns the members that this node must wait for before it finishes joining, in the order they were first
   * reported.
   */
  *awaited(): IterableIterator<NodeId> {
    for (const [id, { isOverdue }] of this.byId) if (!isOverdue) yield id;
  }

  entries(): IterableIterator<[NodeId, ExpectedMember]> {
    return this.byId.entries();
  }

  get(id: NodeId): ExpectedMember | undefined {
    return this.byId.get(id);
  }

  /** Returns the IDs of the expected members at an `addressKey`. */
  idsAt(key: string): NodeId[] {
    return [...(this.idsByAddress.get(key) ?? [])];
  }

  /** Adds a member, which must not be in the table already. */
  add(expected: ExpectedMember): void {
    const { address } = expected;
    const key = addressKey(address);
    this.byId.set(address.id, expected);
    const ids = this.idsByAddress.get(key);
    if (ids) ids.add(address.id);
    else this.idsByAddress.set(key, new Set([address.id]));
  }

  /** Removes a member and returns its entry, if any. */
  delete(id: NodeId): ExpectedMember | undefined {
    const expected = this.byId.get(id);
    if (!expected) return undefined;
    this.byId.delete(id);
    const key = addressKey(expected.address);
    const ids = this.idsByAddress.get(key);
    ids?.delete(id);
    if (ids?.size === 0) this.idsByAddress.delete(key);
    return expected;
  }
}
