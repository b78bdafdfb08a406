import type { NodeId } from '../../protocol/node-info.js';
import type { Runtime } from '../../common/runtime/runtime.interface.js';

/** Maps each worker to the node that its last cast or publish was sent to. An entry expires after one to two intervals. */
export class RecentCasts {
  private recent = new Map<string, NodeId>();
  private older = new Map<string, NodeId>();
  private isAging = false;

  constructor(
    private readonly runtime: Runtime,
    private readonly intervalMs: number,
  ) {}

  get(name: string): NodeId | undefined {
    return this.recent.get(name) ?? this.older.get(name);
  }

  set(name: string, to: NodeId): void {
    if (this.recent.get(name) === to) return;
    this.recent.set(name, to);
    if (!this.isAging) this.ageLater();
  }

  private ageLater(): void {
    this.isAging = this.recent.size + this.older.size > 0;
    if (!this.isAging) return;
    this.runtime.after(this.intervalMs, () => {
      this.older = this.recent;
      this.recent = new Map();
      this.ageLater();
    });
  }
}
