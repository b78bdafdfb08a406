// The timers of `WorkerContext`. A due timer waits in the mailbox, and its callback runs as a message, so it never
// overlaps with a handler or a move. An interval is set again only after its run, so runs never pile up.
import { MAX_TIMER_MS, type Timer } from '../../common/runtime/runtime.interface.js';
import type { ActivationInternals } from './activation-internals.interface.js';
import type { PendingTimer, WorkerInstance } from './handlers/worker-instance.js';
import { Message, type RunHandler, type Turn } from './mailbox/message.js';
import { backgroundWorkChanged } from './handlers/background-work.js';
import { scopeStorage } from './handlers/call-scope.js';

export type TimerKind = 'setTimeout' | 'setInterval';

export class InstanceTimer implements Turn, PendingTimer {
  dueAt = Infinity;
  private readonly ms: number;
  private readonly instance: WorkerInstance;
  private timer: Timer | undefined;

  /** @throws TypeError, RangeError */
  constructor(
    private readonly owner: ActivationInternals,
    private readonly kind: TimerKind,
    private readonly callback: () => unknown,
    ms: number,
  ) {
    if (typeof callback !== 'function') throw new TypeError(`${kind}() takes a function, and then a delay`);
    if (typeof ms !== 'number' || !(ms <= MAX_TIMER_MS))
      throw new RangeError(
        `${kind}() takes a delay of up to ${MAX_TIMER_MS} ms, not ${String(ms)}; use remind() for a longer one`,
      );
    // A delay that is computed from a deadline can be negative.
    this.ms = Math.max(ms, kind === 'setInterval' ? 1 : 0);
    this.instance = owner.current;
  }

  get shape(): string {
    return `${this.kind} ${this.ms}`;
  }

  start(): void {
    const { owner, instance } = this;
    instance.addTimer(this);
    backgroundWorkChanged(owner, instance);
    if (!owner.hasStarted) owner.fields?.startHasScheduled(this.ms);
    // A restart keeps the due times, or a timer that keeps failing would starve the slower ones.
    const earlier = instance.earlierTimers?.get(this.shape)?.pop();
    this.schedule(earlier && Math.max(0, earlier.dueAt - owner.hosted.parts.runtime.calendar.now()));
  }

  cancel(): void {
    const { owner, instance } = this;
    const number = instance.timers?.get(this);
    if (number !== undefined) {
      instance.timers!.delete(this);
      owner.fields?.checkpoint?.timerCanceled(this, number);
      backgroundWorkChanged(owner, instance);
    }
    this.timer?.cancel();
  }

  runTurn(run: RunHandler): Promise<void> | void {
    const { owner, kind, callback } = this;
    if (!this.isSet) return this.ran();
    if (kind === 'setTimeout') this.cancel();
    owner.mailbox.nameHandler(kind);
    const message = Message.toSelf(owner.name, owner.hosted.parts.services.node, kind);
    const invoke = (): unknown => {
      scopeStorage.getStore()!.isTimer = true;
      return callback();
    };
    const running = run({ accepts: 'event', invoke }, message);
    return running ? running.then(() => this.ran()) : this.ran();
  }

  private get isSet(): boolean {
    return this.instance.timers?.has(this) === true;
  }

  private ran(): void {
    this.owner.sleep?.timerEnded();
    this.schedule();
  }

  private schedule(ms = this.ms): void {
    if (!this.isSet) return;
    const { name, mailbox, hosted } = this.owner;
    const { runtime, services, mayRunTasks } = hosted.parts;
    this.dueAt = runtime.calendar.now() + ms;
    this.timer = runtime.calendar.after(ms, () => {
      if (!mayRunTasks()) return;
      // The node's mailboxes can be out of memory.
      if (!mailbox.push(Message.placeholder(name, services.node, this))) this.schedule();
    });
  }
}
