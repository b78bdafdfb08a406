// Nodes crash, leave, and join while all nodes keep locating names. A lookup may wait or fail, but it must never report a
// registered name as absent (guarantee P4), nor find a name that was never registered.
import { isUp, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NODES = 4;
const NAMES = Array.from({ length: 12 }, (_, index) => `name-${index}`);
const FREE_NAME = 'nobody';
const LONGEST_START_MS = 100;
/** Longer than a failover, a drain, or a join takes here. */
const WATCHED_MS = 400;

export function lookups(seed: number): Promise<Outcome> {
  const swarm = new SimulatedSwarm({ seed });
  return outcomeOf(swarm, new Lookups(swarm));
}

class Lookups {
  readonly violations: string[] = [];

  constructor(private readonly swarm: SimulatedSwarm) {}

  async run(): Promise<void> {
    const { swarm } = this;
    await swarm.form(NODES);
    for (const name of NAMES) {
      const args = { takesMs: Math.floor(swarm.random() * LONGEST_START_MS) };
      await swarm.settle(this.any().kernel.register(name, 'Counter', args, {}));
    }
    await this.locateDuring(() => swarm.crash(this.any()));
    await this.locateDuring(() => swarm.boot().started);
    await this.locateDuring(() => swarm.stop(this.any()));
    // The new node has no rows at all, and its peers don't agree about the crashed node yet.
    await this.locateDuring(() => {
      swarm.crash(this.any());
      return swarm.boot().started;
    });
  }

  private async locateDuring(change: () => unknown): Promise<void> {
    const { swarm } = this;
    const work: unknown[] = [change()];
    const began = swarm.now;
    while (swarm.now < began + WATCHED_MS) {
      // Most races are over after a few round trips.
      await swarm.advance(1 + (swarm.random() * (swarm.now - began)) / 4);
      for (const node of swarm.alive)
        for (const name of [...NAMES, FREE_NAME]) work.push(this.locate(node, name));
    }
    await swarm.settle(Promise.all(work));
    await swarm.settle(Promise.all(swarm.alive.map(({ kernel }) => kernel.settled({}))));
  }

  private async locate({ kernel, key }: SimulatedNode, name: string): Promise<void> {
    const { swarm, violations } = this;
    const what = `locate("${name}") on ${key} at ${swarm.now.toFixed(0)}`;
    try {
      const isFound = (await kernel.locate(name, {})) !== undefined;
      if (isFound === (name === FREE_NAME))
        violations.push(`P4: ${what} ${isFound ? 'found a free name' : 'missed a registered name'}`);
    } catch (error) {
      if (isUp(kernel)) violations.push(`P8: ${what} failed with ${String(error)}`);
    }
  }

  private any(): SimulatedNode {
    const { alive } = this.swarm;
    return alive[Math.floor(this.swarm.random() * alive.length)]!;
  }
}
