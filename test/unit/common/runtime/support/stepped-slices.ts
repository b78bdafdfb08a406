import type { Runtime } from '../../../../../lib/common/runtime/runtime.interface.js';

/** Ends every time slice as early as possible, and runs the next one only on request. */
export class SteppedSlices {
  private readonly waiting: Array<() => void> = [];

  readonly runtime = {
    now: () => 0,
    sliceEnd: () => 0,
    deferSlice: (task: () => void) => void this.waiting.push(task),
  } as Runtime;

  step(): void {
    this.waiting.shift()?.();
  }

  finish(): void {
    while (this.waiting.length > 0) this.step();
  }
}
