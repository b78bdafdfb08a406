// Keeps the unsaved data of local workers that aren't running: the result of `begin`, and state fields that have neither
// replicas nor a store. It comes from a move with a deferred start.
import type { MovedState } from '../../protocol/moved-state.js';
import type { NodeId } from '../../protocol/node-info.js';
import type { Refusal } from '../../protocol/refusals.js';
import type { Row } from '../registry/row.js';
import type { ActivationSpec } from '../workers/state/activation.interface.js';
import type { RegistrationParts } from './registration-parts.js';

/** How long starts may fail before the data is discarded, if it may be the cause. */
const KEEP_MS = 300_000;

export interface HandoffState extends MovedState {
  /** See `ActivationSpec.wasPaused`. */
  readonly wasPaused?: boolean;
  /** The time that the move would have allowed for the start. */
  readonly timeoutMs?: number;
  /** True if this node can't read the state. Only a start shows whether another node can, so it's no longer deferred. */
  readonly isUnreadable?: boolean;
}

interface FailedStart {
  readonly node: NodeId;
  readonly refusal: Refusal | undefined;
  /** True if the worker will be tried on a node that hasn't refused it. */
  readonly hasOtherHost: boolean;
}

interface Kept {
  data: HandoffState;
  failingSince: number | undefined;
  hasRunEndHook: boolean;
}

export class HandoffStates {
  private readonly byRow = new WeakMap<Row, Kept>();

  constructor(private readonly parts: Pick<RegistrationParts, 'self' | 'runtime' | 'logger' | 'history'>) {}

  /** Keeps data for the next successful start of a row that is about to be suspended. */
  keep(row: Row, data: HandoffState): void {
    this.byRow.set(row, { data, failingSince: undefined, hasRunEndHook: false });
  }

  /** Returns a worker's data, or `undefined` if it has nothing to lose. */
  of(row: Row): HandoffState | undefined {
    const data = this.byRow.get(row)?.data;
    return (data?.state ?? data?.fields) ? data : undefined;
  }

  /** Passes the data on to the row of a new start. Returns what the activation needs. */
  restart(suspended: Row, starting: Row): Partial<ActivationSpec> | undefined {
    const kept = this.byRow.get(suspended);
    if (!kept) return undefined;
    this.byRow.set(starting, kept);
    const { state, fields, wasPaused = false } = kept.data;
    return { state, fields, wasPaused, beforeEndHook: () => void (kept.hasRunEndHook = true) };
  }

  /** Returns a worker's data, and forgets it. Called once the worker has started. */
  take(row: Row): HandoffState | undefined {
    const data = this.of(row);
    this.byRow.delete(row);
    return data;
  }

  /** Discards the data that may keep a worker from ever starting. A failure before `end` is usually an outage. */
  startFailed(row: Row, { node, refusal, hasOtherHost }: FailedStart): void {
    const kept = this.byRow.get(row);
    if (!kept) return;
    const { state, fields } = kept.data;
    const now = this.parts.runtime.now();
    // Another node doesn't say whether its `end` hook ran.
    const mayBeCause = !refusal && (fields !== undefined || node !== this.parts.self);
    if (refusal?.kind === 'unreadable') {
      kept.data = { ...kept.data, isUnreadable: true };
      if (fields && !hasOtherHost) this.discard(row, 'no node can read its state');
    } else if (mayBeCause && now - (kept.failingSince ??= now) >= KEEP_MS) {
      this.discard(row, `it has failed to start for ${KEEP_MS / 1000} s`);
    } else if (state && kept.hasRunEndHook) {
      this.warn(row, "the result of its begin hook, because its @OnHandoff('end') hook failed");
      kept.data = { ...kept.data, state: undefined };
    }
  }

  discard(row: Row, why: string): void {
    if (this.take(row)) this.warn(row, `its unsaved handoff data, because ${why}`);
  }

  private warn({ name, type }: Row, what: string): void {
    this.parts.history.note(name, `lost ${what}`);
    // The type's own limit on warnings would be used up by its failing starts.
    this.parts.logger.warn(`${type} "${name}" has lost ${what}`);
  }
}
