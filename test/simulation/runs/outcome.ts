import type { SimulatedSwarm } from '../harness/simulated-swarm.js';

/** The result of running a scenario with one seed. */
export interface Outcome {
  /** The violations found. Each starts with the violated guarantee, if it has a name. */
  readonly violations: readonly string[];
  readonly story: readonly string[];
}

/** Runs a scenario to completion. If a mutation makes it throw, that counts as a violation. */
export async function outcomeOf(
  { story }: SimulatedSwarm,
  history: { readonly violations: readonly string[]; run(): Promise<void> },
): Promise<Outcome> {
  try {
    await history.run();
    return { violations: history.violations, story };
  } catch (error) {
    return { violations: [...history.violations, `the history ended early: ${String(error)}`], story };
  }
}
