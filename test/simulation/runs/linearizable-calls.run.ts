// Every node reads and writes stored lists, which sleep, expire, and set reminders, while anything fails, often two
// things at once. With `linearizable`, no reply is stale unless its host runs an older release (guarantee P13). With or
// without the option, no acknowledged change is lost or doubled (P10 and P12), and every worker recovers.
import { COLLECTION_LEDGER } from '../harness/ledger-forms.js';
import { ListCalls, type ListPattern } from '../harness/list-calls.js';
import { advanceUntil } from '../harness/recovery.js';
import { isUp, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { storedLists } from '../harness/stored-lists.js';
import { outcomeOf, type Outcome } from './outcome.js';

const ROUNDS = 3;
const NAMES = ['List-0', 'List-1', 'List-2', 'Sleepy-0', 'Sleepy-1'];
const EXPIRING = ['Expiring-0', 'Expiring-1'];
const PATTERNS: readonly ListPattern[] = ['append', 'append', 'slowAppend', 'read', 'read', 'peek', 'refuse'];
const REMINDER_SHARE = 0.03;
const CALL_EVERY_MS = 25;
/** About as long as it takes a worker to expire, so that calls race with sweeps. */
const EXPIRING_CALL_EVERY_MS = 3_500;
/** From well below the failure detection time to well above it. */
const FAULT_MS = [300, 2_000, 3_500, 5_000, 9_000];
/** Allows for the longest reminder, and for the backoff of statements after an outage. */
const RECOVERED_WITHIN_MS = 15_000;

export const STORE_FAULTS = [
  'crash',
  'crashAll',
  'powerLoss',
  'pause',
  'suspend',
  'partition',
  'oneWayPartition',
  'firewall',
  'brokenLinks',
  'loneNode',
  'join',
  'leave',
  'databaseCrash',
  'databasePartition',
  'slowStatements',
  'slowResults',
] as const;
export type StoreFault = (typeof STORE_FAULTS)[number];

export interface LinearizableSetup {
  /** Defaults to true. */
  readonly isLinearizable?: boolean;
  /** True if every other node runs the latest release. */
  readonly hasOlderNodes?: boolean;
  /** True to keep the lists in `SwarmList` and `SwarmMap` fields. */
  readonly hasCollections?: boolean;
  readonly faults?: readonly StoreFault[];
}

export interface LinearizableOutcome extends Outcome {
  readonly calls: ListCalls;
}

export async function linearizableCalls(
  seed: number,
  {
    isLinearizable = true,
    hasOlderNodes = false,
    hasCollections = false,
    faults = STORE_FAULTS,
  }: LinearizableSetup = {},
): Promise<LinearizableOutcome> {
  const retryCalls = seed % 3 > 0;
  const swarm = new SimulatedSwarm({
    seed,
    hasDatabase: true,
    canSuspend: true,
    isReleased: (index) => hasOlderNodes && (index + seed) % 2 === 0,
    definitions: (app) =>
      storedLists(app, {
        isLinearizable,
        retryCalls,
        form: hasCollections ? COLLECTION_LEDGER : undefined,
      }),
  });
  const calls = new ListCalls(swarm, !isLinearizable, retryCalls);
  return { ...(await outcomeOf(swarm, new LinearizableRun(swarm, calls, faults))), calls };
}

/** Ends a fault. */
type Repair = () => void;

class LinearizableRun implements Record<StoreFault, () => Repair | undefined> {
  private readonly size: number;
  private readonly stuck: string[] = [];
  private isLoaded = true;
  /** The nodes that have been told to shut down. */
  private readonly leaving = new Set<SimulatedNode>();

  constructor(
    private readonly swarm: SimulatedSwarm,
    private readonly calls: ListCalls,
    private readonly faults: readonly StoreFault[],
  ) {
    this.size = this.anyOf([2, 3, 3, 3, 4, 5]);
  }

  get violations(): readonly string[] {
    return [...this.calls.violations, ...this.stuck];
  }

  async run(): Promise<void> {
    const { swarm } = this;
    await swarm.form(this.size);
    this.repeat(CALL_EVERY_MS, () => this.callAny());
    for (const name of EXPIRING) this.repeat(EXPIRING_CALL_EVERY_MS, () => this.callBurst(name));
    for (let round = 0; round < ROUNDS; round++) {
      await swarm.advance(200 + 2_000 * swarm.random());
      const repairs = [this.inject()];
      if (swarm.random() < 0.5) {
        await swarm.advance(this.anyOf(FAULT_MS) * swarm.random());
        repairs.splice(this.anyOf([0, 1]), 0, this.inject());
      }
      for (const repair of repairs) {
        await swarm.advance(this.anyOf(FAULT_MS) / repairs.length);
        repair();
      }
      while (this.staying.length < this.size) this.boot();
    }
    await advanceUntil(swarm, 'the cluster has formed again', () => swarm.isFormed);
    this.isLoaded = false;
    const deadline = swarm.now + RECOVERED_WITHIN_MS;
    for (const name of [...NAMES, ...EXPIRING]) await this.checkRecovery(name, deadline);
  }

  crash(): undefined {
    for (const node of this.someNodes()) this.swarm.crash(node, this.swarm.random() < 0.5);
  }

  crashAll(): undefined {
    for (const node of this.swarm.alive) this.swarm.crash(node, this.swarm.random() < 0.5);
    for (let count = 0; count < this.size; count++) this.boot();
  }

  /** Nodes crash without closing their sockets. */
  powerLoss(): Repair {
    const victims = this.someNodes();
    const repair = this.cut(victims, (victim, other) => this.swarm.network.cut(victim, other));
    for (const node of victims) this.swarm.crash(node, true);
    return repair;
  }

  pause(): Repair {
    return this.freeze((node) => this.swarm.pause(node));
  }

  suspend(): Repair {
    return this.freeze((node) => this.swarm.suspend(node));
  }

  /** Half of the time, one side also loses the database. */
  partition(): Repair {
    const { network, database } = this.swarm;
    const victims = this.someNodes();
    const heal = this.cut(victims, (victim, other) => network.cut(victim, other));
    const others = this.swarm.alive.filter((node) => !victims.includes(node));
    const cutOff = this.anyOf([[], [], victims, others]);
    for (const { key } of cutOff) database.unreachable.add(key);
    return () => {
      heal();
      for (const { key } of cutOff) database.unreachable.delete(key);
    };
  }

  oneWayPartition(): Repair {
    const { network } = this.swarm;
    const isInbound = this.swarm.random() < 0.5;
    return this.cut(this.someNodes(), (victim, other) =>
      isInbound ? network.cutOneWay(other, victim) : network.cutOneWay(victim, other),
    );
  }

  firewall(): Repair {
    return this.cut(this.someNodes(), (victim, other) => this.swarm.firewall.reject(victim, other));
  }

  brokenLinks(): Repair {
    return this.cut(this.someNodes(), (victim, other) => this.swarm.network.breakLink(victim, other));
  }

  /** A new node finds no peers, so it runs the same workers from the same store. */
  loneNode(): Repair {
    const { key } = this.boot();
    this.swarm.undiscovered.add(key);
    return () => void this.swarm.undiscovered.delete(key);
  }

  join(): undefined {
    this.boot();
  }

  leave(): undefined {
    for (const node of this.someNodes().filter(({ kernel }) => isUp(kernel))) {
      this.leaving.add(node);
      void this.swarm.stop(node);
    }
  }

  databaseCrash(): Repair {
    const { database } = this.swarm;
    database.crash();
    return () => void (database.isAway = false);
  }

  databasePartition(): Repair {
    const { unreachable } = this.swarm.database;
    const victims = this.someNodes();
    for (const { key } of victims) unreachable.add(key);
    return () => victims.forEach(({ key }) => unreachable.delete(key));
  }

  slowStatements(): Repair {
    const releases = this.someNodes().map(({ key }) => this.swarm.database.stall(key));
    return () => releases.forEach((release) => release());
  }

  slowResults(): Repair {
    const releases = this.someNodes().map(({ key }) => this.swarm.database.holdResults(key));
    return () => releases.forEach((release) => release());
  }

  private inject(): Repair {
    const fault = this.anyOf(this.faults);
    this.swarm.log(`fault: ${fault}`);
    const repair = this[fault]();
    return () => {
      if (repair) this.swarm.log(`repair: ${fault}`);
      repair?.();
    };
  }

  private get staying(): SimulatedNode[] {
    return this.swarm.alive.filter((node) => !this.leaving.has(node));
  }

  /** Picks up to half of the running nodes. */
  private someNodes(): SimulatedNode[] {
    const nodes = this.staying.filter(({ pausedAt }) => pausedAt === undefined);
    const count = Math.min(nodes.length, 1 + Math.floor(this.swarm.random() * Math.floor(nodes.length / 2)));
    const picked = Array.from({ length: count }, () => {
      return nodes.splice(Math.floor(this.swarm.random() * nodes.length), 1)[0]!;
    });
    this.swarm.log(`  on ${picked.map(({ key }) => key).join(', ')}`);
    return picked;
  }

  private boot(): SimulatedNode {
    const { node, started } = this.swarm.boot();
    started.catch((error: unknown) => {
      if (node.alive) this.stuck.push(`P7: ${node.key} failed to start: ${String(error)}`);
    });
    return node;
  }

  private freeze(stop: (node: SimulatedNode) => void): Repair {
    const victims = this.someNodes();
    victims.forEach(stop);
    return () => {
      for (const node of victims) this.swarm.resume(node);
      // These calls reach the workers before their nodes can have read anything.
      for (const node of victims.filter(({ alive, kernel }) => alive && isUp(kernel)))
        for (const name of NAMES) void this.calls.send(node, name, this.anyOf(['read', 'peek']));
    };
  }

  /** Applies `separate` to every link between the victims and the other nodes. */
  private cut(victims: readonly SimulatedNode[], separate: (victim: string, other: string) => void): Repair {
    const others = this.swarm.alive.filter((node) => !victims.includes(node));
    const links = victims.flatMap((victim) => others.map((other) => [victim.key, other.key] as const));
    for (const link of links) separate(...link);
    return () => links.forEach((link) => this.swarm.firewall.open(...link));
  }

  private repeat(meanMs: number, work: () => void): void {
    const { swarm } = this;
    swarm.scheduler.schedule(swarm.now + 2 * meanMs * swarm.random(), () => {
      if (!this.isLoaded) return;
      work();
      this.repeat(meanMs, work);
    });
  }

  private callAny(): void {
    const pattern = this.swarm.random() < REMINDER_SHARE ? 'remind' : this.anyOf(PATTERNS);
    this.callThroughAny(this.anyOf(NAMES), pattern);
  }

  private callBurst(name: string): void {
    for (let count = this.anyOf([1, 2, 3]); count > 0; count--)
      this.callThroughAny(name, this.anyOf(PATTERNS));
  }

  private callThroughAny(name: string, pattern: ListPattern): void {
    const nodes = this.swarm.awake.filter(({ kernel }) => isUp(kernel));
    if (nodes.length > 0) void this.calls.send(this.anyOf(nodes), name, pattern);
  }

  /** Checks that a worker accepts a write, and that its reminders have run. */
  private async checkRecovery(name: string, deadline: number): Promise<void> {
    const { swarm, calls } = this;
    for (;;) {
      const reply = await swarm.settle(calls.send(this.anyOf(swarm.alive), name, 'append'));
      const pending = reply instanceof Error ? undefined : calls.pendingReminders(name, reply);
      if (pending?.length === 0) return;
      if (swarm.now >= deadline) {
        const why = pending ? `it wasn't reminded of ${pending.join(', ')}` : String(reply);
        this.stuck.push(`P4: "${name}" hasn't recovered: ${why}`);
        return;
      }
      await swarm.advance(250);
    }
  }

  private anyOf<const T>(items: readonly T[]): T {
    return items[Math.floor(this.swarm.random() * items.length)]!;
  }
}
