// Keeps the cutoffs of `gateway.refresh()` in the store, so that a full cluster restart doesn't undo them. A node without
// a working store, such as a client-only gateway, uses a peer's.
//
// They share one row. A cutoff that has expired, or doesn't fit, is merged into one for all callers. That only makes more
// clients request a ticket, so neither a burst nor a wrong clock can revive one. It also erases the caller's ID, so a node
// that has seen an ID in the row keeps sweeping until none is left.
import { NodeUnavailableError } from '../../../common/errors/index.js';
import { messageOf } from '../../../common/errors/thrown.js';
import type { KernelLogger, Runtime } from '../../../common/runtime/runtime.interface.js';
import type { NodeId, NodeInfo } from '../../../protocol/node-info.js';
import { STATEMENT_TIMEOUT_MS } from '../../../stores/index.js';
import type { Members } from '../../cluster/members.js';
import type { Roster } from './roster.js';
import type { SharedContent, SharedRows } from './shared-rows.js';

export const REFRESHES_TOPIC = 'refreshes';
const ROW = 'refreshes';
export const MAX_STORED_REFRESHES = 500;
/** A longer caller ID or name doesn't get a cutoff of its own, which limits the row's size. */
const MAX_SUBJECT_LENGTH = 1_024;
const SWEEP_MS = 60_000;

/** An empty `callerId` or `name` stands for all. By the wall-clock time `until`, the revoked tickets have expired. */
export type StoredRefresh = readonly [callerId: string, name: string, cutoff: number, until: number];

export interface StoredRefreshesParts {
  readonly runtime: Pick<Runtime, 'wallClock' | 'random' | 'after'>;
  readonly logger: Pick<KernelLogger, 'warn'>;
  readonly members: Members;
  readonly sharedRows: SharedRows | undefined;
  readonly roster: Pick<Roster, 'isRejected'> | undefined;
  ask(node: NodeId, topic: string, data: unknown, timeoutMs: number): Promise<unknown>;
}

export class StoredRefreshes {
  /** The refreshes whose update hasn't started yet. */
  private batch: { readonly added: StoredRefresh[]; readonly saved: Promise<unknown> } | undefined;
  private isSweepDue = false;

  constructor(private readonly parts: StoredRefreshesParts) {}

  /** Resolves to `undefined` if no node has a store. */
  load(): Promise<StoredRefresh[] | undefined> {
    return this.run(undefined);
  }

  /** Returns the worker types that are hosted without a store. Any other type's store may be on a node that isn't up yet. */
  storelessTypes(): string[] {
    return this.hosts().flatMap(({ hasStore, types }) => (hasStore ? [] : types));
  }

  /**
   * Does nothing if the hosts have no store.
   *
   * @throws NodeUnavailableError if the store or all hosts are unavailable
   */
  async save(refresh: StoredRefresh): Promise<void> {
    const { id } = this.parts.members.self.info;
    const saved = await this.run(refresh).catch((error: unknown) => {
      const reason = `it couldn't save the refresh, so a full cluster restart would undo it: ${messageOf(error)}`;
      throw new NodeUnavailableError(id, reason);
    });
    if (!saved && this.hosts().length === 0)
      throw new NodeUnavailableError(
        id,
        'no host is connected, so the refresh may be lost; try again once one is up',
      );
  }

  /** Uses this node's own store: saves `refresh` if it's given, and otherwise returns the stored ones. */
  async answer(refresh: StoredRefresh | undefined): Promise<StoredRefresh[] | undefined> {
    const { sharedRows, roster } = this.parts;
    if (!sharedRows) return undefined;
    if (refresh) return this.add(sharedRows, refresh).then(() => []);
    try {
      const stored = refreshesOf(await sharedRows.read(ROW));
      if (stored.some(hasCaller)) this.sweepLater(sharedRows);
      return stored;
    } catch (error) {
      // A store that forbids these rows has none, and mustn't block the gateway forever.
      if (roster?.isRejected) return [];
      throw error;
    }
  }

  private hosts(): NodeInfo[] {
    const { members } = this.parts;
    return [members.self, ...members.peers()]
      .map(({ info }) => info)
      .filter(({ hosting, types }) => hosting && types.length > 0);
  }

  private async run(refresh: StoredRefresh | undefined): Promise<StoredRefresh[] | undefined> {
    const { sharedRows, members, runtime, ask } = this.parts;
    const peers = [...members.peers()].filter(({ info }) => info.hasStore);
    const peer = peers[Math.floor(runtime.random() * peers.length)];
    if (!peer) return this.answer(refresh);
    const throughPeer = () =>
      ask(peer.info.id, REFRESHES_TOPIC, refresh, STATEMENT_TIMEOUT_MS) as Promise<StoredRefresh[]>;
    return sharedRows ? this.answer(refresh).catch(throughPeer) : throughPeer();
  }

  private add(sharedRows: SharedRows, refresh: StoredRefresh): Promise<unknown> {
    if (!this.batch) {
      const added: StoredRefresh[] = [];
      const close = (): void => {
        if (this.batch?.added === added) this.batch = undefined;
      };
      const saved = sharedRows.update(ROW, (content) => {
        close();
        return { refreshes: compact([...refreshesOf(content), ...added], this.parts.runtime.wallClock()) };
      });
      this.batch = { added, saved: saved.finally(close).finally(() => this.sweepLater(sharedRows)) };
    }
    this.batch.added.push(refresh);
    return this.batch.saved;
  }

  private sweepLater(sharedRows: SharedRows): void {
    const { runtime, logger, roster } = this.parts;
    if (this.isSweepDue || roster?.isRejected) return;
    this.isSweepDue = true;
    const sweep = (content: SharedContent): SharedContent | undefined => {
      const [stored, now] = [refreshesOf(content), runtime.wallClock()];
      const named = stored.filter(hasCaller);
      if (named.length > 0) this.sweepLater(sharedRows);
      return named.some(([, , , until]) => until <= now) ? { refreshes: compact(stored, now) } : undefined;
    };
    runtime.after(SWEEP_MS, () => {
      this.isSweepDue = false;
      sharedRows.update(ROW, sweep).catch((error: unknown) => {
        logger.warn(`can't erase expired revocations from the store, and will retry: ${messageOf(error)}`);
        this.sweepLater(sharedRows);
      });
    });
  }
}

function hasCaller([callerId]: StoredRefresh): boolean {
  return callerId !== '';
}

function compact(refreshes: readonly StoredRefresh[], now: number): StoredRefresh[] {
  const kept = new Map<string, StoredRefresh>();
  for (const [callerId, name, cutoff, until] of refreshes.toSorted((a, b) => b[2] - a[2])) {
    const own = JSON.stringify([callerId, name]);
    const fits = own.length <= MAX_SUBJECT_LENGTH && (kept.size < MAX_STORED_REFRESHES || kept.has(own));
    const subject: [string, string] = fits && until > now ? [callerId, name] : ['', ''];
    const key = JSON.stringify(subject);
    const [, , highest = cutoff, latest = until] = kept.get(key) ?? [];
    kept.set(key, [...subject, highest, Math.max(latest, until)]);
  }
  return [...kept.values()];
}

function refreshesOf({ refreshes }: SharedContent): StoredRefresh[] {
  const isValid = (value: unknown): value is StoredRefresh =>
    Array.isArray(value) && value.map((part) => typeof part).join() === 'string,string,number,number';
  return Array.isArray(refreshes) ? refreshes.filter(isValid) : [];
}
