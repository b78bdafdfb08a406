// Gives the handoff state back to a worker whose move failed, before its next message (guarantee P5). The
// `@OnHandoff('stay')` hook can then undo what `@OnHandoff('begin')` did, such as stopping a timer.
import { readDecision } from './api/handoff-decision.js';
import { isThenable } from '../../common/runtime/thenables.js';
import { WorkerBusyError } from './worker-busy.error.js';
import type { ActivationInternals } from './activation-internals.interface.js';

export class StayHook {
  /** The state that `begin` passed to `resume()`. Retained until the move succeeds or fails. */
  private packedState: { readonly state: unknown } | undefined;

  constructor(
    private readonly owner: ActivationInternals,
    /** Time limit for each run of `@OnHandoff('stay')`. */
    private readonly timeoutMs: number,
  ) {}

  /**
   * Passes through the `begin` hook's result. If the result arrives too late for the move, the state in that
   * result is passed to the `stay` hook.
   *
   * @param isLate returns true if `begin` has timed out, so the worker may be handling messages again
   */
  watch(decision: unknown, isLate: () => boolean): unknown {
    if (!isThenable(decision)) return decision;
    return Promise.resolve(decision).then((result: unknown) => {
      const late = isLate() ? readDecision(result) : undefined;
      if (late?.kind === 'resume') this.statePackedLate(late.state);
      return result;
    });
  }

  statePacked(state: unknown): void {
    this.packedState = { state };
  }

  /**
   * Runs the `stay` hook after a failed move. Call it synchronously when the pause ends, so that no message
   * runs first.
   */
  workerStays(): void {
    const { packedState } = this;
    this.packedState = undefined;
    if (packedState) void this.returnState(packedState);
  }

  private statePackedLate(state: unknown): void {
    if (this.owner.ensurePause().isPaused) this.packedState ??= { state };
    else void this.returnState({ state });
  }

  private async returnState(packed: { readonly state: unknown }): Promise<void> {
    const { owner, timeoutMs } = this;
    const stay = async (): Promise<void> => {
      await this.run(packed.state);
    };
    while (!owner.isEnded) {
      const pause = owner.ensurePause();
      try {
        return await pause.runExclusively(timeoutMs, async () => pause.runMethod('stay', timeoutMs, stay));
      } catch (error) {
        if (owner.isEnded) return undefined;
        if (!(error instanceof WorkerBusyError)) return owner.lateFailure('stay', error);
        // Another move has started, and its outcome decides whether the worker needs the state back.
        if (owner.ensurePause().isPaused) return void (this.packedState ??= packed);
      }
    }
    return undefined;
  }

  /**
   * Runs `@OnHandoff('stay')`. Like the `end` hook, it receives a copy of the state. If the state can't be
   * copied, the hook receives the original.
   */
  private run(state: unknown): unknown {
    const { definition, parts } = this.owner.hosted;
    const { instance } = this.owner;
    if (!instance) return undefined;
    const rules = { root: 'state', instances: 'refuse', maxBytes: Infinity } as const;
    let copy = state;
    try {
      copy = parts.codec.copy(state, rules);
    } catch {
      // The state never leaves this worker, so the original will do.
    }
    return this.owner.runHook('stay', () => definition.stay?.(instance, copy));
  }
}
