// Brings back the workers that unlinked nodes have taken from this node, once those are gone. A registered worker
// keeps running unless it may sleep, and nothing else would wake one that has no callers or reminders.
import { ShuttingDownError, WorkerNotFoundError } from '../../common/errors/index.js';
import { messageOf } from '../../common/errors/thrown.js';
import { backoffMs } from '../../common/runtime/backoff.js';
import type { Row } from '../registry/row.js';
import type { RegistrationParts } from '../registration/registration-parts.js';
import { idleMsOf } from '../workers/api/worker-definition.interface.js';

const CONCURRENCY = 32;
const FIRST_RETRY_MS = 1_000;
const LONGEST_RETRY_MS = 60_000;

interface TakenWorker {
  readonly maySleep: boolean;
  /** The number of wakes that have failed. */
  readonly failures: number;
  /** Monotonic time of the earliest next wake. */
  readonly wakeAt: number;
}

export interface TakenWorkersParts extends Pick<
  RegistrationParts,
  'runtime' | 'rows' | 'host' | 'logger' | 'unlinkedClusters'
> {
  wake(name: string): Promise<void>;
  /** Restarts a suspended worker without waiting for its backoff. */
  resume(row: Row): void;
}

export class TakenWorkers {
  private readonly names = new Map<string, TakenWorker>();
  private restoring = 0;

  constructor(private readonly parts: TakenWorkersParts) {}

  add({ name, type, isOnDemand, staysAwake }: Row): void {
    const maySleep = !staysAwake && idleMsOf(this.parts.host.definition(type), isOnDemand) !== undefined;
    this.names.set(name, { maySleep, failures: 0, wakeAt: -Infinity });
  }

  /** Called after every look for unlinked nodes. */
  check(): void {
    const { runtime, rows, unlinkedClusters } = this.parts;
    const now = runtime.now();
    for (const [name, { maySleep }] of this.names) if (maySleep && !rows.get(name)) this.names.delete(name);
    if (unlinkedClusters?.isAny) return;
    const due = [...this.names].filter(([, { wakeAt }]) => wakeAt <= now).toReversed();
    while (due.length > 0 && this.restoring < CONCURRENCY) void this.restore(due);
  }

  private async restore(due: Array<[string, TakenWorker]>): Promise<void> {
    const { rows, unlinkedClusters, wake, resume } = this.parts;
    this.restoring++;
    for (let next = due.pop(); next; next = due.pop()) {
      if (unlinkedClusters?.isAny) break;
      const [name, worker] = next;
      if (this.names.get(name) !== worker) continue;
      this.names.delete(name);
      const row = rows.get(name);
      if (row?.isSuspended) resume(row);
      await wake(name).catch((error: unknown) => this.wakeFailed(name, worker, error));
    }
    this.restoring--;
  }

  private wakeFailed(name: string, { maySleep, failures }: TakenWorker, error: unknown): void {
    if (error instanceof WorkerNotFoundError || error instanceof ShuttingDownError) return;
    const { runtime, logger } = this.parts;
    const wakeAt = runtime.now() + backoffMs(FIRST_RETRY_MS, failures, LONGEST_RETRY_MS);
    this.names.set(name, { maySleep, failures: failures + 1, wakeAt });
    if (failures > 0) return;
    const next = maySleep ? 'Its next message wakes it' : 'Retrying with backoff';
    logger.warn(`"${name}" ran in a second cluster, and failed to start here: ${messageOf(error)}. ${next}`);
  }
}
