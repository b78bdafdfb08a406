// Decides when this node is unfit, and when it's fit again. An unfit node announces its faults, and every node
// then places the affected workers and roles on other nodes, if any are fit. Only a node judges itself, so all
// nodes agree as soon as they have its status.
//
// `ClockComparison` and `StoreComparison` find the faults, by comparing this node with its peers.
import type { SwarmEventContent } from '../../common/events/index.js';
import type { KernelLogger, Runtime } from '../../common/runtime/runtime.interface.js';
import { NODE_FAULTS, type NodeFault } from '../../protocol/node-info.js';
import type { Members } from './members.js';

/** How long a fault must be absent before the node takes its workers back. It doubles each time the fault returns. */
const PROBATION_MS = 15_000;
const MAX_PROBATION_MS = 600_000;
/** A fault that returns later than this counts as a new one. */
const FORGIVEN_AFTER_MS = 600_000;

export interface FitnessParts {
  readonly runtime: Pick<Runtime, 'now'>;
  readonly logger: KernelLogger;
  readonly members: Members;
  emit(event: SwarmEventContent): void;
  /** Tells the peers about this node's faults. */
  announce(faults: readonly NodeFault[]): void;
}

/** Describes an unfit node. */
export interface Unfitness {
  readonly faults: readonly NodeFault[];
  readonly reason: string;
}

interface Verdict {
  readonly reason: string;
  readonly probationMs: number;
  /** Monotonic time since which the fault has been absent. */
  absentSince: number;
}

export class Fitness {
  private readonly verdicts = new Map<NodeFault, Verdict>();
  private readonly lastVerdicts = new Map<NodeFault, Verdict & { readonly endedAt: number }>();
  private awaitsStore = false;

  constructor(private readonly parts: FitnessParts) {}

  /** `undefined` if this node is fit. Waiting for the store's first reply doesn't count. */
  get unfitness(): Unfitness | undefined {
    if (this.verdicts.size === 0) return undefined;
    const reasons = Array.from(this.verdicts.values(), ({ reason, absentSince, probationMs }) =>
      absentSince === Infinity
        ? reason
        : `${reason} (it has recovered, and must stay healthy for ${probationMs / 1_000} s)`,
    );
    return { faults: [...this.verdicts.keys()], reason: reasons.join('; ') };
  }

  has(fault: NodeFault): boolean {
    return this.verdicts.has(fault);
  }

  /** Keeps stored workers away from a new node until its store has replied once. */
  setAwaitsStore(awaitsStore: boolean): void {
    this.awaitsStore = awaitsStore;
    this.announce();
  }

  /** Makes this node unfit. */
  faultFound(fault: NodeFault, reason: string): void {
    const { runtime, logger, emit } = this.parts;
    if (this.has(fault)) return this.faultPersists(fault);
    const last = this.lastVerdicts.get(fault);
    const hasReturned = last !== undefined && runtime.now() - last.endedAt < FORGIVEN_AFTER_MS;
    const probationMs = hasReturned ? Math.min(2 * last.probationMs, MAX_PROBATION_MS) : PROBATION_MS;
    this.verdicts.set(fault, { reason, probationMs, absentSince: Infinity });
    const affected = fault === 'store' ? 'stored workers' : 'workers';
    logger.warn(`This node is unfit, and leaves its ${affected} to other nodes until it recovers: ${reason}`);
    emit({ type: 'node-unfit', fault, reason });
    return this.announce();
  }

  /** Restarts the probation, if this node is unfit. */
  faultPersists(fault: NodeFault): void {
    const verdict = this.verdicts.get(fault);
    if (verdict) verdict.absentSince = Infinity;
  }

  /**
   * Called after each check that didn't find the fault.
   *
   * @param isNeeded true to skip the probation, because the peers have the fault now
   */
  faultAbsent(fault: NodeFault, isNeeded = false): void {
    const { runtime, members, logger, emit } = this.parts;
    const verdict = this.verdicts.get(fault);
    if (!verdict) return;
    const now = runtime.now();
    verdict.absentSince = Math.min(verdict.absentSince, now);
    if (now - verdict.absentSince < verdict.probationMs && !isNeeded && members.hasFitPeer) return;
    this.verdicts.delete(fault);
    this.lastVerdicts.set(fault, { ...verdict, endedAt: now });
    logger.log(`This node's ${fault} no longer keeps it from hosting workers`);
    emit({ type: 'node-fit', fault });
    this.announce();
  }

  /** Ends a probation if the last fit peer is gone. */
  membershipChanged(): void {
    for (const [fault, { absentSince }] of this.verdicts) if (absentSince < Infinity) this.faultAbsent(fault);
  }

  private announce(): void {
    this.parts.announce(
      NODE_FAULTS.filter((fault) => this.has(fault) || (fault === 'store' && this.awaitsStore)),
    );
  }
}
