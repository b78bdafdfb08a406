import type { Row } from '../../../lib/kernel/registry/row.js';
import { isUp, type SimulatedNode, type SimulatedSwarm } from '../harness/simulated-swarm.js';

interface Shown {
  /** The newest fencing token that the node has ever shown for the name. */
  newest: number;
  /** Virtual time since which the node has been showing an older token. */
  olderSince: number | undefined;
}

/**
 * Tolerance for a node that receives a moved worker's old row after its new row, and the old row's removal
 * shortly afterward.
 */
const BEHIND_MS = 1_000;

/** Checks that a name's visible fencing token never decreases for longer than frames can be in flight. */
export class ShownFences {
  readonly violations: string[] = [];
  private readonly shown = new Map<SimulatedNode, Map<string, Shown>>();

  constructor(private readonly swarm: SimulatedSwarm) {}

  check(names: Iterable<string>): void {
    const asked = [...names];
    for (const node of this.swarm.alive) {
      if (!isUp(node.kernel)) continue;
      const before = this.shown.get(node) ?? new Map<string, Shown>();
      this.shown.set(node, before);
      for (const name of asked) this.compare(node, name, before);
    }
  }

  private compare({ kernel, key }: SimulatedNode, name: string, before: Map<string, Shown>): void {
    const row = kernel.lookup(name) as Row | undefined;
    const shown = before.get(name) ?? { newest: 0, olderSince: undefined };
    // A moving worker may briefly appear with its next token. If the move fails, the previous token is
    // correct again.
    if (row?.isPrepared && shown.newest > 0) return;
    const fence = row?.fence;
    before.set(name, shown);
    if (fence === undefined || fence >= shown.newest) {
      shown.newest = Math.max(shown.newest, fence ?? 0);
      shown.olderSince = undefined;
      return;
    }
    const { now } = this.swarm;
    shown.olderSince ??= now;
    if (now - shown.olderSince > BEHIND_MS)
      this.violations.push(
        `whereis: at ${now.toFixed(0)} ${key} shows "${name}" under fence ${fence}, after ${shown.newest}`,
      );
  }
}
