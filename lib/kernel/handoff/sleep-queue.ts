// Puts idle stored workers to sleep instead of moving them (`handoff.sleep`). Each gets one attempt per membership
// change. A worker that is still here afterward moves like any other.
import { FifoMap } from '../../common/collections/fifo-map.js';
import type { NodeId } from '../../protocol/node-info.js';
import type { EarlySleep } from '../registration/early-sleep.js';
import type { Row } from '../registry/row.js';
import type { HandoffParts } from './handoff-parts.js';

/** How many workers fall asleep at once. Their rows are checked in one statement. */
const BATCH_SIZE = 256;

export type SleepQueueParts = Pick<
  HandoffParts,
  'runtime' | 'membership' | 'host' | 'storeConnection' | 'idleWaiters'
>;

export class SleepQueue {
  private readonly queue = new FifoMap<string, Row>();
  private attempted = new WeakSet<Row>();
  private isRunning = false;

  /** @param recheck called for each worker after its attempt */
  constructor(
    private readonly parts: SleepQueueParts,
    private readonly earlySleep: Pick<EarlySleep, 'sleepAll'>,
    private readonly recheck: (name: string) => void,
  ) {}

  /** The number of queued workers, plus one while a batch is falling asleep. */
  get size(): number {
    return this.queue.size + Number(this.isRunning);
  }

  /** Queues a worker that would move to the node `to`. Returns false if it has to move. */
  offer(row: Row, to: NodeId): boolean {
    const { members } = this.parts.membership;
    if (!row.maySleepInstead(members.self.info.store) || this.attempted.has(row)) return false;
    // If the target doesn't store the class, only a move can bring it the state.
    if (!members.get(to)?.info.store?.types.includes(row.type) || !this.canSleep(row)) return false;
    this.queue.set(row.name, row);
    if (!this.isRunning) void this.run();
    return true;
  }

  /** Gives each worker another attempt. */
  reset(): void {
    this.attempted = new WeakSet();
  }

  private canSleep({ name }: Row): boolean {
    const { host, storeConnection } = this.parts;
    return storeConnection?.outage === undefined && host.isAtRest(name);
  }

  private async run(): Promise<void> {
    const { queue, parts } = this;
    this.isRunning = true;
    while (queue.size > 0) {
      await new Promise<void>((resolve) => parts.runtime.deferSlice(resolve));
      const rows = Array.from({ length: Math.min(queue.size, BATCH_SIZE) }, () => queue.takeFirst()![1]);
      await this.earlySleep.sleepAll(
        rows.filter((row) => this.canSleep(row)),
        'handoff',
      );
      for (const row of rows) {
        this.attempted.add(row);
        this.recheck(row.name);
      }
    }
    this.isRunning = false;
    parts.idleWaiters.recheck();
  }
}
