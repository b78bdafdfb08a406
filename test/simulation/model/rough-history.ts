// Rough runs keep a cluster under constant load while the network is partitioned and processes are paused,
// killed, and started. Guarantee P2 must hold at all times, and P3, P4, P6, and P7 at rest.
import { SwarmError, WorkerNotFoundError } from '../../../lib/common/errors/index.js';
import { seededRandom } from '../../../lib/common/runtime/virtual-runtime.js';
import { NameHistory } from '../../support/linearizability/name-history.js';
import { DISRUPTIONS, Disruptions, type DisruptionKind } from '../harness/disruptions.js';
import type { FencedAnswer } from '../harness/fence-log.js';
import { CLIENT_PORT, MORTAL_TYPES, registerAny, typeByNumber } from '../harness/mixture.js';
import { Operations } from '../harness/operations.js';
import { Registrations, type Registered, type SimulatedType } from '../harness/registrations.js';
import { isUp, type SimulatedNode, type SimulatedSwarm } from '../harness/simulated-swarm.js';
import { nodeStates, violationsAtRest } from '../harness/swarm-at-rest.js';
import { CutOffNodes } from './cut-off-nodes.js';
import { plans, type Plan, type Step } from './plan.js';
import { RoughLedgers } from './rough-ledgers.js';

export type RoughKind = DisruptionKind | 'register' | 'unregister' | 'call' | 'call a slow handler';

/** Generates rough plans. About one step in four is a disruption. */
export const roughPlans = plans<RoughKind>({
  weights: { ...DISRUPTIONS, register: 150, unregister: 50, call: 250, 'call a slow handler': 100 },
  nodes: [3, 4, 5],
  names: [4, 8],
  longestPauseMs: 1_000,
});

/** The timeouts that simulated kernels are configured with. */
const REGISTER_MS = 10_000;
const CALL_MS = 5_000;
const STOP_MS = 25_000;
const BOOT_MS = 60_000;
/** Virtual time between two calls. */
const LOAD_EVERY_MS = 20;
/** The number of writes to workers with state fields, per call to another worker. */
const WRITES_PER_CALL = 0.2;
/**
 * Time after the network heals within which the cluster must come to rest. It covers failure detection, a
 * rejoin, hanging handoffs, and a lease.
 */
const REST_MS = 40_000;
const LOOK_EVERY_MS = 500;
/** How long the load continues after the network heals. */
const LOADED_MS = 3_000;

/** Runs a rough plan and records any violated guarantees. */
export class RoughHistory {
  readonly violations: string[] = [];
  readonly operations: Operations;
  readonly registrations: Registrations;
  readonly disruptions: Disruptions;
  /**
   * Checks that each name with a quorum is linearizable: it behaves like a single worker handling one request
   * at a time.
   */
  private readonly names: NameHistory;
  /** The newest fencing token that each node has shown for each name. */
  private readonly seen = new Map<SimulatedNode, Map<string, number>>();
  private readonly ledgers: RoughLedgers | undefined;
  private token = 0;
  private loading = true;
  /** Set when the last partition heals. */
  private cutOffNodes: CutOffNodes | undefined;
  /** The cluster's normal size. */
  private readonly nodes: number;

  constructor(
    private readonly swarm: SimulatedSwarm,
    private readonly plan: Plan<RoughKind>,
    /** The quorum size of the `Once` type. */
    private readonly size: number,
    /** True to use a mix of worker types. */
    private readonly isMixed = false,
  ) {
    this.nodes = plan.nodes + (isMixed ? 1 : 0);
    this.operations = new Operations(swarm);
    this.ledgers = plan.hasStateLoad ? new RoughLedgers(swarm, this.operations) : undefined;
    // A partitioned node doesn't know about names that were registered in the meantime.
    this.names = new NameHistory(() => swarm.now, { trustsReplicas: false });
    this.registrations = new Registrations(swarm);
    this.disruptions = new Disruptions(swarm, {
      nodes: this.nodes,
      size,
      boot: (port) => this.boot(port),
      stop: (node) => this.stop(node),
      crashed: () => this.nodeLost(),
      occupy: (node, ms) => this.occupy(node, ms),
    });
  }

