// Keeps the crash records that had no peer to go to, in one row beside the roster. The next process finds them there before
// it starts a stored worker. Only a crashing process adds one, so a node reads the row once, and again only for the workers in it.
import { messageOf } from '../../common/errors/thrown.js';
import type { KernelLogger } from '../../common/runtime/runtime.interface.js';
import type { Crashes } from '../../protocol/row-content.js';
import type { Roster } from '../durability/roster/roster.js';
import type { SharedContent, SharedRows } from '../durability/roster/shared-rows.js';

const ROW = 'crashes';

export interface StoredCrashesParts {
  readonly sharedRows: Pick<SharedRows, 'read' | 'update'>;
  readonly roster: Pick<Roster, 'isRejected'>;
  readonly logger: KernelLogger;
}

export class StoredCrashes {
  /** The records by registration, as this node first found them. */
  private first: Promise<ReadonlyMap<string, Crashes>> | undefined;
  /** The records of this process. Each write has all of them, because the process exits after the first. */
  private readonly added = new Map<string, Crashes>();

  constructor(private readonly parts: StoredCrashesParts) {}

  /** Resolves to a registration's record, or to `undefined` if it has none or the row can't be read. */
  async find(registration: string): Promise<Crashes | undefined> {
    const records = await (this.first ??= this.read());
    // Another node may have removed it since.
    return records.has(registration) ? (await this.read()).get(registration) : undefined;
  }

  /**
   * Saves a record, and drops those that `isRecent` rejects.
   *
   * @throws StoreError
   */
  async add(registration: string, crashes: Crashes, isRecent: (crashes: Crashes) => boolean): Promise<void> {
    this.added.set(registration, crashes);
    await this.parts.sharedRows.update(ROW, (content) =>
      Object.fromEntries([...recordsOf(content), ...this.added].filter(([, record]) => isRecent(record))),
    );
  }

  /** Removes a record in the background. `find` waits for that. */
  remove(registration: string): void {
    this.first = this.parts.sharedRows
      .update(ROW, ({ [registration]: removed, ...others }) => (removed ? others : undefined))
      .catch((error: unknown) => this.warn('clear', error))
      .then(() => this.read());
  }

  private async read(): Promise<ReadonlyMap<string, Crashes>> {
    try {
      return recordsOf(await this.parts.sharedRows.read(ROW));
    } catch (error) {
      this.warn('read', error);
      return new Map();
    }
  }

  private warn(verb: string, error: unknown): void {
    // The roster has logged the cause and its remedy.
    if (this.parts.roster.isRejected) return;
    this.parts.logger.warn(
      `Could not ${verb} the record of the workers that have crashed a process: ${messageOf(error)}. Continuing without that`,
    );
  }
}

/** Ignores what it can't read, so that the next writer repairs a row that was edited by hand. */
function recordsOf(content: SharedContent): Map<string, Crashes> {
  const records = new Map<string, Crashes>();
  for (const [registration, value] of Object.entries(content)) {
    const { count, at, reason } = Object(value) as Partial<Crashes>;
    if (isCount(count) && isCount(at) && typeof reason === 'string')
      records.set(registration, { count, at, reason, isBlocked: false });
  }
  return records;
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) > 0;
}
