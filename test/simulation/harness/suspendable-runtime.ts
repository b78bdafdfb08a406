import type { Timer } from '../../../lib/common/runtime/runtime.interface.js';
import { VirtualRuntime } from '../../../lib/common/runtime/virtual-runtime.js';

/**
 * The runtime of a machine that can be suspended. Its monotonic clock then stands still, so the node can't tell
 * afterward that it was suspended. Its wall clock is corrected when it resumes.
 */
export class SuspendableRuntime extends VirtualRuntime {
  private suspendedAt: number | undefined;
  private lostMs = 0;

  override now(): number {
    return (this.suspendedAt ?? super.now()) - this.lostMs;
  }

  override wallClock(): number {
    return super.wallClock() + this.lostMs;
  }

  override after(ms: number, task: () => void): Timer {
    const dueAt = this.now() + ms;
    const arm = (leftMs: number): Timer => {
      const { lostMs } = this;
      return super.after(Math.max(leftMs, 0), () => {
        if (this.lostMs === lostMs) task();
        else timer = arm(dueAt - this.now());
      });
    };
    let timer = arm(ms);
    return { cancel: () => timer.cancel() };
  }

  /** Stops the clock until `resume`. Call it when the node is paused. */
  suspend(): void {
    this.suspendedAt ??= super.now();
  }

  override resume(): void {
    this.lostMs += super.now() - (this.suspendedAt ?? super.now());
    this.suspendedAt = undefined;
    super.resume();
  }
}