  async run(): Promise<void> {
    const { swarm, plan, disruptions } = this;
    swarm.random = seededRandom(plan.seed);
    for (let i = 0; i < plan.nodes; i++) this.boot(undefined);
    if (this.isMixed) this.boot(CLIENT_PORT);
    // Surplus nodes must meet all the others before a partition. Smaller clusters may also be partitioned
    // during startup.
    if (swarm.random() < 0.8 || plan.nodes > 2 * this.size - 1) await swarm.advance(2_000);
    for (let i = 0; i < plan.names; i++) {
      this.register({ name: `ring-${i}`, type: 'Counter' });
      this.register({ name: `once-${i}`, type: 'Once' });
    }
    this.ledgers?.register(swarm.alive[0]!);
    if (swarm.random() < 0.8) await swarm.advance(1_000);
    this.load();
    for (const step of plan.steps) {
      swarm.random = seededRandom(step.choice);
      this.perform(step);
      // Let this instant's tasks finish before the next step, because a process is never killed in the middle
      // of a tick.
      await swarm.advance(step.pauseMs);
    }
    disruptions.end();
    this.cutOffNodes = new CutOffNodes(swarm, this.registrations.names);
    this.restartMissing();
    await this.comeToRest();
    if (this.ledgers) this.violations.push(...(await this.ledgers.check()));
    this.violations.push(
      ...swarm.fences.violations(),
      ...this.operations.violations,
      ...this.names.violations(),
      ...swarm.activations.falseRejections,
      // Ignore the other violations, because a name may have two activations during a partition.
      ...swarm.activations.violations.filter((violation) =>
        violation.startsWith('a message was handled twice'),
      ),
    );
  }

  private perform({ kind }: Step<RoughKind>): void {
    switch (kind) {
      case 'register':
        // Register a new name, or one whose registration has failed or ended.
        return this.register(this.registrations.next(this.swarm.random() < 0.6 ? 'Once' : 'Counter'));
      case 'unregister':
        return this.unregister();
      case 'call':
        return this.callAny(undefined);
      case 'call a slow handler':
        return this.callAny(this.swarm.random() ** 2 * 6_000);
      default:
        return this.disruptions.run(kind);
    }
  }

  /** Restores the cluster to its normal size, restarting enough crashed nodes to form a quorum. */
  private restartMissing(): void {
    const { swarm, nodes, disruptions } = this;
    const mayMiss = Math.floor(swarm.random() * this.size);
    const back = disruptions.deadPorts.slice(mayMiss);
    for (const port of back) this.boot(port);
    while (disruptions.staying.length < nodes) this.boot(undefined);
  }

  private async comeToRest(): Promise<void> {
    const { swarm, nodes } = this;
    const healedAt = swarm.now;
    await swarm.advance(LOADED_MS);
    this.loading = false;
    const rest = async (): Promise<string[]> => {
      const { underWay } = this.operations;
      if (underWay.length > 0) return underWay.map((what) => `P7: ${what} is still under way`);
      return violationsAtRest(swarm, this.registrations, nodes);
    };
    while (swarm.now - healedAt < REST_MS) {
      const found = await rest();
      if (found.length === 0) return;
      await swarm.advance(LOOK_EVERY_MS);
    }
    this.violations.push(...(await rest()));
    for (const line of nodeStates(swarm, this.registrations)) swarm.log(line);
  }

  private nodeLost(): void {
    const { registrations, names, size } = this;
    const lost = registrations.nodeLost();
    const thin = registrations.takeUnderReplicatedRows(size).filter((name) => !lost.includes(name));
    for (const name of [...lost, ...thin]) names.mayEnd(name, 'a loss');
    // If the name is registered and unregistered again, a partitioned node may still bring back the earlier
    // registration.
    for (const name of thin) names.mayReturn(name, 'a loss');
    this.noteLostEnds();
    this.ledgers?.nodeLost();
  }

  /**
   * Allows names with under-replicated tombstones to reappear. This also runs after each registration, whose
   * reply may have waited in a paused process while the name was unregistered and the nodes with the
   * tombstone were lost.
   */
  private noteLostEnds(names?: readonly string[]): void {
    for (const name of this.registrations.takeUnderReplicatedEnds(this.size, names))
      this.names.mayReturn(name, 'a loss');
  }

  private boot(port: number | undefined): SimulatedNode {
    const { node, started } = this.swarm.boot(port);
    const operation = { what: `start of ${node.key}`, node, timeoutMs: BOOT_MS, isLogged: true };
    this.operations.follow(operation, started);
    return node;
  }

  private stop(node: SimulatedNode): void {
    const operation = { what: `drain of ${node.key}`, node, timeoutMs: STOP_MS, isLogged: false };
    this.operations.follow(operation, this.swarm.stop(node), () => this.nodeLost());
  }

  private register({ name, type }: Registered): void {
    const node = this.anyNode();
    if (!node) return;
    const kind = this.kindOf(name, type);
    const concluded = [this.registrations.registerBegan(name, type, MORTAL_TYPES.includes(kind))];
    if (this.isRecorded(name)) {
      concluded.push(this.names.register(name, node.key));
      concluded.push(() => this.noteLostEnds([name]));
    }
    const work = registerAny(this.swarm, node, name, kind, undefined);
    const operation = {
      what: `register ${name} from ${node.key}`,
      node,
      timeoutMs: REGISTER_MS,
      isLogged: true,
    };
    this.operations.follow(operation, work, all(concluded));
  }

