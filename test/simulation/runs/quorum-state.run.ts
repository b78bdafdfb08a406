// Quorum workers without a store keep changing while nodes crash, leave, and are partitioned (guarantee P9).
// Half of the workers are idle, so that no later save can hide a missing replica.
import { QuorumLedgers } from '../harness/quorum-ledgers.js';
import { isUp, type SimulatedNode, type SimulatedSwarm } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const ROUNDS = 3;
const CALL_EVERY_MS = 40;
/** Long enough for a failover, and for the workers of a minority to stop. */
const LONGEST_OUTAGE_MS = 10_000;

/** Disruptions that lose no state, if each one starts after replicas have been restored. */
export const MINORITY_FAILURES = [
  'crash',
  'partition',
  'pause',
  'split',
  'replace',
  'crashAfterPartition',
] as const;
/** Disruptions that may lose state, but never silently. */
export const MAJORITY_FAILURES = ['crashMajority', 'crashTwice'] as const;
export type QuorumFailure = (typeof MINORITY_FAILURES | typeof MAJORITY_FAILURES)[number];

export function quorumStates(seed: number, failures: readonly QuorumFailure[]): Promise<Outcome> {
  const size = seed % 4 === 0 ? 3 : 2;
  const ledgers = new QuorumLedgers({
    seed,
    size,
    // A third of the runs have slow links, and a fifth have skewed clocks.
    latencyMs: (random) => 1 + random() ** 3 * (seed % 3 === 0 ? 40 : 4),
    clocks: (port) => ({ wallAheadMs: seed % 5 === 0 ? (port % 3) * 2_000 : 0 }),
  });
  return outcomeOf(ledgers.swarm, new QuorumStates(ledgers, size, failures));
}

class QuorumStates {
  readonly violations: string[];
  private readonly swarm: SimulatedSwarm;
  private isCalling = true;

  constructor(
    private readonly ledgers: QuorumLedgers,
    private readonly size: number,
    private readonly failures: readonly QuorumFailure[],
  ) {
    this.violations = ledgers.violations;
    this.swarm = ledgers.swarm;
  }

  async run(): Promise<void> {
    const { ledgers, swarm, size } = this;
    // Some runs have a node without a seat, which gets one when another node fails.
    await ledgers.form(2 * size - 1 + Number(swarm.random() < 0.25));
    this.keepCalling();
    for (let round = 0; round < ROUNDS && ledgers.isCovered; round++) {
      const failure = this.anyOf(this.failures);
      swarm.log(`round ${round}: ${failure}`);
      await swarm.advance(200 * swarm.random());
      await this[failure]();
      if (ledgers.isCovered) await ledgers.restored();
    }
    this.isCalling = false;
    await this.check();
  }

  /** Crashes a minority. Each node comes back under its own ID or a new one, before or after the failover. */
  async crash(): Promise<void> {
    const { ledgers, swarm } = this;
    const victims = this.minority();
    for (const node of victims) swarm.crash(node, swarm.random() < 0.5);
    await this.outage();
    for (const node of victims) await ledgers.boot(swarm.random() < 0.5 ? node : undefined);
  }

  async partition(): Promise<void> {
    this.ledgers.isolate(...this.minority());
    await this.outage();
    this.ledgers.heal();
  }

  async pause(): Promise<void> {
    const paused = this.minority();
    for (const node of paused) this.swarm.pause(node);
    await this.outage();
    for (const node of paused) this.swarm.resume(node);
  }

  /** Partitions every node from every other, so that the quorum is lost and returns. */
  async split(): Promise<void> {
    for (const node of this.swarm.alive) this.ledgers.isolate(node);
    await this.outage();
    this.ledgers.heal();
  }

