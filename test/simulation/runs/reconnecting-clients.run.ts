// Clients keep reconnecting to different nodes. Each new node takes over the client's name from the previous
// node, which cleans up late. No name may have two activations (guarantee P1), no call may fail (P5), and the
// last registration must survive.
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { RowStatus } from '../../../lib/kernel/registry/row.js';
import { isUp, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NAMES = ['user-0', 'user-1', 'user-2', 'user-3'];
const NODES = 3;
const STEPS = 40;
const LONGEST_PAUSE_MS = 40;
const CALL_EVERY_MS = 1;
/** The registration timeout. */
const REGISTER_MS = 10_000;
/** Time until all nodes know which node has a name. */
const READ_MS = 100;

/** Runs the scenario on three nodes while more join. With even seeds, nodes also crash. */
export function sessions(seed: number): Promise<Outcome> {
  const worker = (): ReadonlyMap<string, WorkerDefinition> => new Map([['Worker', answering('Worker', 0)]]);
  const swarm = new SimulatedSwarm({ seed, definitions: worker });
  return outcomeOf(swarm, new Sessions(swarm, seed % 2 === 0));
}

/** Returns a worker type that always replies with `number`. */
function answering(type: string, number: number): WorkerDefinition {
  return {
    type,
    concurrency: 1,
    mailboxLimit: undefined,
    create: () => ({}),
    handler: () => ({ accepts: 'message', invoke: () => number }),
  };
}

class Sessions {
  readonly violations: string[] = [];
  private number = 0;
  private isOver = false;
  private readonly underWay = new Map<string, SimulatedNode>();
  /** Every registration made so far. */
  private readonly registrations: Array<readonly [name: string, registration: string]> = [];

  constructor(
    private readonly swarm: SimulatedSwarm,
    private readonly isDeadly: boolean,
  ) {}

  async run(): Promise<void> {
    const { swarm } = this;
    await swarm.form(NODES);
    const { kernel } = this.any(swarm.alive);
    await swarm.settle(Promise.all(NAMES.map((name) => kernel.register(name, 'Worker', undefined, {}))));
    this.call();
    for (let step = 0; step < STEPS; step++) {
      await swarm.advance(swarm.random() * LONGEST_PAUSE_MS);
      this.perform();
      this.look();
    }
    this.isOver = true;
    // A request on a crashed node never finishes. All others finish by their deadline.
    await swarm.advance(REGISTER_MS);
    for (const [what, node] of this.underWay)
      if (node.alive) this.violations.push(`P7: ${what} has not ended`);
    for (const name of NAMES) await this.checkLast(name);
  }

  private perform(): void {
    const { swarm } = this;
    const chance = swarm.random();
    if (chance < 0.05 && swarm.alive.length < NODES + 2) swarm.boot();
    else if (chance < 0.1 && this.isDeadly && swarm.alive.length > 2) swarm.crash(this.any(swarm.alive));
    else if (chance < 0.35 && this.registrations.length > 0) void this.cleanUp();
    else void this.replace(this.any(NAMES));
  }

  /** Takes over a name. Several nodes may be doing so at the same time. */
  private async replace(name: string): Promise<number> {
    const node = this.any(this.swarm.alive);
    const number = ++this.number;
    const what = `${name} is taken by ${node.key} as ${number}`;
    this.swarm.log(what);
    this.underWay.set(what, node);
    try {
      const row = await node.kernel.registerLocal(name, answering('Session', number), {}, true);
      this.registrations.push([name, row.registration]);
    } catch (error) {
      if (node.alive) this.violations.push(`P7: ${what}: ${String(error)}`);
    }
    this.underWay.delete(what);
    return number;
  }

  /** Unregisters an old registration, which may have been replaced long ago. */
  private async cleanUp(): Promise<void> {
    const { swarm } = this;
    const [name, registration] = this.any(this.registrations);
    const { kernel, key } = this.any(swarm.alive);
    if (swarm.ownRows(name).some((row) => row.registration === registration)) return;
    swarm.log(`${name} is cleaned up by ${key}: ${registration}`);
    const ended = await kernel.unregister(name, registration).catch(() => false);
    if (ended) this.violations.push(`P4: "${name}" was ended as ${registration}, which it was no more`);
  }

  private look(): void {
    const { swarm } = this;
    for (const name of NAMES) {
      const running = swarm.ownRows(name).filter(({ status }) => status === RowStatus.running);
      if (running.length > 1)
        this.violations.push(
          `P1: at ${swarm.now.toFixed(0)} "${name}" runs on ${running.map(({ node }) => node).join(' and ')}`,
        );
    }
  }

  /**
   * Keeps calling from random nodes. Pinned objects stop with their node, so calls may fail if nodes crash.
   */
  private call(): void {
    const { swarm } = this;
    if (this.isOver) return;
    swarm.scheduler.schedule(swarm.now + CALL_EVERY_MS * (0.5 + swarm.random()), () => {
      this.look();
      this.call();
    });
    const node = this.any(swarm.alive);
    const name = this.any(NAMES);
    const began = swarm.now;
    this.ask(node, name).catch((error: unknown) => {
      if (!this.isDeadly && isUp(node.kernel))
        this.violations.push(
          `P5: a call at ${began.toFixed(0)} from ${node.key} to ${name}: ${String(error)}`,
        );
    });
  }

  private ask({ kernel }: SimulatedNode, name: string): Promise<unknown> {
    return kernel.call(name, { pattern: 'who', data: undefined, timeoutMs: undefined, chain: [] });
  }

  /** Checks that a takeover succeeds when nothing else is happening. */
  private async checkLast(name: string): Promise<void> {
    const { swarm } = this;
    const number = await swarm.settle(this.replace(name));
    await swarm.advance(READ_MS);
    for (const node of swarm.alive) {
      const answer = await swarm.settle(this.ask(node, name).catch(String));
      if (answer !== number)
        this.violations.push(
          `P4: "${name}" was taken as ${number}, and answers ${String(answer)} to ${node.key}`,
        );
    }
  }

  private any<T>(list: readonly T[]): T {
    const one = list[Math.floor(this.swarm.random() * list.length)];
    if (one === undefined) throw new RangeError('nothing to choose from');
    return one;
  }
}
