// Runs workers with replicated state under load while nodes crash one at a time, at the worst possible
// moments. Acknowledged changes must survive (guarantees P9 and P10), and no replicas may be left over at the
// end.
import { RowStatus } from '../../../lib/kernel/registry/row.js';
import { durableWorkers } from '../harness/durable-worker.js';
import { isUp, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { areStatesReplicated } from '../harness/state-histories.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NODES = 4;
const ROUNDS = 6;
const NAMES = Array.from({ length: 16 }, (_, index) => `name-${index}`);
const PATTERNS = ['add', 'add', 'slow-add', 'total', 'total'];
const CALL_EVERY_MS = 2;
/** The bandwidth in half of the runs, at which sending a state takes a few milliseconds. */
const SLOW_BYTES_PER_MS = 300;
/** Time that a moved worker needs to send its state to a replica node. */
const SAVED_WITHIN_MS = 4;
/** Maximum delay between a membership change and the crash that follows it. */
const LONGEST_DELAY_MS = 12;
const CUT_MS = 250;
/** Time within which the first workers move to a new node, if it owns any. */
const MOVES_WITHIN_MS = 300;
const WAIT_MS = 15_000;

/** The moment at which a node crashes. */
export type Death =
  | 'dieAfterReply'
  | 'dieWhenWorkersArrive'
  | 'dieCutOffFromTheTarget'
  | 'leaveAndLoseTheHeir';

export function durableStates(seed: number, deaths: readonly Death[]): Promise<Outcome> {
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    seed,
    ...(seed % 2 === 0 && { bytesPerMs: SLOW_BYTES_PER_MS }),
    definitions: (app) => durableWorkers(app, () => swarm),
  });
  return outcomeOf(swarm, new ReplicatedStates(swarm, deaths));
}

class ReplicatedStates {
  readonly violations: string[];
  private isLoaded = true;
  private calls = 0;
  /** Called with a worker's host when a caller on another node has received a reply. */
  private onAnswer: (node: SimulatedNode) => void = () => undefined;

  constructor(
    private readonly swarm: SimulatedSwarm,
    private readonly deaths: readonly Death[],
  ) {
    this.violations = swarm.states.violations;
  }

  async run(): Promise<void> {
    const { swarm } = this;
    await swarm.form(NODES);
    const { kernel } = swarm.nodes[0]!;
    await swarm.settle(Promise.all(NAMES.map((name) => kernel.register(name, 'Counter', undefined, {}))));
    this.callSoon();
    for (let round = 0; round < ROUNDS; round++) {
      await this.until(() => this.hasRecovered());
      await this[this.anyOf(this.deaths)]();
      while (swarm.alive.length < NODES) await swarm.settle(swarm.boot().started);
    }
    this.isLoaded = false;
    await this.until(() => this.hasRecovered());
    await this.checkCopies();
  }

  /** Crashes a worker's host right after a caller has received a reply. */
  async dieAfterReply(): Promise<void> {
    let isOver = false;
    this.onAnswer = (node) => {
      if (!isOver) this.kill(node);
      isOver = true;
    };
    await this.until(() => isOver);
  }

  /** Crashes a new node right after the first workers have moved to it. */
  async dieWhenWorkersArrive(): Promise<void> {
    const { swarm } = this;
    const { node } = swarm.boot();
    const hasWorkers = (): boolean => NAMES.some((name) => this.statusOn(node, name) === RowStatus.running);
    await this.until(hasWorkers, 1, MOVES_WITHIN_MS);
    await swarm.advance(LONGEST_DELAY_MS * swarm.random());
    this.kill(node);
  }

  /**
   * Shuts a node down gracefully, and crashes the node that its workers move to, losing that node's data in
   * flight.
   */
  async leaveAndLoseTheHeir(): Promise<void> {
    const { swarm } = this;
    const leaving = this.anyOf(this.up);
    let heir = '';
    leaving.kernel.onEvent((event) => {
      if (event.type === 'worker-moved') heir = event.to;
    });
    const left = swarm.stop(leaving);
    await this.until(() => heir !== '', 0.2, MOVES_WITHIN_MS);
    await swarm.advance(SAVED_WITHIN_MS * swarm.random());
    const node = swarm.alive.find(({ kernel }) => kernel.self.id === heir);
    if (node) this.swarm.crash(node, true);
    await swarm.settle(left);
  }

