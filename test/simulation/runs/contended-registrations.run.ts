// Several nodes register the same name at once, or just as its host crashes. Only one registration may
// succeed (guarantee P1), and it must survive (P4).
import { AlreadyRegisteredError, SwarmError } from '../../../lib/common/errors/index.js';
import { pinnedWorker } from '../harness/simulated-worker.js';
import { SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NODES = 4;
const RACES = 25;
const CRASHES = 4;
/** Interval between registration attempts while the survivors reconcile the crashed node's rows. */
const ASK_EVERY_MS = 15;
const ASKED_FOR_MS = 900;
/** Time from a crash until the node's workers have failed over. */
const RECOVERY_MS = 3_000;

/** Runs the scenario on four nodes, some of which crash and are replaced. */
export function claims(seed: number): Promise<Outcome> {
  const swarm = new SimulatedSwarm({ seed });
  return outcomeOf(swarm, new Claims(swarm));
}

class Claims {
  readonly violations: string[] = [];

  constructor(private readonly swarm: SimulatedSwarm) {}

  async run(): Promise<void> {
    const { swarm } = this;
    await swarm.form(NODES);
    const newcomer = swarm.boot();
    for (let i = 0; i < RACES; i++) await this.race(`name-${i}`);
    await swarm.settle(newcomer.started);
    for (let i = 0; i < CRASHES; i++) await this.inherit(`late-${i}`);
    this.violations.push(...swarm.activations.violations);
  }

  /** Registers the name from all nodes at almost the same time. */
  private async race(name: string): Promise<void> {
    const { swarm } = this;
    const given: string[] = [];
    const wants = swarm.alive.map(async (node) => {
      await new Promise<void>((resolve) => {
        swarm.scheduler.schedule(swarm.now + swarm.random() * 12, resolve);
      });
      if (await this.isGiven(name, node, swarm.random() < 0.7)) given.push(node.key);
    });
    await swarm.settle(Promise.all(wants));
    if (given.length > 1) this.violations.push(`P1: "${name}" was given to ${given.join(' and ')}`);
  }

  /**
   * Crashes a name's host right after the registration is acknowledged, while other nodes try to register the
   * name.
   */
  private async inherit(name: string): Promise<void> {
    const { swarm, violations } = this;
    const [asker] = swarm.alive;
    await swarm.settle(asker!.kernel.register(name, 'Counter', undefined, {}));
    const owner = swarm.alive.find(({ key }) => asker!.kernel.lookup(name)?.node.endsWith(key));
    if (!owner || owner === asker) return;
    swarm.crash(owner, true);
    const port = Number(owner.key.slice(owner.key.lastIndexOf(':') + 1));
    const wants: Array<Promise<void>> = [];
    for (const until = swarm.now + ASKED_FOR_MS; swarm.now < until;) {
      const others = swarm.alive.filter((node) => node !== asker);
      const node = others[Math.floor(swarm.random() * others.length)]!;
      const want = async (): Promise<void> => {
        if (await this.isGiven(name, node, false))
          violations.push(`P4: "${name}" was registered, and ${node.key} could register it again`);
      };
      wants.push(want());
      await swarm.advance(ASK_EVERY_MS);
    }
    await swarm.settle(Promise.all(wants));
    await swarm.advance(RECOVERY_MS);
    if (!asker!.kernel.lookup(name)) violations.push(`P4: "${name}" was registered and is gone`);
    await swarm.settle(swarm.boot(port).started);
  }

  /** Tries to register the name from a node, and resolves to true on success. */
  private async isGiven(name: string, { kernel, key }: SimulatedNode, isPinned: boolean): Promise<boolean> {
    const { definition, instance } = pinnedWorker(key, name);
    try {
      if (isPinned) await kernel.registerLocal(name, definition, instance);
      else await kernel.register(name, 'Counter', undefined, {});
      this.swarm.log(`"${name}" was given to ${key}`);
      return true;
    } catch (error) {
      if (!(error instanceof SwarmError)) throw error;
      if (!(error instanceof AlreadyRegisteredError)) this.swarm.log(`"${name}" on ${key}: ${error.message}`);
      return false;
    }
  }
}
