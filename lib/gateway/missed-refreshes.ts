// Fetches the refreshes that a gateway has missed, from its peers and the store. That happens when it starts, after a
// pause, and whenever a node comes up, which is also how a partition ends.
//
// A ticket is served only once the gateway has heard from a source that would know of its revocation. That's the store,
// a peer that has its content, or the process that issued the ticket, so a new ticket works during a store outage.
import { randomInt } from 'node:crypto';
import { setImmediate as nextTick, setTimeout as delay } from 'node:timers/promises';
import { keepLatest } from '../common/collections/keep-latest.js';
import { messageOf } from '../common/errors/thrown.js';
import { promiseWithResolvers } from '../common/runtime/promise-with-resolvers.js';
import type { KernelLogger } from '../common/runtime/runtime.interface.js';
import type { KernelNode } from '../kernel/assembly/kernel-node.js';
import type { CutoffList, TicketCutoffs } from '../nest/services/ticket-cutoffs.js';
import type { Refreshes } from './refreshes.js';
import type { TicketContent } from './tickets.js';

const RETRY_MS = 1_000;
/** The retry delay while clients are waiting. */
const CATCH_UP_RETRY_MS = 50;
const WARN_AT_ATTEMPT = 5;
const MAX_ISSUERS = 4_096;
/** How long a new gateway waits for the store before it relies on its peers, which may have been partitioned. */
const STORE_WAIT_MS = 2_000;

export interface MissedRefreshesParts {
  readonly cutoffs: TicketCutoffs;
  readonly refreshes: Pick<Refreshes, 'syncWithStore'>;
  readonly logger: KernelLogger;
  /** Returns the IDs of all nodes, including this one. */
  nodes(): string[];
  /** Resolves to the node's own list. */
  ask(node: string, query: CutoffList): Promise<unknown>;
  /** See `StoredRefreshes.storelessTypes`. */
  storelessTypes(): string[];
  kernel(): Pick<KernelNode, 'self' | 'pauses' | 'stalls' | 'isOutdated'>;
  /** Called when `areKnownFor` may have become true for more tickets. */
  learned(): void;
}

export class MissedRefreshes {
  /** Identifies this process in its tickets. */
  readonly issuer = randomInt(1, 2 ** 48);
  private readonly issuers = new Map<number, true>();
  private readonly storelessTypes = new Set<string>();
  private firstRound: 'pending' | 'running' | 'done' = 'pending';
  private syncTimer: NodeJS.Timeout | undefined;
  private hadUnlinkedClusters = false;
  private checkedStalls = 0;
  private isClosed = false;
  /** The number of pauses whose refreshes this gateway has. */
  private knownPauses = 0;
  private caughtUp: Promise<void> | undefined;

  constructor(private readonly parts: MissedRefreshesParts) {}

  /** True if this gateway can tell whether the ticket is revoked. */
  areKnownFor({ issuer, permit }: Pick<TicketContent, 'issuer' | 'permit'>): boolean {
    if (this.firstRound !== 'done') return false;
    return this.parts.cutoffs.isComplete || this.issuers.has(issuer) || this.storelessTypes.has(permit.type);
  }

  /** Call this at bootstrap, and with each node that comes up. */
  fetch(node?: string): void {
    if (this.parts.kernel().self.status === 'joining') return;
    if (this.firstRound === 'pending') void this.runFirstRound();
    else void this.sync(node === undefined ? undefined : this.exchange(node));
  }

  /**
   * Set while clients must wait after a pause, because `refresh()` skips a node that was declared down.
   * The first read starts the queries. Read it again once it has resolved.
   */
  get catchingUp(): Promise<void> | undefined {
    if (this.wasPaused) this.caughtUp ??= this.catchUp().finally(() => (this.caughtUp = undefined));
    return this.caughtUp;
  }

  /** Applies a peer's refreshes, and returns this node's own. */
  answer(query: CutoffList): CutoffList {
    const own = this.own();
    this.merge(query);
    return { ...own, isOutdated: this.parts.kernel().isOutdated };
  }

