// A node joins whose address doesn't work for a while, like a new pod whose hostname doesn't resolve yet. It
// can reach the others, but they can't dial it. It must neither start alone nor block them (guarantees P1 and
// P8), and it must come up once they can reach it or are gone.
import { isUp, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const MEMBERS = 3;
/** The address of the last node. It has the highest ID, so all other nodes have to dial it. */
const HIDDEN = `10.0.0.1:${7000 + MEMBERS}`;
const NAMES = Array.from({ length: 12 }, (_, index) => `name-${index}`);
/**
 * How long the node is hidden: from less than `aloneAfterMs` to more than the time that a peer's response
 * stays valid.
 */
const [SHORTEST_MS, LONGEST_MS] = [500, 25_000];
/** Time for a discovery round and the join that follows. */
const JOINED_WITHIN_MS = 5_000;
/**
 * Time until the node may start alone. A crashed peer's last response stays valid as long as a paused peer's
 * does.
 */
const ALONE_WITHIN_MS = 15_000;
const LOOK_EVERY_MS = 50;
/** A few round trips of up to 10 ms each. */
const PROMPT_MS = 150;

/** Runs the scenario with three nodes that can't reach a fourth. */
export function hiddenNode(seed: number): Promise<Outcome> {
  const swarm = new SimulatedSwarm({ seed });
  return outcomeOf(swarm, new HiddenNode(swarm));
}

class HiddenNode {
  private readonly found: string[] = [];

  constructor(private readonly swarm: SimulatedSwarm) {}

  get violations(): readonly string[] {
    return [...this.found, ...this.swarm.activations.violations];
  }

  async run(): Promise<void> {
    const { swarm } = this;
    swarm.network.hide(HIDDEN);
    // Sometimes all nodes start at once. Those that can reach each other soon form a cluster, and the hidden
    // node waits for them.
    const isColdStart = swarm.random() < 0.3;
    const early = isColdStart ? Array.from({ length: MEMBERS + 1 }, () => swarm.boot()) : [];
    if (!isColdStart) await swarm.form(MEMBERS);
    const members = swarm.nodes.slice(0, MEMBERS);
    await swarm.scheduler.runUntil(() => members.every(({ kernel }) => isUp(kernel)), JOINED_WITHIN_MS);
    await Promise.all(
      NAMES.map((name) => swarm.settle(members[0]!.kernel.register(name, 'Counter', {}, {}))),
    );
    const { node } = early[MEMBERS] ?? swarm.boot();
    await this.watch(node, members);
    if (swarm.random() < 0.5) return this.shown(node);
    for (const member of members) swarm.crash(member);
    return this.comesUp(node, ALONE_WITHIN_MS, 'the others have died');
  }

  /** Exercises the cluster while no member can reach the hidden node. */
  private async watch(node: SimulatedNode, members: readonly SimulatedNode[]): Promise<void> {
    const { swarm, found } = this;
    const hiddenMs = SHORTEST_MS + swarm.random() ** 2 * (LONGEST_MS - SHORTEST_MS);
    const work: Array<Promise<void>> = [];
    for (const until = swarm.now + hiddenMs; swarm.now < until;) {
      await swarm.advance(LOOK_EVERY_MS);
      if (isUp(node.kernel)) {
        found.push(`P1: ${node.key} is up at ${swarm.now.toFixed(0)}, and is no member for the others`);
        break;
      }
      // The registration must wait until the node has joined, or time out. A node acting alone would start a
      // second activation.
      const name = NAMES[Math.floor(swarm.random() * NAMES.length)]!;
      node.kernel.register(name, 'Counter', {}, {}).catch(() => undefined);
      const member = members[Math.floor(swarm.random() * members.length)]!;
      work.push(this.missesPromptly(member));
    }
    await swarm.settle(Promise.all(work));
  }

  /** Checks that looking up a free name is fast. An unreachable node without workers must not delay it. */
  private async missesPromptly({ kernel, key }: SimulatedNode): Promise<void> {
    const { swarm, found } = this;
    const began = swarm.now;
    const row = await kernel.locate('nobody', {}).catch((error: unknown) => String(error));
    const tookMs = swarm.now - began;
    if (row !== undefined || tookMs > PROMPT_MS)
      found.push(
        `P8: ${key} found "nobody", a name that is free, after ${tookMs.toFixed(0)} ms: ${String(row)}`,
      );
  }

  private async shown(node: SimulatedNode): Promise<void> {
    const { swarm } = this;
    swarm.network.show(HIDDEN);
    await this.comesUp(node, JOINED_WITHIN_MS, 'its address leads to it');
    await swarm.scheduler.runUntil(() => swarm.isFormed, JOINED_WITHIN_MS);
    if (!swarm.isFormed) this.found.push(`${node.key} is up, and the nodes are not one swarm`);
  }

  private async comesUp({ kernel, key }: SimulatedNode, withinMs: number, since: string): Promise<void> {
    const { swarm, found } = this;
    if (!(await swarm.scheduler.runUntil(() => isUp(kernel), withinMs)))
      found.push(`P7: ${key} still joins ${withinMs} ms after ${since}`);
    await swarm.advance(1_000);
  }
}