  /**
   * Breaks the link to a move's target. The worker resumes on its source, which crashes before the target
   * finds out.
   */
  async dieCutOffFromTheTarget(): Promise<void> {
    const { swarm } = this;
    const { node: target } = swarm.boot();
    const moving = (): string | undefined =>
      NAMES.find((name) => this.statusOn(target, name) === RowStatus.prepared);
    await this.until(() => moving() !== undefined, 1, MOVES_WITHIN_MS);
    const name = moving();
    const source = this.up.find((node) => node !== target && this.statusOn(node, name ?? '') !== undefined);
    if (!source) return;
    swarm.network.breakLink(source.key, target.key);
    swarm.network.cut(source.key, target.key);
    await swarm.advance(CUT_MS);
    this.kill(source);
    swarm.network.healBetween(source.key, target.key);
  }

  private kill(node: SimulatedNode): void {
    if (node.alive) this.swarm.crash(node, this.swarm.random() < 0.5);
  }

  private get up(): SimulatedNode[] {
    return this.swarm.alive.filter(({ kernel }) => isUp(kernel));
  }

  private statusOn({ key }: SimulatedNode, name: string): RowStatus | undefined {
    return this.swarm.ownRows(name).find(({ node }) => node === key)?.status;
  }

  private anyOf<T>(items: readonly T[]): T {
    return items[Math.floor(this.swarm.random() * items.length)]!;
  }

  private async until(condition: () => boolean, everyMs = 5, waitMs = WAIT_MS): Promise<void> {
    const { swarm } = this;
    for (const end = swarm.now + waitMs; !condition() && swarm.now < end;) await swarm.advance(everyMs);
  }

  /** Returns true if all workers are running and fully replicated. */
  private hasRecovered(): boolean {
    const runs = (name: string): boolean =>
      this.up.some((node) => this.statusOn(node, name) === RowStatus.running);
    return areStatesReplicated(this.swarm) && NAMES.every(runs);
  }

  private callSoon(): void {
    const { swarm } = this;
    if (!this.isLoaded) return;
    swarm.scheduler.schedule(swarm.now + 2 * CALL_EVERY_MS * swarm.random(), () => this.callSoon());
    if (this.up.length > 0) void this.call(this.anyOf(this.up), this.anyOf(NAMES), this.anyOf(PATTERNS));
  }

  private async call(caller: SimulatedNode, name: string, pattern: string): Promise<void> {
    const { swarm } = this;
    const host = caller.kernel.lookup(name)?.node;
    try {
      const call = { pattern, data: `${++this.calls}`, timeoutMs: undefined, chain: [] };
      swarm.states.answered(await caller.kernel.call(name, call));
    } catch {
      // The worker's host or the caller's node has crashed or left.
      return;
    }
    const node = this.up.find(({ kernel }) => kernel.self.id === host);
    if (node && node !== caller) this.onAnswer(node);
  }

  private async checkCopies(): Promise<void> {
    const { swarm, violations } = this;
    const { kernel } = this.up[0]!;
    // Change every worker first, because an unchanged worker needs no replica.
    for (const name of NAMES) await swarm.settle(this.call(this.up[0]!, name, 'add'));
    const held = (): number => swarm.alive.reduce((sum, node) => sum + node.kernel.inspect().copies.held, 0);
    await this.until(() => held() === NAMES.length);
    if (held() !== NAMES.length)
      violations.push(`P9: there are ${held()} copies of the states of ${NAMES.length} workers`);
    await swarm.settle(Promise.all(NAMES.map((name) => kernel.unregister(name))));
    await this.until(() => held() === 0);
    if (held() > 0) violations.push(`P9: ${held()} copies are left over although all names have ended`);
  }
}
