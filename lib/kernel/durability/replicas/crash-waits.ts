// Delays a reminder, a task, or an outbox message that may have crashed a process, while another crash would lose
// replicated state. One crash is usually not the work's fault, so it then waits only for replicas that are being restored.
// After two, it also waits for a node that can take them. Nothing about a wait is saved.
import type { LoggerPerType } from '../../../common/runtime/limited-logger.js';
import type { Runtime } from '../../../common/runtime/runtime.interface.js';
import type { RecentFailures } from './recent-failures.js';
import type { ReplicaSaver } from './replica-saver.js';
import type { SpareReplicas } from './spare-replicas.js';

const FIRST_WAIT_MS = 10_000;
/** Gives an orchestrator time to replace a node. Work then runs for as long without waiting, so that none starves. */
const MAX_WAIT_MS = 300_000;
const MIN_CHECK_MS = 25;
const MAX_CHECK_MS = 1_000;

export interface CrashWaitsParts {
  readonly runtime: Runtime;
  readonly replicaSaver: Pick<ReplicaSaver, 'hasOnlyCopy' | 'choice'>;
  readonly spares: Pick<SpareReplicas, 'lacking'>;
  readonly recentFailures: Pick<RecentFailures, 'list'>;
  readonly typeLogger: LoggerPerType;
}

export class CrashWaits {
  private readonly waits = new WeakMap<object, { readonly since: number; isLogged?: true }>();
  /** Cached, because it takes a scan of all workers. */
  private risk = { hasOnlyCopy: false, at: -Infinity };

  constructor(private readonly parts: CrashWaitsParts) {}

  /** See `WorkerServices.crashWaitMs`. */
  waitMs(worker: { readonly name: string }, type: string, crashes: number): number {
    const { runtime, replicaSaver, spares, recentFailures, typeLogger } = this.parts;
    if (crashes === 1 && (recentFailures.list().length === 0 || !replicaSaver.choice.hasRoom)) return 0;
    const now = runtime.now();
    if (now - this.risk.at >= MIN_CHECK_MS) this.risk = { hasOnlyCopy: replicaSaver.hasOnlyCopy(), at: now };
    if (!this.risk.hasOnlyCopy && spares.lacking === 0) return 0;
    let wait = this.waits.get(worker);
    if (!wait || now - wait.since >= 2 * MAX_WAIT_MS) this.waits.set(worker, (wait = { since: now }));
    const waitedMs = now - wait.since;
    const limitMs = crashes === 1 ? FIRST_WAIT_MS : MAX_WAIT_MS;
    if (waitedMs >= limitMs) return 0;
    if (crashes > 1 && !wait.isLogged) {
      wait.isLogged = true;
      typeLogger.warn(
        type,
        `A reminder, task, or outbox message of "${worker.name}" may have crashed ${crashes} nodes, and another crash would lose state that only this node has. It waits up to ${limitMs / 1000} s for replicas. Replace the nodes that are down`,
      );
    }
    return Math.min(Math.max(waitedMs / 4, MIN_CHECK_MS), MAX_CHECK_MS);
  }
}
