// Runs plans, and shrinks any plan that violates a guarantee.
import * as fc from 'fast-check';
import type { Arbitrary } from 'fast-check';

import type { Plan } from './plan.js';

/** The result of running a plan. */
export interface Outcome {
  readonly violations: readonly string[];
  /** The run's log, with one event and its virtual time per line. */
  readonly story: readonly string[];
}

/** Generates and runs one kind of plan. */
export interface Model<Kind extends string = string> {
  readonly plans: Arbitrary<Plan<Kind>>;
  play(plan: Plan<Kind>): Promise<Outcome>;
}

/** Maximum time to spend shrinking a failing plan. */
const SHRINK_MS = 60_000;

/** Returns the plan for a seed. The same seed always gives the same plan. */
export function planOf<Kind extends string>({ plans }: Model<Kind>, seed: number): Plan<Kind> {
  const [plan] = fc.sample(plans, { seed, numRuns: 1 });
  if (!plan) throw new RangeError(`there is no plan of seed ${seed}`);
  return plan;
}

/** Returns a model whose seeds run without `Plan.hasStateLoad`. */
export function withoutStateLoad(model: Model): Model {
  return { ...model, plans: model.plans.map((plan) => ({ ...plan, hasStateLoad: false })) };
}

/**
 * Runs a seed and shrinks its plan if it violates a guarantee.
 *
 * @returns the smallest failing run found, as a log and as a plan that can be saved, or `undefined` if the
 * run passed
 */
export async function reportIfViolated<Kind extends string>(
  model: Model<Kind>,
  seed: number,
): Promise<string | undefined> {
  const { violations } = await model.play(planOf(model, seed));
  return violations.length > 0 ? smallest(model, seed, violations) : undefined;
}

async function smallest<Kind extends string>(
  model: Model<Kind>,
  seed: number,
  before: readonly string[],
): Promise<string> {
  // A smaller plan that violates a different guarantee shows a different bug.
  const same = guaranteesIn(before);
  const breaks = async (plan: Plan<Kind>): Promise<boolean> => {
    const { violations } = await model.play(plan);
    return guaranteesIn(violations).some((promise) => same.includes(promise));
  };
  const property = fc.asyncProperty(model.plans, async (plan) => !(await breaks(plan)));
  const { counterexample } = await fc.check(property, {
    seed,
    numRuns: 1,
    interruptAfterTimeLimit: SHRINK_MS,
  });
  const plan = counterexample?.[0] ?? planOf(model, seed);
  const { violations, story } = await model.play(plan);
  return [
    `seed ${seed}: shrunk to ${plan.steps.length} steps`,
    ...violations,
    '',
    ...story,
    '',
    'as a plan:',
    JSON.stringify(plan),
  ].join('\n');
}

/**
 * Returns the violated guarantees, such as `P4` for `P4: "name-3" was registered and is gone`. A violation
 * without such a prefix is represented by its text, with names and numbers masked.
 */
function guaranteesIn(violations: readonly string[]): string[] {
  return violations.map(
    (violation) => /^P\d/.exec(violation)?.[0] ?? violation.replaceAll(/"[^"]*"|\d+/g, '…'),
  );
}
