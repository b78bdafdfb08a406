// A plan describes a simulation run as a list of steps, generated from a seed. If a run violates a guarantee,
// fast-check shrinks its plan to the steps that matter.
import * as fc from 'fast-check';
import type { Arbitrary, Random, Stream, Value } from 'fast-check';

/** One step of a plan. */
export interface Step<Kind extends string = string> {
  readonly kind: Kind;
  /** The seed for all choices within the step, such as the node, name, and duration. */
  readonly choice: number;
  /** Virtual time until the next step, in milliseconds. */
  readonly pauseMs: number;
}

/** A complete description of a simulation run. */
export interface Plan<Kind extends string = string> {
  /** The seed for everything outside the steps, such as frame latency and timer order. */
  readonly seed: number;
  /** The initial number of nodes. */
  readonly nodes: number;
  /** The number of worker names. Fewer names mean more contention. */
  readonly names: number;
  readonly steps: ReadonlyArray<Step<Kind>>;
  /**
   * True if a gentle run aims its messages at registered names, and a rough run has workers with state fields. All new
   * plans do. One that found a bug without that load needs its original timing.
   */
  readonly hasStateLoad?: boolean;
}

/** The relative frequency of each kind of step. */
export type Weights<Kind extends string> = Readonly<Record<Kind, number>>;

export interface PlanShape<Kind extends string> {
  readonly weights: Weights<Kind>;
  readonly nodes: readonly number[];
  readonly names: readonly number[];
  readonly longestPauseMs: number;
}

const FEWEST_STEPS = 50;
const MOST_STEPS = 60;

/** Returns a generator of plans with 50 to 60 steps, which can shrink to any length. */
export function plans<Kind extends string>(shape: PlanShape<Kind>): Arbitrary<Plan<Kind>> {
  const { weights, nodes, names, longestPauseMs } = shape;
  const step: Arbitrary<Step<Kind>> = fc.record({
    kind: kinds(weights),
    choice: fc.noShrink(fc.noBias(fc.nat())),
    pauseMs: fc.oneof(
      { weight: 3, arbitrary: fc.constant(0) },
      { weight: 7, arbitrary: fc.noBias(fc.nat(longestPauseMs)) },
    ),
  });
  return fc.record({
    seed: fc.noShrink(fc.noBias(fc.nat())),
    nodes: fc.constantFrom(...nodes),
    names: fc.constantFrom(...names),
    steps: new ShrinkingList(
      fc.array(step, { minLength: FEWEST_STEPS, maxLength: MOST_STEPS, size: 'max' }),
      fc.array(step, { maxLength: MOST_STEPS, size: 'max' }),
    ),
    hasStateLoad: fc.constant(true),
  });
}

function kinds<Kind extends string>(weights: Weights<Kind>): Arbitrary<Kind> {
  const entries = Object.entries<number>(weights) as Array<[Kind, number]>;
  return fc.oneof(...entries.map(([kind, weight]) => ({ weight, arbitrary: fc.constant(kind) })));
}

/** Generates lists with one arbitrary and shrinks them with another that allows shorter lists. */
class ShrinkingList<T> extends fc.Arbitrary<T[]> {
  constructor(
    private readonly generated: Arbitrary<T[]>,
    private readonly shrunk: Arbitrary<T[]>,
  ) {
    super();
  }

  generate(random: Random, bias: number | undefined): Value<T[]> {
    return this.generated.generate(random, bias);
  }

  canShrinkWithoutContext(value: unknown): value is T[] {
    return this.shrunk.canShrinkWithoutContext(value);
  }

  /** Shrinks a list. A freshly generated list carries the other arbitrary's context, which is ignored. */
  shrink(value: T[], context: unknown): Stream<Value<T[]>> {
    const own = context instanceof OwnContext ? context.inner : undefined;
    return this.shrunk
      .shrink(value, own)
      .map((smaller) => new fc.Value(smaller.value_, new OwnContext(smaller.context)));
  }
}

class OwnContext {
  constructor(readonly inner: unknown) {}
}
