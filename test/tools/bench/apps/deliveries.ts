import { sharedNow } from './load.js';

/** Counts the published messages that this process's group members receive. */
class Deliveries {
  /** The number of group members in this process. */
  members = 0;
  private missing = 0;
  private done: ((at: number) => void) | undefined;
  private finished: Promise<number> = Promise.resolve(0);

  /** Resets the count for the next publish. */
  arm(): void {
    this.missing = this.members;
    this.finished = new Promise((resolve) => (this.done = resolve));
    if (this.missing === 0) this.done?.(0);
  }

  received(): void {
    if (--this.missing === 0) this.done?.(sharedNow());
  }

  /** Resolves to the `sharedNow()` time at which the last member received the message. */
  last(): Promise<number> {
    return this.finished;
  }
}

export const deliveries = new Deliveries();
