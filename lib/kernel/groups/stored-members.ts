// Finds the group members in the store. Every save of a member marks its row with a due time that precedes all others, so
// the index of due times lists them, however many other workers there are.
//
// A row lacks the mark if a release before 0.7.0 saved it last. Only a scan finds those. It's
// needed once, because a member that starts or moves without the mark saves it.
import { messageOf } from '../../common/errors/thrown.js';
import type { KernelLogger, Runtime } from '../../common/runtime/runtime.interface.js';
import {
  type DueRow,
  MAX_BATCH_NAMES,
  MAX_SCANNED_ROWS,
  type ScannedRow,
  type StoredWorker,
} from '../../stores/index.js';
import type { RegistryIndex } from '../registry/registry-index.js';
import type { SharedRows } from '../durability/roster/shared-rows.js';
import type { StoreConnection } from '../durability/connection/store-connection.js';
import type { StoredWorkers } from '../durability/store/stored-workers.js';
import type { UnlinkedClusters } from '../durability/roster/unlinked-clusters.js';

/** The shared row that lists the types whose rows need no scan. */
const SCANNED = 'groups';
/** How many scans may fail on a working store before the node continues without one. */
const MAX_REJECTIONS = 3;
/** A failure that takes longer comes from a slow store, and not from a missing permission. */
const REJECTED_WITHIN_MS = 2_000;

export type StoredMember = Pick<StoredWorker, 'name' | 'type' | 'registration' | 'groups' | 'node' | 'fence'>;

export interface StoredMembersParts {
  readonly runtime: Pick<Runtime, 'now'>;
  readonly logger: KernelLogger;
  readonly index: Pick<RegistryIndex, 'lookup'>;
  readonly storeConnection: Pick<StoreConnection, 'acceptsWrites' | 'outage'>;
  readonly storedWorkers: Pick<StoredWorkers, 'memberPage' | 'scan' | 'find'>;
  readonly sharedRows: SharedRows;
  readonly unlinkedClusters: Pick<UnlinkedClusters, 'followsEarlierRelease'> | undefined;
}

/** Every method rejects if the store fails. */
export class StoredMembers {
  private rejections = 0;
  /** The types whose long scan has finished, but isn't recorded yet. */
  private readonly scanned = new Set<string>();

  constructor(private readonly parts: StoredMembersParts) {}

  /** Returns those of the workers that are in a group. */
  async among(names: readonly string[]): Promise<StoredMember[]> {
    const workers = await this.parts.storedWorkers.find(names);
    return workers.flatMap((worker) => (worker?.groups.length ? storedMemberOf(worker) : []));
  }

  /** Yields the marked members of these types that aren't running, a page at a time. */
  async *marked(types: readonly string[]): AsyncGenerator<StoredMember[]> {
    let after: DueRow | undefined;
    do {
      const rows = await this.parts.storedWorkers.memberPage(after);
      yield await this.asleepIn(rows, types);
      after = rows[MAX_BATCH_NAMES - 1];
    } while (after);
  }

  /** Like `marked`, for the members that may lack the mark. */
  async *unmarked(types: readonly string[]): AsyncGenerator<StoredMember[]> {
    const { storeConnection, logger, runtime } = this.parts;
    let askedAt = runtime.now();
    try {
      for await (const page of this.scan(types)) {
        yield page;
        askedAt = runtime.now();
      }
    } catch (error) {
      if (runtime.now() - askedAt > REJECTED_WITHIN_MS) throw error;
      const works = storeConnection.outage === undefined && (await storeConnection.acceptsWrites());
      if (!works || ++this.rejections < MAX_REJECTIONS) throw error;
      logger.warn(
        `${messageOf(error)}. Group members that an earlier release has stored stay asleep until you call them by name. Allow this node to list the store's rows, and restart it`,
      );
    }
  }

  /** Spares later nodes the scan for these types. Call it only once all of their members have the mark. */
  async recordScan(types: readonly string[]): Promise<void> {
    if (!types.every((type) => this.scanned.has(type))) return;
    const added = Object.fromEntries(types.map((type) => [type, true]));
    await this.parts.sharedRows.update(SCANNED, (scanned) => ({ ...scanned, ...added }));
  }

  private async *scan(types: readonly string[]): AsyncGenerator<StoredMember[]> {
    const { storedWorkers } = this.parts;
    let cursor: string | undefined;
    let pages = 0;
    do {
      // A store that fits on one page is always scanned, which takes fewer statements than keeping the list.
      if (pages++ === 1 && (await this.areScanned(types))) return;
      const page = await storedWorkers.scan({ prefix: '', cursor, limit: MAX_SCANNED_ROWS });
      yield await this.asleepIn(page.rows, types);
      ({ cursor } = page);
    } while (cursor !== undefined);
    if (pages > 1) for (const type of types) this.scanned.add(type);
  }

  /** Also empties the list if an earlier release may have removed marks. */
  private async areScanned(types: readonly string[]): Promise<boolean> {
    const { sharedRows, unlinkedClusters } = this.parts;
    if (await unlinkedClusters?.followsEarlierRelease())
      await sharedRows.update(SCANNED, (scanned) => (Object.keys(scanned).length > 0 ? {} : undefined));
    const scanned = await sharedRows.read(SCANNED);
    return types.every((type) => scanned[type] === true);
  }

  private asleepIn(rows: readonly ScannedRow[], types: readonly string[]): Promise<StoredMember[]> {
    const { index } = this.parts;
    return this.among(
      rows.flatMap(({ name, type }) => (types.includes(type) && !index.lookup(name) ? name : [])),
    );
  }
}

/** Returns a copy without any other properties. */
export function storedMemberOf({
  name,
  type,
  registration,
  groups,
  node,
  fence,
}: StoredMember): StoredMember {
  return { name, type, registration, groups, node, fence };
}
