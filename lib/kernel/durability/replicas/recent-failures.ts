// Remembers which processes failed in the last minute. If more than `acks` did, a state may have been lost before
// any row listed its replicas (guarantee P9).
//
// A process that has lost the carrier of its links looks like one that has exited. It acknowledges nothing, but still has
// its states, so it's awaited for `AWAITED_MS`, and remembered for that much longer (guarantee P10).
import { keepLatest } from '../../../common/collections/keep-latest.js';
import type { HybridLogicalClock } from '../../../common/runtime/hybrid-logical-clock.js';
import type { Runtime } from '../../../common/runtime/runtime.interface.js';
import type { FailedNode } from '../../../protocol/frame.js';
import { incarnationKey, type NodeInfo } from '../../../protocol/node-info.js';
import type { Transport } from '../../../protocol/transport.interface.js';
import type { Member } from '../../cluster/member.js';

const RECENT_MS = 60_000;
/** Outlasts a database's failover and its cached DNS records. Without a limit, real crashes would block workers forever. */
export const AWAITED_MS = 300_000;
/** Far more than any value of `acks`. */
const MAX_FAILURES = 32;

export class RecentFailures {
  private readonly failures = new Map<string, { readonly node: FailedNode; readonly at: number }>();
  private lastFailureAt: number;

  constructor(
    private readonly runtime: Pick<Runtime, 'now'>,
    private readonly transport: Pick<Transport, 'carrier'>,
    private readonly clock: Pick<HybridLogicalClock, 'next'>,
  ) {
    // A new node doesn't know how long before its start a process has failed.
    this.lastFailureAt = runtime.now();
  }

  /** True while a failed process may only have lost its carrier. */
  get areAwaited(): boolean {
    return this.runtime.now() < this.lastFailureAt + this.awaitedMs;
  }

  private get awaitedMs(): number {
    return this.transport.carrier ? AWAITED_MS : 0;
  }

  /** @param wasReadSince returns true if this node has had the process's whole log at some point after a monotonic time */
  nodeFailed({ info: { id, firstIncarnation } }: Member, wasReadSince: (time: number) => boolean): void {
    const outlived = [...this.failures.values()].filter(({ at }) => wasReadSince(at));
    const readAfter = Math.max(0, ...outlived.map(({ node: [, , failedAt] }) => failedAt));
    const failure = {
      node: [id, firstIncarnation, this.clock.next(), readAfter],
      at: this.runtime.now(),
    } as const;
    this.lastFailureAt = failure.at;
    keepLatest(this.failures, incarnationKey(id, firstIncarnation), failure, MAX_FAILURES);
  }

  /** Forgets the failure of a process that was only paused or partitioned. */
  nodeReturned({ id, firstIncarnation }: NodeInfo): void {
    this.failures.delete(incarnationKey(id, firstIncarnation));
  }

  list(): FailedNode[] {
    const since = this.runtime.now() - this.awaitedMs - RECENT_MS;
    return [...this.failures.values()].filter(({ at }) => at > since).map(({ node }) => node);
  }
}
