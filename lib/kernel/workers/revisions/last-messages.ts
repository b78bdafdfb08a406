import type { Outgoing } from './outgoing.interface.js';

/**
 * The replies, casts, and events of a registration's last activation that no save will cover. The commit of the ending
 * takes the place of that save, so they wait for it (guarantee P15).
 */
export class LastMessages {
  private waiting: Outgoing[] = [];
  /** True until the commit has a result, and the messages that waited for it have been sent or have failed. */
  isPending: boolean;

  /** @param isConfirmed the commit's result, or `undefined` while it's pending */
  constructor(private isConfirmed: boolean | undefined) {
    this.isPending = isConfirmed === undefined;
  }

  add(outgoing: Outgoing): void {
    if (this.isConfirmed === undefined) this.waiting.push(outgoing);
    else if (this.isConfirmed) outgoing.send();
    else outgoing.fail();
  }

  /** Sends the messages, or fails them if another activation may have replaced this one. */
  confirm(isConfirmed: boolean): void {
    this.isConfirmed ??= isConfirmed;
    for (const outgoing of this.waiting.splice(0)) this.add(outgoing);
    this.isPending = false;
  }
}