  /** Unlinked nodes can pass on their refreshes only through the store, up to the moment when they stop. */
  unlinkedClustersChecked(isAny: boolean): void {
    // One may have come and gone during a stall.
    const { stalls } = this.parts.kernel();
    if (isAny || this.hadUnlinkedClusters || stalls > this.checkedStalls) this.fetch();
    this.checkedStalls = stalls;
    this.hadUnlinkedClusters = isAny;
  }

  close(): void {
    this.isClosed = true;
  }

  private get wasPaused(): boolean {
    return !this.isClosed && this.parts.kernel().pauses > this.knownPauses;
  }

  /** One current peer is enough, because it has confirmed every refresh. The store counts only if all peers are gone. */
  private async catchUp(): Promise<void> {
    const { parts } = this;
    const { pauses, self } = parts.kernel();
    const peers = (): string[] => parts.nodes().filter((node) => node !== self.id);
    const asked = new Set<string>();
    const heard = promiseWithResolvers<true>();
    const ask = async (node: string): Promise<void> => {
      asked.add(node);
      try {
        const list = (await parts.ask(node, this.own())) as CutoffList;
        this.merge(list);
        if (!list.isOutdated) heard.resolve(true);
      } catch (error) {
        parts.logger.debug(`will ask ${node} again for missed refreshes: ${messageOf(error)}`);
      }
      asked.delete(node);
    };
    while (this.wasPaused) {
      if (peers().length === 0 && !parts.kernel().isOutdated) {
        await this.syncBriefly();
        break;
      }
      for (const node of peers()) if (!asked.has(node)) void ask(node);
      if (await Promise.race([heard.promise, delay(CATCH_UP_RETRY_MS, false)])) break;
      // After another pause, let the failure detector's overdue timer end the stall first.
      await nextTick();
    }
    this.knownPauses = pauses;
  }

  private syncBriefly(): Promise<void> {
    return Promise.race([this.sync(), delay(STORE_WAIT_MS, undefined, { ref: false })]);
  }

  /** Resolves after the first attempt. */
  private async sync(exchanged?: Promise<void>, attempt = 1): Promise<void> {
    const { parts } = this;
    if (this.isClosed) return;
    const wasComplete = parts.cutoffs.isComplete;
    try {
      const types = parts.storelessTypes();
      const [hasStore] = await Promise.all([parts.refreshes.syncWithStore(), exchanged]);
      if (!hasStore) for (const type of types) this.storelessTypes.add(type);
    } catch (error) {
      clearTimeout(this.syncTimer);
      this.syncTimer = setTimeout(() => void this.sync(exchanged, attempt + 1), RETRY_MS).unref();
      if (attempt === WARN_AT_ATTEMPT && !parts.cutoffs.isComplete)
        parts.logger.warn(
          `can't read the revoked tickets, so clients need new tickets until the store is available: ${messageOf(error)}`,
        );
    }
    // Nodes without a gateway don't read the store.
    if (!wasComplete && parts.cutoffs.isComplete) for (const node of parts.nodes()) void this.exchange(node);
    parts.learned();
  }

  private async runFirstRound(): Promise<void> {
    this.firstRound = 'running';
    await Promise.all([...this.parts.nodes().map((node) => this.exchange(node)), this.syncBriefly()]);
    this.firstRound = 'done';
    this.parts.learned();
  }

  /** Resolves after the first attempt, so that one paused peer can't block the gateway. */
  private async exchange(node: string, attempt = 1): Promise<void> {
    const { parts } = this;
    if (this.isClosed || !parts.nodes().includes(node)) return;
    try {
      this.merge((await parts.ask(node, this.own())) as CutoffList);
    } catch (error) {
      setTimeout(() => void this.exchange(node, attempt + 1), RETRY_MS).unref();
      if (attempt === WARN_AT_ATTEMPT)
        parts.logger.warn(
          `can't exchange refreshes with ${node}, so either node may accept revoked tickets until a retry succeeds: ${messageOf(error)}`,
        );
    }
  }

  private own(): CutoffList {
    return { ...this.parts.cutoffs.list(), issuer: this.issuer };
  }

  private merge(list: CutoffList): void {
    this.parts.cutoffs.merge(list);
    if (list.issuer !== undefined) keepLatest(this.issuers, list.issuer, true, MAX_ISSUERS);
    this.parts.learned();
  }
}
