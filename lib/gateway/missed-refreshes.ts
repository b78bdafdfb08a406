// Fetches the refreshes that a gateway has missed, from its peers and the store. That happens when it starts, and
// whenever a node comes up, which is also how a partition ends.
import { RemoteError } from '../common/errors/index.js';
import { messageOf } from '../common/errors/thrown.js';
import type { KernelLogger } from '../common/runtime/runtime.interface.js';
import type { Refreshes } from './refreshes.js';

const RETRY_MS = 1_000;
const WARN_AT_ATTEMPT = 5;

export interface MissedRefreshesParts {
  readonly refreshes: Pick<Refreshes, 'catchUp' | 'load'>;
  readonly logger: KernelLogger;
  /** Returns the IDs of all nodes, including this one. */
  nodes(): string[];
  isJoining(): boolean;
  /** Called when `areKnown` becomes true. */
  known(): void;
}

export class MissedRefreshes {
  /** False until a new gateway can tell which tickets are revoked. */
  areKnown = false;
  private firstExchanges: Promise<unknown> | undefined;
  private loadTimer: NodeJS.Timeout | undefined;
  private hadStrangers = false;
  private isClosed = false;

  constructor(private readonly parts: MissedRefreshesParts) {}

  /** Call this at bootstrap, and with each node that comes up. */
  fetch(node?: string): void {
    const { parts } = this;
    if (parts.isJoining()) return;
    if (this.firstExchanges && node !== undefined) void this.exchange(node);
    this.firstExchanges ??= Promise.all(parts.nodes().map((peer) => this.exchange(peer)));
    void this.load();
  }

  /** Unlinked nodes can pass on their refreshes only through the store, up to the moment when they stop. */
  strangersChecked(isAny: boolean): void {
    if (isAny || this.hadStrangers) this.fetch();
    this.hadStrangers = isAny;
  }

  close(): void {
    this.isClosed = true;
  }

  private async load(attempt = 1): Promise<void> {
    const { parts } = this;
    if (this.isClosed) return;
    try {
      await Promise.all([parts.refreshes.load(), this.firstExchanges]);
    } catch (error) {
      clearTimeout(this.loadTimer);
      this.loadTimer = setTimeout(() => void this.load(attempt + 1), RETRY_MS).unref();
      if (attempt === WARN_AT_ATTEMPT && !this.areKnown)
        parts.logger.warn(
          `can't read the revoked tickets, so clients wait until the store is available: ${messageOf(error)}`,
        );
      return;
    }
    if (this.areKnown) return;
    this.areKnown = true;
    parts.known();
  }

  /** Resolves after the first attempt, so that one paused peer can't block the gateway. */
  private async exchange(node: string, attempt = 1): Promise<void> {
    const { parts } = this;
    if (this.isClosed || !parts.nodes().includes(node)) return;
    try {
      await parts.refreshes.catchUp(node);
    } catch (error) {
      // An older release rejects the query, and has no refreshes.
      if (error instanceof RemoteError) return;
      setTimeout(() => void this.exchange(node, attempt + 1), RETRY_MS).unref();
      if (attempt === WARN_AT_ATTEMPT)
        parts.logger.warn(
          `can't exchange refreshes with ${node}, so either node may accept revoked tickets until a retry succeeds: ${messageOf(error)}`,
        );
    }
  }
}
