// A joining node reads its peers' rows at different times. If a worker moves from a peer that it reads later to one that it
// has read already, it sees neither row, and could start the worker a second time (guarantee P1). So once it has all rows, it
// reads every peer's log up to the present.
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
  /** The read that is in progress or complete, and the member list for which it's valid. */
  private round: { readonly digest: number; readonly unread: Set<NodeId> } | undefined;

  constructor(private readonly parts: SecondReadParts) {}

  get unreadPeers(): Iterable<NodeId> {
    return this.round?.unread ?? [];
  }

  /** Starts the read if necessary. Returns true once it's complete. */
  isComplete(): boolean {
    const { members } = this.parts;
    if (this.round?.digest !== members.digest) {
      const hosts = [...members.peers()].filter(({ info }) => info.hosting);
      this.round = { digest: members.digest, unread: new Set(hosts.map(({ info }) => info.id)) };
      for (const peer of this.round.unread) void this.read(peer, this.round.unread);
    }
    return this.round.unread.size === 0;
  }

  reset(): void {
    this.round = undefined;
  }

  private async read(peer: NodeId, unread: Set<NodeId>): Promise<void> {
    while (!(await this.parts.readLog(peer))) {
      await jitteredDelay(this.parts, RETRY_MS);
      if (this.round?.unread !== unread) return;
    }
    if (unread.delete(peer) && unread.size === 0) this.parts.recheckBarrier();
  }
}
