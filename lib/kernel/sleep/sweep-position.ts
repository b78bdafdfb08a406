// Keeps the cursor of an unfinished expiry sweep in the store. A large table's sweep can outlast a process, and if
// each one started over, the last rows would never expire.
import { messageOf } from '../../common/errors/thrown.js';
import type { KernelLogger, Runtime } from '../../common/runtime/runtime.interface.js';
import type { SharedRows } from '../durability/roster/shared-rows.js';

/** The shared row that maps types to cursors. */
const ROW = 'sweeps';
/** A shorter sweep writes nothing. */
const SAVE_INTERVAL_MS = 10_000;

export interface SweepPositionParts {
  readonly runtime: Pick<Runtime, 'now'>;
  readonly sharedRows: Pick<SharedRows, 'update'> | undefined;
  readonly logger: KernelLogger;
}

export class SweepPosition {
  private saved: string | undefined;
  private savedAt = 0;

  constructor(
    private readonly parts: SweepPositionParts,
    private readonly type: string,
  ) {}

  /** True if it's time to save the cursor again. */
  get isDue(): boolean {
    return this.parts.runtime.now() - this.savedAt >= SAVE_INTERVAL_MS;
  }

  /** Removes and returns the saved cursor. If it stayed, a page that always fails would keep all rows from expiring. */
  take(): Promise<string | undefined> {
    return this.replace(undefined);
  }

  /** @param cursor `undefined` if the sweep is complete */
  async save(cursor: string | undefined): Promise<void> {
    if (cursor !== this.saved) await this.replace(cursor);
  }

  private async replace(cursor: string | undefined): Promise<string | undefined> {
    const { runtime, sharedRows, logger } = this.parts;
    const { type } = this;
    let previous: unknown;
    try {
      await sharedRows?.update(ROW, (cursors) => {
        previous = cursors[type];
        return previous === cursor ? undefined : Object.assign({}, cursors, { [type]: cursor });
      });
      this.saved = cursor;
    } catch (error) {
      // The roster warns if the database rejects these rows, and a sweep works without them.
      logger.debug(`The next sweep of ${type} workers may start over: ${messageOf(error)}`);
    }
    this.savedAt = runtime.now();
    return typeof previous === 'string' ? previous : undefined;
  }
}
