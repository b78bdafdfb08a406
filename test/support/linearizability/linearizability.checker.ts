// Checks whether some sequential order of operations explains what all clients observed.
import { explain, type LongestOrder } from './longest-order.js';
import { OpenOperations } from './open-operations.js';
import type { Operation } from './operation.interface.js';
import type { SequentialModel } from './sequential-model.interface.js';
import { VisitedConfigurations } from './visited-configurations.js';

/**
 * The default limit on visited configurations. Reaching it takes about a second and a few hundred bytes per
 * configuration.
 */
export const CONFIGURATION_LIMIT = 200_000;

export interface Linearizable<Input, Output> {
  readonly verdict: 'linearizable';
  /**
   * An order that explains the history. Operations without a reply appear only where their effect was
   * observed.
   */
  readonly order: ReadonlyArray<Operation<Input, Output>>;
  readonly configurations: number;
}

export interface NotLinearizable<State, Input, Output> extends LongestOrder<State, Input, Output> {
  readonly verdict: 'violation';
  readonly configurations: number;
  /** A short, readable description of the longest valid order. */
  readonly explanation: string;
}

/** The verdict when the search reaches its limit. It proves nothing, so never treat it as a pass. */
export interface Undecided<State, Input, Output> extends LongestOrder<State, Input, Output> {
  readonly verdict: 'undecided';
  readonly configurations: number;
  /** A readable description of the longest order so far. The problem is often where that order ends. */
  readonly explanation: string;
}

export type Verdict<State, Input, Output> =
  | Linearizable<Input, Output>
  | NotLinearizable<State, Input, Output>
  | Undecided<State, Input, Output>;

/**
 * A node in the search tree: the operations ordered so far (as a linked list, last first) and the moves to
 * try next.
 */
interface Place<State, Input, Output> {
  readonly before: Place<State, Input, Output> | undefined;
  readonly operation: Operation<Input, Output> | undefined;
  readonly state: State;
  readonly moves: ReadonlyArray<Move<State, Input, Output>>;
  readonly answered: number;
  tried: number;
}

interface Move<State, Input, Output> {
  readonly place: number;
  readonly operation: Operation<Input, Output>;
  readonly state: State;
}

/**
 * Checks whether a history is linearizable: whether each operation can be assigned an instant between its
 * invocation and its reply such that the model produces every observed output (Herlihy and Wing,
 * "Linearizability: a correctness condition for concurrent objects", 1990). If one operation returns at the
 * instant another is invoked, they may be ordered either way.
 *
 * The algorithm is a depth-first search of all orders that respect real time (Wing and Gong, "Testing and
 * verifying concurrent objects", 1993). It visits each configuration (a set of ordered operations and the
 * resulting state) only once (Lowe, "Testing for linearizability", 2017). `OperationRecorder` checks
 * independent objects separately (Horn and Kroening, "Faster linearizability checking via
 * P-compositionality", 2015), as Athalye's Porcupine does.
 *
 * @param limit the maximum number of configurations to visit before returning `undecided`
 * @throws RangeError if an operation is malformed or `limit` isn't a positive integer
 */
export function checkLinearizability<State, Input, Output>(
  operations: ReadonlyArray<Operation<Input, Output>>,
  model: SequentialModel<State, Input, Output>,
  limit = CONFIGURATION_LIMIT,
): Verdict<State, Input, Output> {
  if (!Number.isSafeInteger(limit) || limit < 1) {
    throw new RangeError(`limit must be a positive number of configurations, not ${limit}`);
  }
  const open = new OpenOperations(operations, model);
  const visited = new VisitedConfigurations();
  let place = placeAfter(undefined, undefined, model.initial, open, model);
  let longest = place;
  while (open.answeredLeft > 0) {
    const move = place.moves[place.tried++];
    if (!move) {
      if (!place.before) return failure('violation', longest, operations, model, visited.size);
      open.putBack();
      place = place.before;
      continue;
    }
    open.take(move.place);
    const configuration = `${open.answeredTaken}|${model.key(move.state)}`;
    if (visited.has(configuration, open.unansweredTaken)) {
      open.putBack();
      continue;
    }
    if (visited.size >= limit) return failure('undecided', longest, operations, model, visited.size);
    visited.add(configuration, open.unansweredTaken);
    place = placeAfter(place, move.operation, move.state, open, model);
    if (place.answered > longest.answered) longest = place;
  }
  return { verdict: 'linearizable', order: orderTo(place), configurations: visited.size };
}

function placeAfter<State, Input, Output>(
  before: Place<State, Input, Output> | undefined,
  operation: Operation<Input, Output> | undefined,
  state: State,
  open: OpenOperations<Input, Output>,
  model: SequentialModel<State, Input, Output>,
): Place<State, Input, Output> {
  const moves = movesFrom(state, open, model);
  const answered = (before?.answered ?? 0) + (operation?.returnedAt === undefined ? 0 : 1);
  return { before, operation, state, moves, answered, tried: 0 };
}

/**
 * Returns the moves to try from a state. Returns none if a candidate can never succeed, and only one if that
 * move is read-only.
 */
function movesFrom<State, Input, Output>(
  state: State,
  open: OpenOperations<Input, Output>,
  model: SequentialModel<State, Input, Output>,
): Array<Move<State, Input, Output>> {
  const moves: Array<Move<State, Input, Output>> = [];
  let pure: Move<State, Input, Output> | undefined;
  for (const place of open.candidates()) {
    const operation = open.at(place);
    const { input, output } = operation;
    if (output !== undefined && model.isOver?.(state, input, output)) return [];
    for (const after of model.step(state, input, output)) {
      const move = { place, operation, state: after };
      moves.push(move);
      if (output !== undefined && model.isPure?.(input, output)) pure = move;
    }
  }
  return pure ? [pure] : moves;
}

function failure<State, Input, Output, Kind extends 'violation' | 'undecided'>(
  verdict: Kind,
  place: Place<State, Input, Output>,
  operations: ReadonlyArray<Operation<Input, Output>>,
  model: SequentialModel<State, Input, Output>,
  configurations: number,
): LongestOrder<State, Input, Output> & {
  readonly verdict: Kind;
  readonly configurations: number;
  readonly explanation: string;
} {
  const { state } = place;
  const prefix = orderTo(place);
  const ordered = new Set(prefix);
  const left = operations.filter((one) => one.returnedAt !== undefined && !ordered.has(one));
  const firstReturn = left.reduce((first, { returnedAt = first }) => Math.min(first, returnedAt), Infinity);
  const stuck = left.filter(
    ({ invokedAt, input, output }) =>
      invokedAt <= firstReturn && model.step(state, input, output).length === 0,
  );
  const longest = { prefix, state, stuck };
  const what =
    verdict === 'violation'
      ? `not linearizable (${configurations} configurations)`
      : `undecided after ${configurations} configurations: raise the limit, or ask less at a time`;
  return {
    verdict,
    ...longest,
    configurations,
    explanation: `${what}\n${explain(longest, operations, model)}`,
  };
}

function orderTo<State, Input, Output>(
  place: Place<State, Input, Output>,
): ReadonlyArray<Operation<Input, Output>> {
  const order: Array<Operation<Input, Output>> = [];
  for (let at: typeof place | undefined = place; at?.operation; at = at.before) order.push(at.operation);
  return order.toReversed();
}
