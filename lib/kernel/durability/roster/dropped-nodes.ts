// Keeps nodes that have the carrier of their links in turns from forking replicated state (guarantee P10).
//
// Before a host declares another one down, it lists that process as dropped in the store. A dropped process may lack
// changes, so it declares nobody down unless it hears a host that isn't listed. It therefore stays in its `Stall` until
// the nodes that continued without it are back, and removes itself from the list once it has caught up.
import { messageOf } from '../../../common/errors/thrown.js';
import type { KernelLogger, Runtime } from '../../../common/runtime/runtime.interface.js';
import { WarningThrottle } from '../../../common/runtime/warning-throttle.js';
import { incarnationKey } from '../../../protocol/node-info.js';
import type { Carrier } from '../../../protocol/transport.interface.js';
import type { Member } from '../../cluster/member.js';
import type { Membership } from '../../cluster/membership.js';
import { AWAITED_MS } from '../replicas/recent-failures.js';
import type { SharedContent, SharedRows } from './shared-rows.js';

const ROW = 'dropped';
/** Crashed processes never remove themselves, so the oldest entries make room. */
const MAX_DROPPED = 256;

/** Each dropped process, mapped to a number that changes whenever a node drops it. */
type Drops = Map<string, number>;

export interface DroppedNodesParts {
  readonly runtime: Pick<Runtime, 'now' | 'after'>;
  readonly logger: KernelLogger;
  readonly carrier: Carrier;
  readonly sharedRows: Pick<SharedRows, 'read' | 'update'>;
  readonly membership: Pick<Membership, 'members' | 'detector' | 'stall'>;
  readonly options: { readonly heartbeatMs: number };
  /** Returns true while a local worker's state has yet to be compared with a rival's. */
  hasRivals(): boolean;
}

export class DroppedNodes {
  /** The members for which an update is in progress. */
  private readonly dropping = new Set<Member>();
  /** The members that this node wasn't allowed to drop, with the monotonic time of that verdict. */
  private readonly refusedAt = new WeakMap<Member, number>();
  /** This node's own entry, and the monotonic time when it was first read. */
  private own: { readonly drop: number; readonly readAt: number } | undefined;
  private readonly warnings = new WarningThrottle();

  constructor(private readonly parts: DroppedNodesParts) {}

  start(): void {
    const { runtime, options, logger } = this.parts;
    runtime.after(options.heartbeatMs, () => {
      void this.unlistIfCaughtUp()
        .catch((error: unknown) => logger.debug(`can't check the dropped nodes: ${messageOf(error)}`))
        .then(() => this.start());
    });
  }

  /** Why this node is waiting for peers that continued without it, or `undefined` if it isn't. */
  get problem(): string | undefined {
    const awaited = [...this.parts.membership.members.peers()].filter(
      (peer) => (this.refusedAt.get(peer) ?? -Infinity) > peer.lastFrameAt,
    );
    if (awaited.length === 0) return undefined;
    return (
      `this node is waiting up to ${AWAITED_MS / 60_000} minutes for ${awaited.map(({ info }) => info.id).join(' or ')}, ` +
      'which may have newer replicated state. Restore their connection to the database, or start a new node to give up that state'
    );
  }

  /** Calls `declareDown` if this node may continue without the member. Otherwise, the next suspicion tries again. */
  drop(member: Member, declareDown: () => void): void {
    if (!this.isCarriedHost(member)) declareDown();
    else if (!this.dropping.has(member)) void this.list(member, declareDown);
  }

  /** Hosts reconnect at different times, so they can disagree about a missing node for much longer than over TCP. */
  mustAgreeWith(peer: Member, since: number): boolean {
    return this.isCarriedHost(peer) && this.parts.runtime.now() < since + AWAITED_MS;
  }

  private isCarriedHost({ info }: Member): boolean {
    return info.hosting && this.parts.carrier.carries(info);
  }

  private async list(member: Member, declareDown: () => void): Promise<void> {
    const { sharedRows, runtime, carrier } = this.parts;
    const { lastFrameAt, info } = member;
    const isOverdue = runtime.now() > Math.max(lastFrameAt, carrier.status.recoveredAt) + AWAITED_MS;
    let isListed = false;
    this.dropping.add(member);
    try {
      isListed = await sharedRows.update(ROW, (content) =>
        isOverdue || this.isCurrent(dropsOf(content), member) ? withDrop(content, member) : undefined,
      );
      if (!isListed) this.refusedAt.set(member, runtime.now());
      this.warn('refused', isListed ? undefined : this.problem);
    } catch (error) {
      this.warn('failed', `can't declare ${info.id} down until the store is available: ${messageOf(error)}`);
    }
    this.dropping.delete(member);
    if ((isListed || isOverdue) && member.lastFrameAt === lastFrameAt) declareDown();
  }

  /** Returns true if this node, or a host that it hears, hasn't been dropped. */
  private isCurrent(drops: Drops, except: Member): boolean {
    const { members, detector } = this.parts.membership;
    const heard = [...members.peers()].filter(
      (peer) =>
        peer !== except && peer.info.hosting && peer.linked && !peer.suspected && !detector.isQuiet(peer),
    );
    return [members.self, ...heard].some((host) => !drops.has(keyOf(host)));
  }

  private async unlistIfCaughtUp(): Promise<void> {
    const { sharedRows, runtime, membership, carrier, hasRivals } = this.parts;
    const { members, stall } = membership;
    if (carrier.status.outage !== undefined) return;
    const self = keyOf(members.self);
    const drop = dropsOf(await sharedRows.read(ROW)).get(self);
    if (drop === undefined) return;
    if (this.own?.drop !== drop) this.own = { drop, readAt: runtime.now() };
    const { readAt } = this.own;
    // The store can work while the links have failed unnoticed, so only later frames count.
    const hearsAll = [...members.peers()].every(({ lastFrameAt }) => lastFrameAt > readAt);
    if (!hearsAll || stall.isStalled || hasRivals()) return;
    await sharedRows.update(ROW, (content) => {
      const drops = dropsOf(content);
      return drops.get(self) === drop && drops.delete(self) ? { ...content, drops: [...drops] } : undefined;
    });
  }

  private warn(kind: string, message: string | undefined): void {
    const { logger, runtime } = this.parts;
    if (message !== undefined && this.warnings.allows(kind, runtime.now())) logger.warn(message);
  }
}

function keyOf({ info }: Member): string {
  return incarnationKey(info.id, info.firstIncarnation);
}

function dropsOf({ drops }: SharedContent): Drops {
  return new Map(Array.isArray(drops) ? (drops.filter(Array.isArray) as Array<[string, number]>) : []);
}

function withDrop(content: SharedContent, member: Member): SharedContent {
  const count = (Number(content['count']) || 0) + 1;
  return { count, drops: [...dropsOf(content).set(keyOf(member), count)].slice(-MAX_DROPPED) };
}
