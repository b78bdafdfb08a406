// Passes the results of an activation's live queries through the `ReleaseBarrier`. Results of the same state wait
// there together, because each entry in the output gate counts toward the mailbox limit.
import { runSliced } from '../../../common/runtime/slices.js';
import type { Outgoing } from '../revisions/outgoing.interface.js';
import type { ReadParts } from './read-only-run.js';

export class ResultBatches {
  /** The number of batches that haven't been sent or dropped completely. */
  private size = 0;
  private onEmpty: (() => void) | undefined;
  /** The latest batch, while it's waiting at the barrier. */
  private open: { readonly changes: number; readonly results: Outgoing[] } | undefined;

  constructor(private readonly parts: ReadParts) {}

  /** Calls `done` once every result has been sent or dropped. */
  whenEmpty(done: () => void): void {
    if (this.size === 0) done();
    else this.onEmpty = done;
  }

  add(result: Outgoing): void {
    const { changes, barrier, owner } = this.parts;
    if (this.open?.changes === changes) return void this.open.results.push(result);
    const batch = (this.open = { changes, results: [result] });
    const finish = (outcome: 'send' | 'fail') => (): void => {
      if (this.open === batch) this.open = undefined;
      const done = (): void => {
        if (--this.size === 0) this.onEmpty?.();
      };
      runSliced(owner.hosted.parts.runtime, batch.results, (outgoing) => outgoing[outcome](), done);
    };
    this.size++;
    return barrier.afterSave({ send: finish('send'), fail: finish('fail') });
  }
}
