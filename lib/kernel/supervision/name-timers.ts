import type { Runtime, Timer } from '../../common/runtime/runtime.interface.js';

/** Manages at most one timer per name. */
export class NameTimers {
  private readonly timers = new Map<string, Timer>();

  constructor(private readonly runtime: Runtime) {}

  get size(): number {
    return this.timers.size;
  }

  has(name: string): boolean {
    return this.timers.has(name);
  }

  /** Runs `task` after `afterMs`, replacing any existing timer for the name. */
  set(name: string, afterMs: number, task: () => void): void {
    this.timers.get(name)?.cancel();
    const timer = this.runtime.after(afterMs, () => {
      this.timers.delete(name);
      task();
    });
    this.timers.set(name, timer);
  }

  cancel(name: string): void {
    this.timers.get(name)?.cancel();
    this.timers.delete(name);
  }

  cancelAll(): void {
    for (const timer of this.timers.values()) timer.cancel();
    this.timers.clear();
  }
}
