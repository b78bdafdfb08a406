// Deletes the rows of inserts that reach the database late (guarantee P15). A statement that a node has given up on can still
// run. If its name has been unregistered by then, it would bring back the name and its start arguments.
//
// A deletion mark can't prevent that, because the name's later worker usually has another registration. The client may also have
// closed the connection that would get the reply, so the node polls for the row. `insertDeadline` stops most such statements, but not
// one that failed before its deadline, or whose database can't check it.
import { keepLatest } from '../../../common/collections/keep-latest.js';
import type { Runtime } from '../../../common/runtime/runtime.interface.js';
import type { RegistryIndex } from '../../registry/registry-index.js';
import type { Row } from '../../registry/row.js';
import type { Tombstones } from '../../registry/tombstones.js';
import type { StoreConnection } from '../connection/store-connection.js';

const POLL_MS = 500;
/** About as long as Linux retransmits on a silent connection. */
const WATCH_MS = 15 * 60_000;
/** As many as one statement reads, so that polling can't overload a slow database. */
const MAX_INSERTS = 500;

/** The row that an insert would write. */
type InsertedRow = Pick<Row, 'name' | 'registration' | 'fence' | 'node'>;

interface LateInsert extends InsertedRow {
  readonly isWithdrawn: boolean;
  readonly until: number;
}

export interface LateInsertsParts {
  readonly runtime: Runtime;
  readonly index: Pick<RegistryIndex, 'rowsOf'>;
  readonly tombstones: Pick<Tombstones, 'has'>;
}

export class LateInserts {
  private readonly inserts = new Map<string, LateInsert>();
  private isPolling = false;

  constructor(
    private readonly parts: LateInsertsParts,
    private readonly storeConnection: Pick<StoreConnection, 'ownSearches' | 'remove' | 'outage'>,
  ) {}

  /**
   * Watches for the row of an insert whose outcome is unknown.
   *
   * @param isWithdrawn true if it was for a new registration whose start has failed. Otherwise, the row is valid until the
   * registration ends.
   */
  watch({ name, registration, fence, node }: InsertedRow, isWithdrawn = false): void {
    const insert = { name, registration, fence, node, isWithdrawn };
    const until = this.parts.runtime.now() + WATCH_MS;
    keepLatest(this.inserts, `${fence} ${name}`, { ...insert, until }, MAX_INSERTS);
    if (!this.isPolling) this.pollLater();
  }

  /** Deletes a name's late row now, so that a start doesn't adopt it. Returns `undefined` if none is expected. */
  check(name: string): Promise<unknown> | undefined {
    if (this.inserts.size === 0) return undefined;
    const inserts = [...this.inserts.values()].filter((insert) => insert.name === name);
    return inserts.length > 0 ? Promise.all(inserts.map((insert) => this.undo(insert))) : undefined;
  }

  private pollLater(): void {
    this.isPolling = this.inserts.size > 0;
    if (this.isPolling) this.parts.runtime.after(POLL_MS, () => void this.poll());
  }

  private async poll(): Promise<void> {
    const now = this.parts.runtime.now();
    // `StoreConnection` reports failures, and the next poll tries again.
    if (this.storeConnection.outage === undefined)
      await Promise.allSettled(Array.from(this.inserts.values(), (insert) => this.undo(insert)));
    for (const [key, { until }] of this.inserts) if (until < now) this.inserts.delete(key);
    this.pollLater();
  }

  /**
   * Deletes the row only if nothing has claimed or saved it since. It leaves neither a deletion mark nor a tombstone, because
   * another node may be starting the same registration.
   */
  private async undo({ name, registration, fence, node, isWithdrawn }: LateInsert): Promise<void> {
    const { index, tombstones } = this.parts;
    if (!isWithdrawn && !tombstones.has(registration)) return;
    const found = await this.storeConnection.ownSearches.add({ name });
    // Another attempt to start the registration would take a missing row for an ending.
    if (index.rowsOf(name).some((row) => row.registration === registration)) return;
    if (found?.registration === registration && found.fence === fence)
      await this.storeConnection.remove({ name, fence, node, ifRevision: 0 });
  }
}
