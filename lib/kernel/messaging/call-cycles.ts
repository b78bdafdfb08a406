// Detects call cycles, in which a worker waits on itself, directly or through other workers. We can't tell
// whether a sender awaits its reply, so a call that closes a cycle is still delivered, with a warning. Calls
// that time out in the meantime report the cycle as the cause.
import type { Runtime } from '../../common/runtime/runtime.interface.js';
import { WarningThrottle } from '../../common/runtime/warning-throttle.js';
import type { Message } from '../workers/mailbox/message.js';

export interface CallCyclesParts {
  readonly runtime: Pick<Runtime, 'now'>;
  /** True if a local worker has reached its concurrency limit, so the next message has to wait. */
  isOccupied(name: string, pattern: string): boolean;
  warn(line: string): void;
}

/** The names of workers that are waiting on each other. The first and last names are the same. */
type Cycle = readonly string[];

export class CallCycles {
  /** The cycles closed by pending calls to local workers, indexed by each worker in the cycle. */
  private readonly byWorker = new Map<string, Set<Cycle>>();
  private readonly byCall = new Map<Message, Cycle>();
  private readonly warnings = new WarningThrottle();

  constructor(private readonly parts: CallCyclesParts) {}

  /** Called before a call is delivered to a local worker. `callEnded` must be called when it gets a reply. */
  callEntered(call: Message): void {
    const { name, pattern, chain } = call;
    const cycle = cycleIn(chain, name);
    if (!cycle || !this.parts.isOccupied(name, pattern)) return;
    this.warn(cycle, pattern);
    this.byCall.set(call, cycle);
    for (const worker of cycle) {
      const cycles = this.byWorker.get(worker);
      if (cycles) cycles.add(cycle);
      else this.byWorker.set(worker, new Set([cycle]));
    }
  }

  callEnded(call: Message): void {
    const cycle = this.byCall.get(call);
    if (!cycle) return;
    this.byCall.delete(call);
    for (const worker of cycle) {
      const cycles = this.byWorker.get(worker);
      cycles?.delete(cycle);
      if (cycles?.size === 0) this.byWorker.delete(worker);
    }
  }

  /**
   * Called when a call has to wait for its worker to start. Warns if the starting worker is itself waiting
   * for that call.
   */
  callAwaitsStart({ name, pattern, chain }: Message): void {
    const cycle = cycleIn(chain, name);
    if (cycle) this.warn(cycle, pattern);
  }

  /**
   * Describes the cycle that a local worker is part of, for use in a timeout error. Returns an empty string
   * if there is none.
   */
  describe(name: string): string {
    const [cycle] = this.byWorker.get(name) ?? [];
    return cycle ? textOf(cycle) : '';
  }

  private warn(cycle: Cycle, pattern: string): void {
    const text = textOf(cycle);
    if (!this.warnings.allows(text, this.parts.runtime.now())) return;
    const [name] = cycle;
    this.parts.warn(
      `the call "${pattern}" to "${name}" creates a call cycle: ${text}. If each worker awaits the next one's reply, the calls will time out. Send one of the messages with cast()`,
    );
  }
}

/**
 * Describes the cycle that a call to `name` would close, or returns an empty string if `name` isn't in
 * `chain`.
 */
export function describeCycle(chain: readonly string[], name: string): string {
  const cycle = cycleIn(chain, name);
  return cycle ? textOf(cycle) : '';
}

function cycleIn(chain: readonly string[], name: string): Cycle | undefined {
  const start = chain.lastIndexOf(name);
  return start < 0 ? undefined : [...chain.slice(start), name];
}

function textOf(cycle: Cycle): string {
  return `"${cycle[0]}" waits for itself: ${cycle.join(' -> ')}`;
}
