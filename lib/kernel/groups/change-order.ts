// Keeps the retry of a group change from undoing a later change by the same author, who may not have awaited the first one.
import type { ChangeGroupFrame } from '../../protocol/frame.js';
import type { OwningActivation } from '../workers/handlers/owning-activation.interface.js';

export type GroupChange = Pick<ChangeGroupFrame, 'group' | 'name' | 'joins' | 'registration'>;

/** Consecutive joins, or consecutive leaves, of one membership. */
export interface Series {
  readonly joins: boolean;
  pending: number;
  /** Resolves to true if the opposite change that has followed succeeds. That completes these changes too. */
  reversal?: Promise<boolean>;
}

export class ChangeOrder {
  private readonly latest = new Map<string, Series>();

  run(
    { name, group, joins, registration }: GroupChange,
    author: OwningActivation | undefined,
    apply: (series: Series) => Promise<void>,
  ): Promise<void> {
    const key = JSON.stringify([name, group, registration, author?.name, author?.fence]);
    const earlier = this.latest.get(key);
    const series = earlier?.joins === joins ? earlier : { joins, pending: 0 };
    this.latest.set(key, series);
    series.pending++;
    const applied = apply(series);
    const ended = (isDone: boolean) => (): boolean => {
      if (--series.pending === 0 && this.latest.get(key) === series) this.latest.delete(key);
      return isDone;
    };
    const outcome = applied.then(ended(true), ended(false));
    if (earlier && earlier !== series) earlier.reversal = outcome;
    return applied;
  }
}
