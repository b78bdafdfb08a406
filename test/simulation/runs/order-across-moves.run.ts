// Nodes join and leave while all of them send concurrent messages to a few workers. Each worker must handle
// each node's messages in order, even across moves.
import { SwarmError } from '../../../lib/common/errors/index.js';
import { SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NAMES = ['name-0', 'name-1', 'name-2', 'name-3', 'name-4', 'name-5'];
const GROUP = 'all';
const NODES = 3;
const STEPS = 5;
const SEND_EVERY_MS = 1;
const CALL_MS = 5_000;
const REST_MS = 2_000;

/** Runs the scenario with five joins or leaves. */
export function movesUnderWay(seed: number): Promise<Outcome> {
  const swarm = new SimulatedSwarm({ seed, latencyMs: (random) => 0.2 + random() ** 4 * 40 });
  return outcomeOf(swarm, new MovesUnderWay(swarm));
}

class MovesUnderWay {
  readonly violations: string[] = [];
  private token = 0;
  private isOver = false;
  /** Nodes that have stopped sending messages. */
  private readonly silent = new Set<SimulatedNode>();

  constructor(private readonly swarm: SimulatedSwarm) {}

  async run(): Promise<void> {
    const { swarm } = this;
    swarm.activations.keepsOrder = true;
    await swarm.form(NODES);
    const { kernel } = swarm.nodes[0]!;
    await swarm.settle(Promise.all(NAMES.map((name) => kernel.register(name, 'Counter', undefined, {}))));
    await swarm.settle(Promise.all(NAMES.map((name) => kernel.joinGroup(GROUP, name))));
    await swarm.advance(REST_MS);
    this.send();
    for (let step = 0; step < STEPS; step++) {
      await swarm.advance(swarm.random() * 400);
      if (swarm.alive.length <= NODES) await swarm.settle(swarm.boot().started);
      else await this.leave();
    }
    await swarm.advance(400);
    this.isOver = true;
    await swarm.advance(REST_MS);
    this.violations.push(...swarm.activations.violations);
  }

  private async leave(): Promise<void> {
    const { swarm } = this;
    const node = swarm.alive[Math.floor(swarm.random() * swarm.alive.length)]!;
    this.silent.add(node);
    await swarm.settle(swarm.stop(node));
  }

  private send(): void {
    const { swarm } = this;
    if (this.isOver) return;
    swarm.scheduler.schedule(swarm.now + SEND_EVERY_MS * (0.5 + swarm.random()), () => this.send());
    const node = this.any(swarm.alive.filter((one) => !this.silent.has(one)));
    const name = this.any(NAMES);
    const token = `token ${++this.token}`;
    const kind = swarm.random();
    // A publish counts as sent only once its node knows the members.
    if (kind < 0.1 && node.kernel['assembly']?.groupMembers.areKnown) {
      for (const member of NAMES) swarm.messageSent(`${token} for ${member}`, node, member, CALL_MS);
      node.kernel.publish(GROUP, 'hear', token);
    } else {
      swarm.messageSent(token, node, name, CALL_MS);
      if (kind < 0.4) node.kernel.cast(name, { pattern: 'note', data: token });
      else this.call(node, name, token);
    }
  }

  private call({ kernel }: SimulatedNode, name: string, data: string): void {
    const pattern = this.swarm.random() < 0.05 ? 'slow-add' : 'add';
    kernel.call(name, { pattern, data, timeoutMs: CALL_MS, chain: [] }).catch((error: unknown) => {
      const why = error instanceof SwarmError ? `${error.code} ${error.message}` : String(error);
      this.violations.push(`P5: ${data} to "${name}": ${why}`);
    });
  }

  private any<T>(list: readonly T[]): T {
    const one = list[Math.floor(this.swarm.random() * list.length)];
    if (one === undefined) throw new RangeError('nothing to choose from');
    return one;
  }
}
