import type { Outgoing } from './outgoing.interface.js';

/**
 * The replies, casts, and events of a registration's last activation that no save will cover. The commit of the ending
 * takes the place of that save, so they wait for it (guarantee P15).
 */
export class LastMessages {
  private waiting: Outgoing[] = [];

  /** @param isConfirmed the commit's result, or `undefined` while it's pending */
  constructor(public isConfirmed: boolean | undefined) {}

  add(outgoing: Outgoing): void {
    if (this.isConfirmed === undefined) this.waiting.push(outgoing);
    else if (this.isConfirmed) outgoing.send();
    else outgoing.fail();
  }

  /** Sends the messages, or fails them if another activation may have replaced this one. */
  confirm(isConfirmed: boolean): void {
    this.isConfirmed ??= isConfirmed;
    for (const outgoing of this.waiting.splice(0)) this.add(outgoing);
  }
}
