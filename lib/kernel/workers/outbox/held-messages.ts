import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import { Mailbox, type MailboxOwner } from '../mailbox/mailbox.js';
import type { Message } from '../mailbox/message.js';
import type { Overload } from '../mailbox/overload.js';

/** The messages that wait for an ending worker's successor. Their mailbox has the usual limits, but never dispatches. */
export class HeldMessages implements MailboxOwner {
  readonly concurrency = 1;
  readonly delayReason = 'the worker is ending, and waits for its outbox or a projection; see failingTasks()';
  readonly mailbox: Mailbox;

  constructor(private readonly owner: OwningActivation) {
    this.mailbox = new Mailbox(this, owner.hosted.parts);
  }

  get limit(): number {
    return this.owner.limit;
  }

  add(message: Message): void {
    this.mailbox.admit(message);
    message.queuedIn = this;
  }

  expired(message: Message): void {
    this.owner.expired(message);
  }

  refuse(message: Message, overload: Overload): void {
    message.reply(this.owner.reportOverload(overload));
  }

  mayDispatch(): boolean {
    return false;
  }

  mayHaveRecord(): boolean {
    return false;
  }

  handle(): void {}

  becameIdle(): void {}
}
