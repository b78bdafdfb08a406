// Identifies workers that may be crashing one node after another. A process that is killed, runs out of
// memory, or crashes in native code can't report a cause, so this class logs the workers that ran on all of
// the crashed nodes. It doesn't block them, because the overlap could be a coincidence.
import type { KernelLogger, Runtime } from '../../common/runtime/runtime.interface.js';
import { runSliced } from '../../common/runtime/slices.js';
import { incarnationKey, type NodeInfo } from '../../protocol/node-info.js';
import type { RowTable } from '../registry/row-table.js';
import { type Row, RowStatus } from '../registry/row.js';

/** The number of crashes within `WINDOW_MS` that triggers the report. */
const DEATHS = 3;
const WINDOW_MS = 60_000;
/** The maximum number of workers listed in the report. */
const MAX_NAMES = 10;

interface Death {
  /** Identifies the process, whose node ID a replacement may reuse. */
  readonly process: string;
  /** When the node went down, in monotonic time. */
  readonly at: number;
  /** The names of the node's workers, by registration. */
  readonly workers: Map<string, string>;
}

export interface RepeatedNodeDeathsParts {
  readonly runtime: Runtime;
  readonly logger: KernelLogger;
  /** Returns true if this node is the one that logs cluster-wide observations. */
  isReporter(): boolean;
}

export class RepeatedNodeDeaths {
  /** The most recent node crashes within `WINDOW_MS`, oldest first. */
  private recent: Death[] = [];
  private reportedAt = -Infinity;

  constructor(private readonly parts: RepeatedNodeDeathsParts) {}

  /** Records which workers were running on a node that crashed. */
  nodeDown({ id, firstIncarnation }: NodeInfo, table: RowTable): void {
    const { runtime } = this.parts;
    const process = incarnationKey(id, firstIncarnation);
    const death: Death = { process, at: runtime.now(), workers: new Map() };
    const rows = [...table.values()];
    // Let more urgent work run first.
    runtime.defer(() => {
      let isExplained = false;
      const addWorker = (row: Row): boolean => {
        isExplained = crashedItsNode(row);
        if (row.outlivesNode && row.status !== RowStatus.suspended)
          death.workers.set(row.registration, row.name);
        return !isExplained;
      };
      runSliced(runtime, rows, addWorker, () => {
        if (!isExplained) this.recordDeath(death);
      });
    });
  }

  /** Forgets a process that was only paused or partitioned. */
  nodeReturned({ id, firstIncarnation }: NodeInfo): void {
    this.recent = this.recent.filter(({ process }) => process !== incarnationKey(id, firstIncarnation));
  }

  private recordDeath(death: Death): void {
    const { runtime } = this.parts;
    this.recent = [...this.recent.filter(({ at }) => at > death.at - WINDOW_MS), death].slice(-DEATHS);
    runtime.after(WINDOW_MS, () => {
      this.recent = this.recent.filter((other) => other !== death);
    });
    if (this.recent.length < DEATHS || runtime.now() - this.reportedAt < WINDOW_MS) return;
    const earlier = this.recent.slice(0, -1);
    const common: string[] = [];
    runSliced(
      runtime,
      death.workers,
      ([registration, name]) => {
        if (earlier.every(({ workers }) => workers.has(registration))) common.push(name);
      },
      () => this.report(common),
    );
  }

  private report(names: readonly string[]): void {
    const { runtime, logger, isReporter } = this.parts;
    if (names.length === 0 || !isReporter()) return;
    this.reportedAt = runtime.now();
    const named = names.slice(0, MAX_NAMES).map((name) => `"${name}"`);
    const more = names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : '';
    logger.error(
      `${DEATHS} nodes failed within a minute without reporting a cause. Check whether they lost their links, were killed, ran out of memory, or crashed in native code. These workers ran on all of them: ${named.join(', ')}${more}`,
    );
  }
}

/**
 * Returns true if the crash recorded in a row happened on the row's own node rather than on an earlier host.
 * That's the case if the crash is newer than the activation's fencing token.
 */
function crashedItsNode({ crashes, fence }: Row): boolean {
  return crashes !== undefined && crashes.at > fence;
}
