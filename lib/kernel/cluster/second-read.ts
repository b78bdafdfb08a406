// A joining node reads its peers' rows at different times. If a worker moves from a peer that it reads later to one that it
// has read already, it sees neither row, and could start the worker a second time (guarantee P1). So once it has all rows, it
// reads every peer's log up to the present. Nodes that join or leave in the meantime don't restart the read, because a slow
// link could then keep it from ever finishing.
import { jitteredDelay } from '../../common/runtime/backoff.js';
import type { Runtime } from '../../common/runtime/runtime.interface.js';
import type { NodeId } from '../../protocol/node-info.js';
import type { Members } from './members.js';

const RETRY_MS = 25;

export interface SecondReadParts {
  readonly runtime: Runtime;
  readonly members: Members;
  /** See `MembershipListener.readLog`. */
  readLog(peer: NodeId): Promise<boolean>;
  recheckBarrier(): void;
}

export class SecondRead {
  /** The hosts that have yet to reply, once the read has started. */
  private unread: Set<NodeId> | undefined;

  constructor(private readonly parts: SecondReadParts) {}

  get unreadPeers(): Iterable<NodeId> {
    return this.unread ?? [];
  }

  /** Starts the read if necessary. Returns true once it's complete. */
  isComplete(): boolean {
    if (!this.unread) {
      const hosts = [...this.parts.members.peers()].filter(({ info }) => info.hosting);
      this.unread = new Set(hosts.map(({ info }) => info.id));
      for (const peer of this.unread) void this.read(peer, this.unread);
    }
    return this.unread.size === 0;
  }

  /** Discards the read. Call this if a worker may have moved from a host whose log this node wasn't following. */
  reset(): void {
    this.unread = undefined;
  }

  private async read(peer: NodeId, unread: Set<NodeId>): Promise<void> {
    while (!(await this.parts.readLog(peer))) {
      if (this.unread === unread && !this.parts.members.isSynced(peer)) {
        this.reset();
        return this.parts.recheckBarrier();
      }
      await jitteredDelay(this.parts, RETRY_MS);
      if (this.unread !== unread) return;
    }
    if (unread.delete(peer) && unread.size === 0) this.parts.recheckBarrier();
  }
}
