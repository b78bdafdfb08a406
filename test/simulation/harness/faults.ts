// Failures of nodes, links, and the database. Each takes effect immediately, so they can overlap.
import { isUp, type SimulatedNode, type SimulatedSwarm } from './simulated-swarm.js';

export const FAULTS = [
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
  'databaseLoss',
] as const;
export type Fault = (typeof FAULTS)[number];

/** How long a fault outlasts its repair if its node is meant to step aside, which takes about 5 s. */
const STEP_ASIDE_MS = 6_000;

/** Ends a fault. */
export type Repair = () => void;

export class Faults implements Record<Fault, () => Repair | undefined> {
  readonly violations: string[] = [];
  /** The nodes that have been told to shut down. */
  private readonly leaving = new Set<SimulatedNode>();
  private target: SimulatedNode | undefined;
  /** When the last fault that outlasts its repair ends. */
  private lastsUntil = 0;

  constructor(
    private readonly swarm: SimulatedSwarm,
    /** The number of nodes that the cluster should have. */
    private readonly size: number,
    /** Called when a node resumes, before it can have read anything. */
    private readonly resumed: (node: SimulatedNode) => void,
  ) {}

  /** The running nodes that aren't shutting down. */
  get staying(): SimulatedNode[] {
    return this.swarm.alive.filter((node) => !this.leaving.has(node));
  }

  /** Injects a fault, which hits only `target` if there is one. */
  inject(fault: Fault, target?: SimulatedNode): Repair {
    this.swarm.log(`fault: ${fault}${target ? ` on ${target.key}` : ''}`);
    this.target = target;
    const repair = this[fault]();
    this.target = undefined;
    return () => {
      if (repair) this.swarm.log(`repair: ${fault}`);
      repair?.();
    };
  }

  /** Starts a node for each one that has crashed or left. */
  replaceNodes(): void {
    while (this.staying.length < this.size) this.boot();
  }

  /** Waits for the end of the faults that outlast their repair. */
  async untilOver(): Promise<void> {
    if (this.lastsUntil > this.swarm.now) await this.swarm.advance(this.lastsUntil - this.swarm.now);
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

  /** One node loses its database for long enough to step aside. */
  databaseLoss(): Repair {
    this.target ??= this.someNodes()[0];
    const repair = this[this.anyOf(['databasePartition', 'slowStatements', 'slowResults'])]();
    return () => {
      this.lastsUntil = this.swarm.now + STEP_ASIDE_MS;
      this.swarm.scheduler.schedule(this.lastsUntil, repair);
    };
  }

  /** Picks up to half of the running nodes, unless the fault has a target. */
  private someNodes(): SimulatedNode[] {
    if (this.target) return [this.target];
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
      if (node.alive) this.violations.push(`P7: ${node.key} failed to start: ${String(error)}`);
    });
    return node;
  }

  private freeze(stop: (node: SimulatedNode) => void): Repair {
    const victims = this.someNodes();
    victims.forEach(stop);
    return () => {
      for (const node of victims) this.swarm.resume(node);
      for (const node of victims) if (node.alive && isUp(node.kernel)) this.resumed(node);
    };
  }

  /** Applies `separate` to every link between the victims and the other nodes. */
  private cut(victims: readonly SimulatedNode[], separate: (victim: string, other: string) => void): Repair {
    const others = this.swarm.alive.filter((node) => !victims.includes(node));
    const links = victims.flatMap((victim) => others.map((other) => [victim.key, other.key] as const));
    for (const link of links) separate(...link);
    return () => links.forEach((link) => this.swarm.firewall.open(...link));
  }

  private anyOf<const T>(items: readonly T[]): T {
    return items[Math.floor(this.swarm.random() * items.length)]!;
  }
}
