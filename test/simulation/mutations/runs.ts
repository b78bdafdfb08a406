// Adapts the random models and the guarantee test to `Mutation.run`. The functions in `../runs` need no adapter.
import { type Guarantee, PLAIN, type Plan } from '../guarantees/plan.js';
import { testGuarantee } from '../guarantees/run.js';
import { type Model, planOf } from '../model/promises.js';
import type { Mutation } from './mutation.interface.js';

/** Returns a run of the model's plan for each seed. If the run throws, that counts as a violation. */
export function randomPlans<Kind extends string>(model: Model<Kind>): Mutation['run'] {
  return async (seed) => {
    try {
      return await model.play(planOf(model, seed));
    } catch (error) {
      return { violations: [`the history ended early: ${String(error)}`], story: [] };
    }
  };
}

/** Returns a run of the guarantee test with only the given features. */
export function guaranteeTest(guarantee: Guarantee, features: Partial<Plan>): Mutation['run'] {
  return (seed) => testGuarantee(guarantee, seed, { ...PLAIN, ...features });
}
