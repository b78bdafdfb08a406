// Finds names by prefix, in sorted pages. Maintaining a sorted index of a million names would slow down every
// registration, so the rows are scanned on demand instead, in time slices. A scan's matches are cached, and serve both
// the following pages and longer prefixes as a user types.
import type { Runtime, Timer } from '../../common/runtime/runtime.interface.js';
import { runSliced } from '../../common/runtime/slices.js';
import type { RegistryIndex } from './registry-index.js';
import type { Row } from './row.js';
import { SortedNames } from './sorted-names.js';

/**
 * How long a scan is cached. The time is short because a scan omits names that are registered later. A listing may
 * omit those, so each of its pages restarts the time.
 */
const SCAN_TTL_MS = 5_000;
const MAX_CACHED_SCANS = 16;

export interface NameQuery {
  readonly prefix: string;
  /** If set, only workers of this type match. */
  readonly type?: string | undefined;
  /** If set, only names that sort after this one match. */
  readonly after?: string | undefined;
  readonly limit: number;
  /**
   * If set, only scans that were made for the same listing are reused. The result then includes every name that was
   * registered before the listing's first query.
   */
  readonly listing?: string | undefined;
}

export interface FoundNames {
  readonly names: readonly string[];
  readonly hasMore: boolean;
}

/** All names that matched a query, regardless of its limit. */
interface Scan {
  readonly query: NameQuery;
  readonly names: SortedNames;
}

export class NameSearch {
  /** The cached scans, each with the timer that drops it. The first expires first. */
  private readonly scans = new Map<Scan, Timer>();
  /**
   * The most recently queued scan. Scans run one at a time, so that many callers can't use more of the event
   * loop than a single one.
   */
  private lastScan: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly runtime: Runtime,
    private readonly index: Pick<RegistryIndex, 'visibleRows' | 'get'>,
  ) {}

  /**
   * Resolves to a page of matching names in code unit order, omitting any that have been unregistered since
   * the scan.
   */
  async find(query: NameQuery): Promise<FoundNames> {
    const { prefix, type, after = '', limit, listing } = query;
    const scan = this.cached(query) ?? (await this.queueScan(query));
    if (listing !== undefined) this.keep(scan);
    const page = { names: [] as string[], hasMore: false };
    await scan.names.visit(after > prefix ? after : prefix, (name) => {
      if (!name.startsWith(prefix)) return false;
      const row = this.index.get(name);
      if (name === after || !row || (type !== undefined && row.type !== type)) return true;
      page.hasMore = page.names.length === limit;
      if (!page.hasMore) page.names.push(name);
      return !page.hasMore;
    });
    return page;
  }

  private cached({ prefix, type, after = '', listing }: NameQuery): Scan | undefined {
    return [...this.scans.keys()].find(
      ({ query }) =>
        query.listing === listing &&
        query.type === type &&
        prefix.startsWith(query.prefix) &&
        after >= (query.after ?? ''),
    );
  }

  private queueScan(query: NameQuery): Promise<Scan> {
    // A scan queued earlier may already cover this query.
    const scan = this.lastScan.then(() => this.cached(query) ?? this.scan(query));
    // Don't retain the names.
    this.lastScan = scan.then(() => undefined);
    return scan;
  }

  private async scan(query: NameQuery): Promise<Scan> {
    const { runtime, index } = this;
    const { prefix, type, after = '' } = query;
    const names: string[] = [];
    const collect = (row: Row): void => {
      if (type !== undefined && row.type !== type) return;
      if (row.name > after && row.name.startsWith(prefix)) names.push(row.name);
    };
    await new Promise<void>((done) => runSliced(runtime, index.visibleRows(), collect, done));
    const scan = { query, names: new SortedNames(runtime, names) };
    this.keep(scan);
    return scan;
  }

  private keep(scan: Scan): void {
    this.drop(scan);
    this.scans.set(
      scan,
      this.runtime.after(SCAN_TTL_MS, () => this.drop(scan)),
    );
    const [first] = this.scans.keys();
    if (this.scans.size > MAX_CACHED_SCANS) this.drop(first!);
  }

  private drop(scan: Scan): void {
    this.scans.get(scan)?.cancel();
    this.scans.delete(scan);
  }
}