  private kindOf(name: string, type: SimulatedType): string {
    return this.isMixed ? typeByNumber(name, type) : type;
  }

  /**
   * Returns true if requests to the name are checked for linearizability. That requires a quorum and a worker
   * that doesn't stop with its node.
   */
  private isRecorded(name: string): boolean {
    return this.registrations.typeOf(name) === 'Once' && !MORTAL_TYPES.includes(this.kindOf(name, 'Once'));
  }

  private unregister(): void {
    const node = this.anyNode();
    const name = this.registrations.any();
    if (!node || name === undefined) return;
    const concluded = [this.registrations.unregisterBegan(name)];
    if (this.isRecorded(name)) concluded.push(this.names.unregister(name, node.key));
    const what = `unregister ${name} from ${node.key}`;
    const operation = { what, node, timeoutMs: REGISTER_MS, isLogged: true };
    this.operations.follow(operation, node.kernel.unregister(name), all(concluded));
  }

  private load(): void {
    const { swarm } = this;
    if (!this.loading) return;
    swarm.scheduler.schedule(swarm.now + LOAD_EVERY_MS * (0.5 + swarm.random()), () => this.load());
    this.callAny(undefined);
    const writer = this.ledgers && swarm.random() < WRITES_PER_CALL && this.anyNode();
    if (writer) this.ledgers.write(writer);
  }

  private callAny(slowMs: number | undefined): void {
    const node = this.anyNode();
    const name = this.registrations.any();
    if (node && name !== undefined) this.call(node, name, slowMs);
  }

  /**
   * Starts a slow handler on one of the node's workers, so that the node can be paused in the middle of it.
   */
  private occupy(node: SimulatedNode, ms: number): void {
    const here = this.registrations.names.filter((name) =>
      this.swarm.activations.running.get(name)?.has(node.key),
    );
    const name = here[Math.floor(this.swarm.random() * here.length)];
    const caller = this.anyNode();
    if (name !== undefined && caller) this.call(caller, name, ms);
  }

  /** Calls a worker. If `slowMs` is set, the handler takes that long. */
  private call(node: SimulatedNode, name: string, slowMs: number | undefined): void {
    const { swarm, registrations } = this;
    const isOnce = registrations.typeOf(name) === 'Once';
    const token = `token ${++this.token}`;
    const isSlow = slowMs !== undefined;
    const slow = isOnce ? { token, ms: slowMs } : slowMs;
    const message = isSlow ? { pattern: 'slow', data: slow } : { pattern: 'add', data: token };
    const work = node.kernel.call(name, { ...message, timeoutMs: undefined, chain: [] });
    const operation = {
      what: `call ${message.pattern} ${name} from ${node.key}`,
      node,
      timeoutMs: CALL_MS,
      isLogged: isSlow,
    };
    const concluded = this.isRecorded(name) ? this.names.add(name, node.key, token) : undefined;
    const isKnown = this.surelyKnows(node, name);
    this.operations.follow(operation, work, (error, answer) => {
      concluded?.(error, answer);
      if (error) swarm.activations.failed(token, error);
      if (
        isKnown &&
        error instanceof WorkerNotFoundError &&
        registrations.expectedStateOf(name) === 'present'
      )
        this.violations.push(`P4: ${operation.what}, ${token}, at ${swarm.now.toFixed(0)}: ${String(error)}`);
      if (error || !isOnce) return;
      if ((answer as FencedAnswer).token === token)
        swarm.fences.accepted(name, answer as FencedAnswer, node.key);
      else this.violations.push(`${operation.what}, ${token}, got the answer ${JSON.stringify(answer)}`);
    });
  }

  /**
   * Returns true if the node must be able to find the name: it's definitely registered, the node has seen
   * that registration, and all partitions have healed.
   */
  private surelyKnows(node: SimulatedNode, name: string): boolean {
    const { registrations, seen } = this;
    const fences = seen.get(node) ?? new Map<string, number>();
    seen.set(node, fences);
    const shown = isUp(node.kernel) ? node.kernel.lookup(name)?.fence : undefined;
    const newest = Math.max(shown ?? 0, fences.get(name) ?? 0);
    fences.set(name, newest);
    if (!this.cutOffNodes || registrations.expectedStateOf(name) !== 'present') return false;
    if (this.cutOffNodes.mayMiss(node, name)) return false;
    return newest >= registrations.fenceOf(name);
  }

  /** Returns a random node that isn't paused or leaving. */
  private anyNode(): SimulatedNode | undefined {
    const candidates = this.disruptions.staying.filter(({ pausedAt }) => pausedAt === undefined);
    return candidates[Math.floor(this.swarm.random() * candidates.length)];
  }
}

type Concluded = (error: SwarmError | undefined, value: unknown) => void;

function all(listeners: readonly Concluded[]): Concluded {
  return (error, value) => {
    for (const listener of listeners) listener(error, value);
  };
}
