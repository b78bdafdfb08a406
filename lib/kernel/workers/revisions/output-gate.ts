import type { Outgoing } from './outgoing.interface.js';

/** Messages to send once `revision` is saved. */
export interface HeldBatch {
  readonly revision: number;
  readonly messages: Outgoing[];
  /** True until a claim check has succeeded that started after the messages were queued. */
  needsCheck?: boolean;
  /** True if the messages come from read-only handlers or feeds. They could keep a worker from ever moving. */
  readonly isRead?: boolean;
}

/** The replies, casts, and publishes that are waiting for a save or a claim check. */
export class OutputGate {
  /** Oldest revision first. */
  readonly batches: HeldBatch[];
  /** The number of messages. */
  size: number;

  constructor(first: HeldBatch) {
    this.batches = [first];
    this.size = first.messages.length;
  }

  get awaitsCheck(): boolean {
    for (const batch of this.batches) if (batch.needsCheck) return true;
    return false;
  }

  get hasOnlyReads(): boolean {
    return this.batches.every(({ isRead }) => isRead);
  }

  add(batch: HeldBatch): void {
    this.batches.push(batch);
    this.size += batch.messages.length;
  }

  /** Sends the messages that no longer have to wait. */
  flush(savedRevision: number): void {
    for (let batch = this.batches[0]; batch && batch.revision <= savedRevision; batch = this.batches[0]) {
      // The save of a later revision was sent after the batch was queued, so it counts as a check.
      if (batch.needsCheck && batch.revision === savedRevision) break;
      this.batches.shift();
      this.size -= batch.messages.length;
      for (const message of batch.messages) message.send();
    }
  }
}
