// Limits concurrent restarts during failover, so that they don't overload this node or a database. A starting
// worker may call another worker that is still waiting for a slot. To avoid a deadlock, such a start gives up
// its own slot (guarantee P7).
import { CoalescedTask } from '../../common/runtime/coalesced-task.js';
import type { Runtime } from '../../common/runtime/runtime.interface.js';

const MAX_RESTARTS = 64;
/** The number of slots on a node that has no memory to spare. */
const MIN_RESTARTS = 4;
/** The additional slots for workers that messages are waiting for. */
const CALLED_RESTARTS = 64;
/**
 * How long a starting worker can wait for a reply without progress before it loses its restart slot, which
 * the callee may need. It counts as progress when an earlier start finishes, since starts that call the same
 * busy worker finish one by one.
 */
const STUCK_AFTER_MS = 200;

interface Start {
  /** When this start began or an earlier one last finished, in monotonic time. */
  progressAt: number;
  /** The number of the worker's calls that are awaiting a reply. */
  openCalls: number;
}

export class RestartSlots {
  /** The starts that hold a slot, by name, oldest first. */
  private readonly taken = new Map<string, Start>();
  private readonly stuckCheck = new CoalescedTask(
    (run) => this.runtime.after(STUCK_AFTER_MS, run),
    () => this.dropStuck(),
  );

  constructor(
    private readonly runtime: Runtime,
    /** Called when a slot may have become free. */
    private readonly freed: () => void,
    /** Estimates how many more workers fit into memory. A starting worker may not have allocated its share yet. */
    private readonly room: (starting: number) => number,
  ) {}

  /** Returns true if a slot is free. If not, `freed` is called later. */
  hasFreeSlot(isCalled = false): boolean {
    const slots = Math.min(Math.max(this.room(this.taken.size), MIN_RESTARTS), MAX_RESTARTS);
    if (this.taken.size < slots + (isCalled ? CALLED_RESTARTS : 0)) return true;
    this.stuckCheck.schedule();
    return false;
  }

  take(name: string): void {
    this.taken.set(name, { progressAt: this.runtime.now(), openCalls: 0 });
  }

  /**
   * Records that a worker is waiting for a reply, if that worker holds a restart slot. The worker is the last
   * name in `chain`. Returns the `answer` promise unchanged.
   */
  trackCall<T>(chain: readonly string[], answer: Promise<T>): Promise<T> {
    const start = this.taken.size > 0 ? this.taken.get(chain.at(-1) ?? '') : undefined;
    if (!start) return answer;
    start.openCalls++;
    const answered = (): void => void start.openCalls--;
    answer.then(answered, answered);
    return answer;
  }

  /** Called when a start finishes, even if it has already lost its slot. */
  release(name: string): void {
    const now = this.runtime.now();
    // A start that lost its slot began before all those that currently hold one.
    let isLater = !this.taken.has(name);
    for (const [other, start] of this.taken) {
      if (isLater) start.progressAt = now;
      else isLater = other === name;
    }
    this.taken.delete(name);
    this.freed();
  }

  private dropStuck(): void {
    const limit = this.runtime.now() - STUCK_AFTER_MS;
    for (const [name, { progressAt, openCalls }] of this.taken)
      if (openCalls > 0 && progressAt <= limit) this.taken.delete(name);
    this.freed();
  }
}
