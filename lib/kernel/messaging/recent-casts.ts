// A cast through `ref()` can reach a worker that has ended, because its sender didn't know that yet. The host then returns
// it, and the sender starts the successor. A cast gets no reply, so the sender keeps only what it needs for that start.
import type { Runtime } from '../../common/runtime/runtime.interface.js';
import type { ReplyTarget } from '../workers/mailbox/message.js';
import type { WorkerStarter } from './outgoing-call.js';

/** An interval ends early at this many names, which still takes much longer than a cast's return. */
const MAX_NAMES = 50_000;

/** The casts of one interval. */
class Generation {
  readonly starters = new Map<string, WorkerStarter>();
  /** The reply targets of returned casts, by `Message.serial`. Each limits the starts that its cast can cause. */
  readonly targets = new Map<number, ReplyTarget>();

  constructor(readonly firstSerial: number) {}
}

/** This node's casts through `ref()` to other nodes. Each is remembered for one to two intervals. */
export class RecentCasts {
  private recent: Generation | undefined;
  private older: Generation | undefined;

  constructor(
    private readonly runtime: Runtime,
    private readonly intervalMs: number,
    private readonly newTarget: (starter: WorkerStarter) => ReplyTarget,
  ) {}

  add(name: string, serial: number, starter: WorkerStarter): void {
    if (!this.recent && !this.older) this.runtime.after(this.intervalMs, () => this.forgetOlder());
    if (this.recent?.starters.size === MAX_NAMES) [this.older, this.recent] = [this.recent, undefined];
    (this.recent ??= new Generation(serial)).starters.set(name, starter);
  }

  has(name: string): boolean {
    return this.recent?.starters.has(name) === true || this.older?.starters.has(name) === true;
  }

  /** Returns the reply target of a cast that has come back, unless it has been forgotten. */
  targetOf(name: string, serial: number): ReplyTarget | undefined {
    const generation = [this.recent, this.older].find((one) => one && serial >= one.firstSerial);
    const starter = generation?.starters.get(name);
    if (!generation || !starter) return undefined;
    if (!generation.targets.has(serial)) generation.targets.set(serial, this.newTarget(starter));
    return generation.targets.get(serial);
  }

  private forgetOlder(): void {
    this.older = this.recent;
    this.recent = undefined;
    if (this.older) this.runtime.after(this.intervalMs, () => this.forgetOlder());
  }
}
