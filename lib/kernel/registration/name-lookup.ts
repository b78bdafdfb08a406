// Looks up names from any node (guarantee P4). The local registry may lag behind, so only a name's coordinator can
// report it as absent.
import { OperationTimeoutError } from '../../common/errors/index.js';
import { Row, RowStatus } from '../registry/row.js';
import { FrameKind, type LocateFrame } from '../../protocol/frame.js';
import type { NodeId } from '../../protocol/node-info.js';
import { rowContentOf } from '../../protocol/row-content.js';
import type { StoredWorker } from '../../stores/index.js';
import { type Reply, REQUEST_RETRY_MS, type RequestParts, respondWith, sendRequest } from './requests.js';
import type { InheritedNames } from './inherited-names.js';
import type { RegistrationParts } from './registration-parts.js';
import { jitteredDelay } from '../../common/runtime/backoff.js';
import { withTimeout } from '../../common/runtime/with-timeout.js';

/** How long `hasStopped` waits for a tombstone that may still be in transit. */
const PROPAGATION_MS = 1_000;
/** The retry delay if the coordinator replied with a row that this node hasn't received yet. */
const UNREAD_ROW_RETRY_MS = 100;

type NameLookupParts = RequestParts &
  Pick<
    RegistrationParts,
    | 'self'
    | 'membership'
    | 'placements'
    | 'index'
    | 'completeness'
    | 'tombstones'
    | 'waiters'
    | 'storedNames'
    | 'whyNotRunning'
  >;

export class NameLookup {
  constructor(
    private readonly parts: NameLookupParts,
    private readonly inherited: InheritedNames,
  ) {}

  /**
   * Returns a name's registration, whether or not its worker is running. If the worker is about to run, waits
   * for it until the deadline, because a first start can still fail and leave the name free.
   *
   * @param mayWait false if the caller is a worker. The start could be waiting for that worker, which would
   * deadlock.
   */
  async locate(name: string, timeoutMs: number, mayWait: boolean): Promise<Row | StoredWorker | undefined> {
    const { runtime, storedNames } = this.parts;
    const deadline = runtime.now() + timeoutMs;
    let row = await this.find(name, timeoutMs);
    const waitUntil = mayWait ? deadline : -Infinity;
    while (row && this.isAboutToRun(row) && runtime.now() < waitUntil) {
      await this.untilRowChanged(row, deadline);
      row = await this.find(name, deadline - runtime.now()).catch((error: unknown) => {
        if (error instanceof OperationTimeoutError) return row;
        throw error;
      });
    }
    if (!row || !storedNames) return row ?? storedNames?.find(name);
    if (!this.mayBeWaking(row) || runtime.now() >= deadline) return row;
    const find = () => storedNames.ifPrompt(name, () => storedNames.find(name));
    const stored = await withTimeout(runtime, deadline - runtime.now(), 'no reply', find).catch(
      () => undefined,
    );
    return stored?.type === row.type && stored.registration !== row.registration ? stored : row;
  }

  /**
   * Finds a name's row, even if the worker is suspended or starting. If the local registry doesn't show the
   * worker as running, queries the name's coordinator.
   */
  async find(name: string, timeoutMs: number): Promise<Row | undefined> {
    const { index, runtime } = this.parts;
    const known = index.get(name);
    if (known?.isRunningOrPrepared) return known;
    const row = await this.queryCoordinator(name, runtime.now() + timeoutMs);
    if (row === 'unreachable') throw new OperationTimeoutError(`locating "${name}"`, timeoutMs);
    return row;
  }

  /**
   * Resolves to true if a registration ended because its worker stopped itself. Waits briefly for the
   * tombstone, which records the reason.
   */
  async hasStopped(name: string, registration: string): Promise<boolean> {
    const { tombstones, waiters, runtime } = this.parts;
    const deadline = runtime.now() + PROPAGATION_MS;
    while (!tombstones.has(registration)) if (!(await waiters.untilChanged(name, deadline))) break;
    return tombstones.hasStopped(registration);
  }

  onLocate(from: NodeId, { id, name, timeoutMs }: LocateFrame): void {
    const { runtime, placements, self, waiters, whyNotRunning } = this.parts;
    const deadline = runtime.now() + timeoutMs;
    const work = async (): Promise<Reply> => {
      do {
        const row = this.knownRow(name);
        if (row instanceof Row) return { outcome: 'ok', row, why: whyNotRunning(row) };
        // Only the coordinator can report a name as absent, because it may have just granted it.
        if (placements.coordinatorOf(name) !== self) break;
        if (!row) return { outcome: 'ok' };
      } while (await waiters.untilChanged(name, deadline));
      return { outcome: 'elsewhere' };
    };
    respondWith(this.parts, from, id, work());
  }

  /**
   * Asks a name's coordinator for its row. The name counts as absent only if neither the coordinator nor this
   * node has a row, and both have a complete registry. Retries until the result is certain or the deadline
   * passes.
   */
  async queryCoordinator(name: string, deadline: number): Promise<Row | 'unreachable' | undefined> {
    const { placements, self, runtime, waiters } = this.parts;
    do {
      const coordinator = placements.coordinatorOf(name);
      if (coordinator !== undefined && coordinator !== self) {
        const reply = await sendRequest(this.parts, coordinator, { kind: FrameKind.Locate, name }, deadline);
        if (reply?.row && reply.node !== null) return new Row(reply.row, reply.node);
        if (reply?.outcome !== 'ok') {
          await jitteredDelay(this.parts, REQUEST_RETRY_MS);
          continue;
        }
      }
      const row = this.knownRow(name);
      if (row !== 'unsure') return row;
      await waiters.untilChanged(name, deadline);
    } while (runtime.now() < deadline);
    return 'unreachable';
  }

  /**
   * Waits for a row to change. If the row came from the coordinator and isn't in the local registry, waits
   * only briefly: the registration may already have ended, and this node would then never see a change.
   */
  async untilRowChanged(row: Row, deadline: number): Promise<void> {
    const { index, waiters, runtime } = this.parts;
    const isShown = index.get(row.name) === row;
    await waiters.untilChanged(
      row.name,
      isShown ? deadline : Math.min(deadline, runtime.now() + UNREAD_ROW_RETRY_MS),
    );
  }

  /** True if the row may belong to a wake through `ref()`, which has its own registration until it finds the stored one. */
  private mayBeWaking({ type, isPinned, isRunningOrPrepared }: Row): boolean {
    const { placements } = this.parts;
    if (isPinned || isRunningOrPrepared) return false;
    return placements.isStoredAnywhere(type) || !placements.isProvided(type);
  }

  /** True if the worker is starting, or if its node is down and another one can host it. */
  private isAboutToRun({ name, type, node, status }: Row): boolean {
    const { membership, placements } = this.parts;
    if (status !== RowStatus.suspended) return status === RowStatus.starting;
    return !membership.members.get(node) && placements.ownerOf(name, type) !== undefined;
  }

  /**
   * Returns the name's row from the local registry, reporting an orphan as suspended. If there is no row and
   * the registry is complete, returns `undefined`. If the registry is incomplete, returns `unsure` instead.
   */
  private knownRow(name: string): Row | 'unsure' | undefined {
    const { index, completeness } = this.parts;
    const row = index.get(name);
    if (row?.orphaned) return new Row({ ...rowContentOf(row), status: RowStatus.suspended }, row.node);
    if (row && row.status !== RowStatus.claiming) return row;
    return completeness.isComplete && !this.inherited.isUnsure(name) ? undefined : 'unsure';
  }
}
