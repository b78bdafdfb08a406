// Lets a worker that is falling asleep send its last changes to its outbox's receivers and its projections. Otherwise, they
// would wake it, and its `sleep` hook would make new ones. Any other work ends the round, and goes to the next activation.
import { promiseWithResolvers } from '../../common/runtime/promise-with-resolvers.js';
import type { ActivationInternals } from './activation-internals.interface.js';
import type { Message } from './mailbox/message.js';
import { isRelayTask } from './outbox/relay-task.js';

/** A task that is due this soon could start in the next turn. */
const DUE_SOON_MS = 1_000;

export class LastRound {
  private finish: (() => void) | undefined;
  private isInterrupted = false;

  constructor(private readonly owner: ActivationInternals) {}

  get isRunning(): boolean {
    return this.finish !== undefined;
  }

  /** Resolves between two turns, once each relay has finished or failed, or the round was interrupted. */
  run(): Promise<void> {
    const { promise, resolve } = promiseWithResolvers<void>();
    this.finish = resolve;
    this.check();
    this.owner.wake();
    return promise;
  }

  /** Like `Activation.mayDispatch`. Interrupts the round if the next turn isn't only the relays'. */
  admits(next: Message | undefined): boolean {
    if (this.isRunning && next && !this.isRelayTurn(next)) this.interrupt();
    return this.isRunning;
  }

  interrupt(): void {
    this.isInterrupted = true;
    this.check();
  }

  /** Called after each turn. */
  check(): void {
    const { mailbox, fields } = this.owner;
    if (mailbox.isBusy || (fields?.tasks?.isActive && !this.isInterrupted)) return;
    this.finish?.();
    this.finish = undefined;
  }

  private isRelayTurn({ turn }: Message): boolean {
    const { tasks, reminders } = this.owner.fields!;
    const soon = this.owner.context.now() + DUE_SOON_MS;
    return turn === tasks && reminders.all.every((one) => isRelayTask(one) || one.due.getTime() > soon);
  }
}