  /** Replaces a node as a rolling deploy does, starting the new one either first or last. */
  async replace(): Promise<void> {
    const { ledgers, swarm } = this;
    const old = this.anyOf(swarm.alive);
    const startsFirst = swarm.random() < 0.5;
    if (startsFirst) await ledgers.boot();
    await swarm.settle(swarm.stop(old));
    if (!startsFirst) await ledgers.boot();
  }

  /** Crashes a node of the majority shortly before a fenced node returns with its outdated rows and replicas. */
  async crashAfterPartition(): Promise<void> {
    const { ledgers, swarm } = this;
    const [cutOff, victim, ...others] = this.shuffled();
    ledgers.isolate(cutOff!);
    await ledgers.restored([victim!, ...others]);
    swarm.crash(victim!, true);
    // Often long enough for the last node to lose its lease.
    await swarm.advance(LONGEST_OUTAGE_MS * swarm.random() ** 2);
    ledgers.heal();
    await ledgers.boot(victim);
  }

  async crashMajority(): Promise<void> {
    await this.restart(this.shuffled().slice(0, this.size));
  }

  /** Crashes two minorities, without waiting for replicas to be restored in between. */
  async crashTwice(): Promise<void> {
    this.ledgers.isCovered = false;
    await this.restart(this.minority());
    await this.swarm.advance(5_000 * this.swarm.random());
    await this.restart(this.minority());
  }

  private async restart(victims: readonly SimulatedNode[]): Promise<void> {
    const { ledgers, swarm } = this;
    ledgers.isCovered = false;
    for (const node of victims) swarm.crash(node, true);
    await swarm.advance(2_000 * swarm.random() ** 2);
    ledgers.heal();
    for (const node of victims) await ledgers.boot(node);
  }

  private async check(): Promise<void> {
    const { ledgers, swarm, size } = this;
    // A majority can take registrations with it.
    const names = ledgers.isCovered ? ledgers.names : await this.survivingNames();
    // A call can fail while a direct link replaces a relayed one, or while a node with a stale lease rejoins.
    await swarm.advance(LONGEST_OUTAGE_MS);
    await ledgers.restored(swarm.alive, names);
    await swarm.settle(Promise.all(names.map((name) => ledgers.call(this.anyOf(swarm.alive), name))));
    const held = (): number => swarm.alive.reduce((sum, { kernel }) => sum + kernel.inspect().copies.held, 0);
    await ledgers.until('each worker has size - 1 replicas', () => held() === names.length * (size - 1));
  }

  private async survivingNames(): Promise<readonly string[]> {
    const { ledgers, swarm } = this;
    await ledgers.restored(swarm.alive, []);
    await swarm.advance(LONGEST_OUTAGE_MS);
    return ledgers.names.filter((name) => swarm.alive.some((node) => swarm.visibleRow(node, name)));
  }

  private keepCalling(): void {
    const { ledgers, swarm } = this;
    if (!this.isCalling) return;
    const callers = swarm.awake.filter(({ kernel }) => isUp(kernel));
    const name = this.anyOf(ledgers.names.slice(0, ledgers.names.length / 2));
    if (callers.length > 0)
      void ledgers.tryToCall(this.anyOf(callers), name, swarm.random() < 0.2 ? null : undefined);
    swarm.scheduler.schedule(swarm.now + 2 * CALL_EVERY_MS * swarm.random(), () => this.keepCalling());
  }

  private outage(): Promise<void> {
    return this.swarm.advance(LONGEST_OUTAGE_MS * this.swarm.random());
  }

  private minority(): SimulatedNode[] {
    return this.shuffled().slice(0, 1 + Math.floor(this.swarm.random() * (this.size - 1)));
  }

  private shuffled(): SimulatedNode[] {
    const keyed = this.swarm.alive.map((node) => [this.swarm.random(), node] as const);
    return keyed.sort(([a], [b]) => a - b).map(([, node]) => node);
  }

  private anyOf<T>(items: readonly T[]): T {
    return items[Math.floor(this.swarm.random() * items.length)]!;
  }
}
