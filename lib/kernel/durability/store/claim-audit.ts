// Checks the rows of all local workers once this node has been in doubt. Another node may have unregistered a worker
// in the meantime, and exited with its tombstone. The worker would then serve deleted data until its next save.
import type { Runtime } from '../../../common/runtime/runtime.interface.js';
import { batched } from '../../../protocol/batches.js';
import type { Roster } from '../roster/roster.js';
import type { UnlinkedClusters } from '../roster/unlinked-clusters.js';

/** The number of rows per statement. The statements run one after another, so that saves don't wait for the audit. */
const BATCH = { bytes: Infinity, items: 500 };

export interface ClaimAuditParts {
  readonly runtime: Runtime;
  readonly options: { readonly heartbeatMs: number };
  readonly roster: Pick<Roster, 'isInDoubt'>;
  readonly unlinkedClusters: Pick<UnlinkedClusters, 'isAnyAlive'> | undefined;
  /** Returns the local workers that have a claim. */
  claimedNames(): string[];
  /** See `StoreSaver.verifyClaim`. */
  verifyClaim(name: string, mayBeTaken: boolean): Promise<void>;
}

export class ClaimAudit {
  /** True from when this node is in doubt until it has checked every claim afterward. */
  isPending = false;
  /** The number of running checks that follow a stall. */
  stallChecks = 0;
  private doubts = 0;

  constructor(private readonly parts: ClaimAuditParts) {}

  /** Called whenever this node has a reason to be in doubt. */
  doubted(): void {
    this.doubts++;
    if (this.isPending) return;
    this.isPending = true;
    this.runLater();
  }

  /** Called after a stall, when a lost claim is likely enough to look for it before the doubt is over. */
  stallEnded(): void {
    this.stallChecks++;
    void this.checkAll().finally(() => this.stallChecks--);
  }

  private runLater(): void {
    this.parts.runtime.after(this.parts.options.heartbeatMs, () => void this.run());
  }

  private async run(): Promise<void> {
    const { doubts } = this;
    const { roster, unlinkedClusters } = this.parts;
    // An unlinked node can stay for good, and subscribers must see its changes.
    if (unlinkedClusters?.isAnyAlive) {
      await this.checkAll(true);
      return this.runLater();
    }
    const isChecked = !roster.isInDoubt && (await this.checkAll());
    if (isChecked && this.doubts === doubts) this.isPending = false;
    else this.runLater();
  }

  /** Resolves to false if the store is unavailable, which `StoreConnection` reports. */
  private async checkAll(mayBeTaken = false): Promise<boolean> {
    const { claimedNames, verifyClaim } = this.parts;
    for (const names of batched(claimedNames(), () => 0, BATCH)) {
      const results = await Promise.allSettled(names.map((name) => verifyClaim(name, mayBeTaken)));
      if (results.some(({ status }) => status === 'rejected')) return false;
    }
    return true;
  }
}
