// Nodes of three releases arrive in some order, and each registers the same names. The oldest release and the current
// code can't link, but no worker may run twice (guarantee P1).
import { OLDEST_PEER } from '../../../lib/protocol/versions.js';
import { LATEST_RELEASE } from '../../released/released-build.js';
import { CURRENT, RELEASED, releasedBuild } from '../harness/builds.js';
import { type SimulatedNode, SimulatedSwarm, type SimulationOptions } from '../harness/simulated-swarm.js';
import { type Outcome, outcomeOf } from './outcome.js';

const BUILDS = {
  old: await releasedBuild(OLDEST_PEER - 1),
  previous: RELEASED[LATEST_RELEASE],
  new: CURRENT,
};
export const NAMES = Array.from({ length: 30 }, (_, index) => `name-${index}`);
const SETTLE_MS = 15_000;

type Age = keyof typeof BUILDS;

export class MixedReleases {
  readonly swarm: SimulatedSwarm;
  readonly bootErrors: unknown[] = [];
  private readonly ages: Age[] = [];

  constructor(private readonly options: SimulationOptions) {
    this.swarm = new SimulatedSwarm({ ...options, buildOf: (index) => BUILDS[this.ages[index]!] });
  }

  /** Starts a process that exits if its bootstrap fails. The seed decides which side has the smaller ID, and dials. */
  boot(age: Age): SimulatedNode {
    const count = this.ages.push(age);
    const { node, started } = this.swarm.boot(7050 + (this.options.seed % 2 === 0 ? count : -count));
    started.catch((error: unknown) => {
      this.bootErrors.push(error);
      return this.swarm.stop(node);
    });
    return node;
  }

  /** Lets the nodes meet, and then registers every name from each of them. */
  async use(): Promise<void> {
    const { swarm } = this;
    await swarm.advance(SETTLE_MS);
    for (const { kernel } of swarm.alive)
      await swarm.settle(
        Promise.allSettled(NAMES.map((name) => kernel.register(name, 'Counter', undefined, {}))),
      );
  }

  get violations(): string[] {
    const { running, violations } = this.swarm.activations;
    const wrong = NAMES.filter((name) => running.get(name)?.size !== 1);
    return [
      ...violations,
      ...wrong.map((name) => `P1: "${name}" runs ${running.get(name)?.size ?? 0} times`),
    ];
  }
}

/** @param order such as `old, previous + new`. Nodes with a plus sign between them start together. */
export function arrivals(seed: number, order: string): Promise<Outcome> {
  const releases = new MixedReleases({ seed });
  const violations: string[] = [];
  return outcomeOf(releases.swarm, {
    violations,
    async run() {
      for (const together of order.split(', ')) {
        for (const age of together.split(' + ')) releases.boot(age as Age);
        await releases.use();
        violations.push(...releases.violations);
      }
    },
  });
}
