// When a coordinator leaves, other nodes inherit its names. The row of a worker that it has just granted may still be on its
// way to them, so they read that node's log before they treat such a name as free (guarantee P1).
import { jitteredDelay } from '../../common/runtime/backoff.js';
import type { StatusChangeFrame } from '../../protocol/frame.js';
import type { NodeId, NodeInfo } from '../../protocol/node-info.js';
import type { RegistrationParts } from './registration-parts.js';
import { REQUEST_RETRY_MS } from './requests.js';

export class InheritedNames {
  /** The leaving coordinators whose grants this node may not know, each with a test for its names. */
  private readonly unread = new Set<(name: string) => boolean>();

  constructor(
    private readonly parts: Pick<
      RegistrationParts,
      'self' | 'runtime' | 'membership' | 'placements' | 'waiters'
    >,
    /** See `TombstoneQuery.readLog`. */
    private readonly readLog: (peer: NodeId, leaver: NodeId) => Promise<boolean>,
  ) {}

  /** True if this node coordinates the name, and its previous coordinator may have granted it. */
  isUnsure(name: string): boolean {
    if (this.unread.size === 0 || this.parts.placements.coordinatorOf(name) !== this.parts.self) return false;
    return [...this.unread].some((wasItsName) => wasItsName(name));
  }

  /** Call it before the status is applied. */
  onStatus(from: NodeId, { status, grantees }: StatusChangeFrame): void {
    const member = this.parts.membership.members.get(from);
    if (status === 'leaving' && member?.status === 'up' && grantees.length > 0)
      void this.read(member.info, grantees);
  }

  private async read(leaver: NodeInfo, grantees: readonly NodeId[]): Promise<void> {
    const { self, membership, placements, waiters } = this.parts;
    const wasItsName = placements.namesOf(leaver);
    // Once the leaver has restarted and joined, a peer would wait for the new process to leave.
    const awaitedId = (): NodeId => {
      const member = membership.members.get(leaver.id);
      return member?.status === 'up' && member.info.incarnation > leaver.incarnation ? '' : leaver.id;
    };
    const readFrom = async (peer: NodeId): Promise<void> => {
      while (membership.members.get(peer) && !(await this.readLog(peer, awaitedId())))
        await jitteredDelay(this.parts, REQUEST_RETRY_MS);
    };
    this.unread.add(wasItsName);
    await Promise.all(grantees.filter((peer) => peer !== self).map(readFrom));
    this.unread.delete(wasItsName);
    waiters.wakeAll();
  }
}
