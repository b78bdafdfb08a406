// Wakes sleeping workers whose rows a wrong clock has dated too late, so that their hosts correct them. The poll for due
// reminders can't find those. Only a row's reminders tell, so this check reads them all, at a slow and constant pace.
import { messageOf } from '../../common/errors/thrown.js';
import type { KernelLogger, Runtime } from '../../common/runtime/runtime.interface.js';
import { type DueRow, MAX_BATCH_NAMES, remindersOfColumn, type SavedReminder } from '../../stores/index.js';
import type { StoreConnection } from '../durability/connection/store-connection.js';
import type { StoredWorkers } from '../durability/store/stored-workers.js';
import type { RegistryIndex } from '../registry/registry-index.js';
import { correctedReminder } from '../workers/reminders/misdated-reminder.js';
import { LATEST_MS } from '../workers/reminders/reminder-time.js';
import { isSavedTask } from '../workers/tasks/saved-task.js';
import { correctedTask } from '../workers/tasks/task-progress.js';
import type { DueReminders } from './due-reminders.js';

const INTERVAL_MS = 10_000;
/** The number of rows per interval. It's small, because a row's reminders and call records can be large. */
const BATCH_ROWS = 100;

export interface MisdatedSleepersParts {
  readonly runtime: Runtime;
  readonly logger: KernelLogger;
  readonly index: Pick<RegistryIndex, 'get'>;
  readonly storeConnection: Pick<StoreConnection, 'due'>;
  readonly storedWorkers: Pick<StoredWorkers, 'records'>;
  readonly dueReminders: Pick<DueReminders, 'isPoller' | 'wakeIfAsleep'>;
}

export class MisdatedSleepers {
  /** The sleeping workers on the current page that haven't been checked, earliest first. */
  private unchecked: string[] = [];
  /** The row before the next page. */
  private after: DueRow | undefined;

  constructor(private readonly parts: MisdatedSleepersParts) {}

  /** Starts checking, which continues until the runtime is closed. */
  start(): void {
    this.parts.runtime.after(INTERVAL_MS, () => void this.checkBatch().finally(() => this.start()));
  }

  private async checkBatch(): Promise<void> {
    const { runtime, logger, storedWorkers, dueReminders } = this.parts;
    if (!dueReminders.isPoller) return;
    try {
      if (this.unchecked.length === 0) await this.readPage();
      // The latest are the likeliest to be wrong.
      const records = await storedWorkers.records(this.unchecked.splice(-BATCH_ROWS));
      const now = runtime.calendar.wallClock();
      for (const { name, type, reminders } of records)
        if (remindersOfColumn(reminders).some((one) => isMisdated(one, now)))
          dueReminders.wakeIfAsleep({ name, type });
    } catch (error) {
      logger.debug(`Failed to check the reminders of sleeping workers: ${messageOf(error)}`);
    }
  }

  private async readPage(): Promise<void> {
    const { runtime, index, storeConnection } = this.parts;
    const rows = await storeConnection.due(LATEST_MS - runtime.calendar.wallClock(), this.after);
    this.after = rows[MAX_BATCH_NAMES - 1];
    this.unchecked = rows.map(({ name }) => name).filter((name) => !index.get(name));
  }
}

function isMisdated(reminder: SavedReminder, now: number): boolean {
  // A task has failures only if a class without its field has postponed it like a reminder.
  const isTask = isSavedTask(reminder) && reminder.failures === 0;
  return (isTask ? correctedTask(reminder, now) : correctedReminder(reminder, now)) !== reminder;
}
