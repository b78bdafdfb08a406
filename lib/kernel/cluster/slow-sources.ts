// Tracks what a search for other nodes is still waiting for: processes that have accepted a connection, and discovery
// providers that have timed out. A node that continued alone meanwhile would take a busy node's names for free
// (guarantee P1). A source that never replies looks like a frozen process or another program, so it's given up in the end.
import { keepLatest } from '../../common/collections/keep-latest.js';
import type { Runtime } from '../../common/runtime/runtime.interface.js';
import type { DialOutcome } from '../../protocol/transport.interface.js';

const MAX_SOURCES = 1_024;

export class SlowSources {
  /** Each source's monotonic deadline. An expired entry stays, so that the next attempt doesn't restart the wait. */
  private readonly deadlines = new Map<string, number>();

  /** @param limitMs how long a source may stay completely silent */
  constructor(
    private readonly runtime: Pick<Runtime, 'now'>,
    private readonly limitMs: number,
  ) {}

  /** Returns the addresses and providers that are worth waiting for. `limitMs` can only shorten the wait. */
  awaited(limitMs = Infinity): string[] {
    const from = this.runtime.now() + Math.max(0, this.limitMs - limitMs);
    return [...this.deadlines].flatMap(([source, deadline]) => (from < deadline ? source : []));
  }

  has(source: string): boolean {
    const deadline = this.deadlines.get(source);
    return deadline !== undefined && this.runtime.now() < deadline;
  }

  add(source: string): void {
    if (!this.deadlines.has(source))
      keepLatest(this.deadlines, source, this.runtime.now() + this.limitMs, MAX_SOURCES);
  }

  delete(source: string): void {
    this.deadlines.delete(source);
  }

  dialEnded(key: string, outcome: DialOutcome): void {
    switch (outcome.kind) {
      case 'slow':
        if (outcome.hasReplied) this.delete(key);
        return this.add(key);
      case 'nudged':
        // The peer will be just as slow to dial back.
        return;
      case 'unreachable':
        if (this.deadlines.has(key)) this.deadlines.set(key, -Infinity);
        return;
      case 'rejected':
        // The hello's roster revision has become outdated during the wait, so the next one may be accepted.
        return outcome.refusal?.code === 'roster' ? undefined : this.delete(key);
      default:
        return this.delete(key);
    }
  }
}
