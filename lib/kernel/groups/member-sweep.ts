// Wakes the stored group members that aren't running. Nearly all of them are, so their list is read only after an event
// that can leave some asleep without this node seeing their rows go.
import { messageOf } from '../../common/errors/thrown.js';
import type { KernelLogger, Runtime } from '../../common/runtime/runtime.interface.js';
import { type DueRow, MAX_BATCH_NAMES } from '../../stores/index.js';
import type { StoredWorkers } from '../durability/store/stored-workers.js';
import type { UnlinkedClusters } from '../durability/roster/unlinked-clusters.js';
import type { DueReminders } from '../sleep/due-reminders.js';

const CHECK_MS = 1_000;
/** The time between sweeps without such an event. An operator may have restored rows. */
const REST_MS = 3_600_000;

export interface MemberSweepParts {
  readonly runtime: Runtime;
  readonly logger: KernelLogger;
  readonly storedWorkers: Pick<StoredWorkers, 'memberPage'>;
  readonly unlinkedClusters: Pick<UnlinkedClusters, 'isAnyListed' | 'writes'> | undefined;
  readonly dueReminders: Pick<DueReminders, 'isPoller' | 'wakePage' | 'hasQueuedMembers'>;
}

export class MemberSweep {
  private dueAt = -Infinity;
  private sideWrites = 0;

  constructor(private readonly parts: MemberSweepParts) {}

  /** Starts sweeping, which continues until the runtime is closed. */
  start(): void {
    this.parts.runtime.after(CHECK_MS, () => void this.check().finally(() => this.start()));
  }

  sweepSoon(): void {
    this.dueAt = -Infinity;
  }

  /** Reads the whole list, and starts waking the sleepers. Never rejects. */
  async sweep(): Promise<void> {
    const { runtime, logger, storedWorkers, dueReminders } = this.parts;
    if (!dueReminders.isPoller) return;
    this.dueAt = runtime.now() + REST_MS;
    try {
      let after: DueRow | undefined;
      do {
        const { rows } = await dueReminders.wakePage(storedWorkers.memberPage(after), true);
        // Some may not have fit into the queue.
        if (dueReminders.hasQueuedMembers) this.sweepSoon();
        after = rows[MAX_BATCH_NAMES - 1];
      } while (after);
    } catch (error) {
      this.sweepSoon();
      logger.debug(`Failed to read the members of groups from the store: ${messageOf(error)}`);
    }
  }

  private async check(): Promise<void> {
    const { runtime, unlinkedClusters, dueReminders } = this.parts;
    // Another side that has stopped leaves its members behind.
    const writes = unlinkedClusters?.isAnyListed === false ? unlinkedClusters.writes : this.sideWrites;
    if (writes !== this.sideWrites || !dueReminders.isPoller) this.sweepSoon();
    this.sideWrites = writes;
    if (runtime.now() >= this.dueAt && !dueReminders.hasQueuedMembers) await this.sweep();
  }
}
