/**
 * The return value of an `@OnHandoff('begin')` hook, which decides whether and how the worker moves. Create
 * one with `resume(state)`, `restart()`, or `ignore()`.
 *
 * This is a class so that it can appear in the signatures of decorated methods.
 *
 * @typeParam S the type of the state that is passed to `resume()`
 */
export abstract class HandoffDecision<S> {
  protected constructor(protected readonly state: S) {}
}

class Decision<S> extends HandoffDecision<S> {
  constructor(
    readonly kind: 'resume' | 'restart' | 'ignore',
    state: S,
  ) {
    super(state);
  }

  get packed(): S {
    return this.state;
  }
}

/**
 * Moves the worker and hands `state` to its new activation. Return this from `@OnHandoff('begin')`. The new
 * activation's `@OnHandoff('end')` hook receives a copy of the state before the first message.
 *
 * If the state can't be serialized, the worker stays on its current node, and the error explains why.
 *
 * @param state any value that a message can contain, up to `maxPayloadBytes` when serialized. Class instances
 * are rejected, because they would arrive without their methods. To pass a DTO, copy it first: `{ ...dto }`.
 */
export function resume<S>(state: S): HandoffDecision<S> {
  return new Decision('resume', state);
}

/**
 * Moves the worker with only its `@SwarmState()` fields, reminders, start arguments, and groups. Return this
 * from `@OnHandoff('begin')`. It's also the default if the hook returns nothing, or if the class has none.
 */
export function restart(): HandoffDecision<never> {
  return new Decision<never>('restart', undefined as never);
}

/**
 * Declines the move, so the worker stays on its current node. Return this from `@OnHandoff('begin')`. The
 * hook is called again after nodes join or leave.
 *
 * A worker can't stay on a node that is shutting down. In that case, it moves with just its `@SwarmState()`
 * fields or, if it has none, restarts on another node without state. A worker with state fields
 * also leaves a node that is unfit to host it.
 */
export function ignore(): HandoffDecision<never> {
  return new Decision<never>('ignore', undefined as never);
}

/** Unwraps a handoff decision. Returns `undefined` if the value isn't a decision. */
export function readDecision(
  decision: unknown,
):
  | { readonly kind: 'resume'; readonly state: unknown }
  | { readonly kind: 'restart' | 'ignore' }
  | undefined {
  if (!(decision instanceof Decision)) return undefined;
  const { kind, packed } = decision as Decision<unknown>;
  return kind === 'resume' ? { kind, state: packed } : { kind };
}
