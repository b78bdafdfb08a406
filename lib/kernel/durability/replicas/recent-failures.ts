// Remembers which processes failed in the last minute. If more than `acks` did, a state may have been lost before
// any row listed its replicas (guarantee P9).
import { keepLatest } from '../../../common/collections/keep-latest.js';
import type { Runtime } from '../../../common/runtime/runtime.interface.js';
import type { FailedNode } from '../../../protocol/frame.js';
import { incarnationKey, type NodeInfo } from '../../../protocol/node-info.js';

const RECENT_MS = 60_000;
/** Far more than any value of `acks`. */
const MAX_FAILURES = 32;

export class RecentFailures {
  private readonly failures = new Map<string, { readonly node: FailedNode; readonly at: number }>();

  constructor(private readonly runtime: Pick<Runtime, 'now'>) {}

  nodeFailed({ id, firstIncarnation }: NodeInfo): void {
    const failure = { node: [id, firstIncarnation], at: this.runtime.now() } as const;
    keepLatest(this.failures, incarnationKey(id, firstIncarnation), failure, MAX_FAILURES);
  }

  /** Forgets the failure of a process that was only paused or partitioned. */
  nodeReturned({ id, firstIncarnation }: NodeInfo): void {
    this.failures.delete(incarnationKey(id, firstIncarnation));
  }

  list(): FailedNode[] {
    const since = this.runtime.now() - RECENT_MS;
    return [...this.failures.values()].filter(({ at }) => at > since).map(({ node }) => node);
  }
}
