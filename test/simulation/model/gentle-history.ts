// Gentle runs lose at most one node at a time, and their partitions heal before any node is suspected. They
// check the guarantees for `ring()`, both continuously and at rest.
import { KernelNode } from '../../../lib/kernel/assembly/kernel-node.js';
import { PublishReceipt } from '../../../lib/kernel/groups/publish-receipt.js';
import { SwarmError, WorkerNotFoundError } from '../../../lib/common/errors/index.js';
import { seededRandom } from '../../../lib/common/runtime/virtual-runtime.js';
import { MIXED_TYPES, MORTAL_TYPES, PINNED_COUNTER, registerAny, VERSATILE } from '../harness/mixture.js';
import { pinnedWorker, type StartPlan } from '../harness/simulated-worker.js';
import { isUp, type SimulatedNode, type SimulatedSwarm } from '../harness/simulated-swarm.js';
import type { ExpectedState } from '../harness/registrations.js';
import { differences } from '../harness/swarm-at-rest.js';
import { Groups } from './groups.js';
import { plans, type Plan, type Step, type Weights } from './plan.js';
import { Quiescence, TRUE_WITHIN_MS } from './quiescence.js';
import { ShownFences } from './shown-fences.js';
import { areStatesReplicated, countIn } from '../harness/state-histories.js';
import { FormerMemberRows } from './former-member-rows.js';

const WEIGHTS = {
  register: 180,
  'register slowly': 36,
  'register a start that throws': 12,
  'register a start that hangs': 1,
  'register a handoff': 18,
  'register on all nodes': 12,
  'register locally on two nodes': 24,
  unregister: 60,
  call: 84,
  'call a slow handler': 12,
  'call a handler that throws': 6,
  'call one that fails': 6,
  cast: 18,
  'join a group': 30,
  'leave a group': 12,
  publish: 18,
  start: 30,
  crash: 12,
  'crash after a registration': 9,
  drain: 9,
  'break a link': 30,
  'cut for a moment': 18,
};

export type GentleKind = keyof typeof WEIGHTS;

/** Returns a generator of gentle plans. Fewer names mean more contention. */
export function gentlePlansOf(
  nodes: readonly number[],
  names: readonly number[],
  more: Partial<Weights<GentleKind>> = {},
): ReturnType<typeof plans<GentleKind>> {
  return plans<GentleKind>({ weights: { ...WEIGHTS, ...more }, nodes, names, longestPauseMs: 400 });
}

/** The timeouts that simulated kernels are configured with. An operation that takes longer violates P7. */
const REGISTER_MS = 10_000;
const CALL_MS = 5_000;
const STOP_MS = 25_000;
const MOVE_MS = 5_000;
/** Maximum time from a failed move to the next attempt. */
const NEXT_MOVE_MS = 3_000;
const LONGEST_NOTICE_MS = 5_000;
/** Tolerance for a deadline timer that runs after other tasks scheduled for the same instant. */
const SLACK_MS = 50;
/**
 * Time after the last step within which the cluster must come to rest. It covers failure detection, a long
 * handler, a hanging handoff, and a registry repair.
 */
const REST_MS = 40_000;
/** Interval between checks for whether the cluster is at rest. */
const LOOK_EVERY_MS = 250;
/** Minimum time between two crashes or shutdowns, because P4 covers only one node loss at a time. */
const LOSS_PAUSE_MS = 5_000;
/**
 * Minimum time between two partitions of the same pair of nodes, which lets them link and exchange frames
 * again.
 */
const CUT_PAUSE_MS = 6_000;
/** A longer limit for runs with a hanging start or move, which times out late and is retried with backoff. */
const REST_AFTER_HANG_MS = 110_000;

/** One in this many slow handlers never returns. */
const HANGS_ONE_IN = 16;
/** One in this many messages goes to any name, registered or not. */
const STRAYS_ONE_IN = 9;

const QUEUES_AT_REST = [
  'starts',
  'restarts',
  'moves',
  'arrivals',
  'conflicts',
  'questions',
  'waitingForAcks',
  'unsettledDead',
  'waitingForNames',
  'calls',
  'multiCalls',
  'parkedMessages',
] as const;

/** Runs a gentle plan and records any violated guarantees. */
export class GentleHistory {
  readonly violations: string[] = [];
  private readonly expectedStates = new Map<string, ExpectedState>();
  /** The names whose last acknowledged operation was a registration. */
  private readonly registered = new Set<string>();
  private readonly pending = new Map<
    object,
    { readonly what: string; readonly node: SimulatedNode | undefined }
  >();
  /** The number of pending operations on each name. */
  private readonly inFlight = new Map<string, number>();
  private readonly overlapping = new Set<string>();
  private lastLossAt = -Infinity;
  private readonly cutAt = new Map<string, number>();
  private token = 0;
  /** Names whose workers refuse to move. */
  private readonly refusingToMove = new Set<string>();
  /** For each name, the virtual time until which slow handlers may delay a move or its retry. */
  private readonly slowUntil = new Map<string, number>();
  /** For each name, the virtual time until which queued slow handlers may be running. */
  private readonly busyUntil = new Map<string, number>();
  /** Names whose starts always fail. If a node crashes during the first start, other nodes retry it. */
  private readonly neverStarts = new Set<string>();
  /** Names with a handler that hangs. */
  private readonly hanging = new Set<string>();
  private hangs = false;

  private random: () => number;
  private readonly groups: Groups;
  private readonly fences: ShownFences;
  private readonly formerMembers: FormerMemberRows;

  constructor(
    private readonly swarm: SimulatedSwarm,
    private readonly plan: Plan<GentleKind>,
    private readonly trueWithinMs = TRUE_WITHIN_MS,
    /** True to use a mix of node options and worker types. */
    private readonly isMixed = false,
    /** True if workers depend on a database that is sometimes down. */
    private readonly hasOutages = false,
  ) {
    this.random = seededRandom(plan.seed);
    this.groups = new Groups(swarm);
    this.fences = new ShownFences(swarm);
    this.formerMembers = new FormerMemberRows(swarm, trueWithinMs);
  }

  async run(): Promise<void> {
    const { swarm, plan, violations } = this;
    for (let i = 0; i < plan.nodes; i++) this.boot();
    if (this.random() < 0.8) await swarm.advance(1_500);
    for (const step of plan.steps) {
      this.random = seededRandom(step.choice);
      this.perform(step);
      await swarm.advance(step.pauseMs);
      this.checkNow();
    }
    swarm.network.heal();
    swarm.losesFrames = false;
    // Add a node that can host every type, so that no worker is left waiting for an eligible node.
    if (this.isMixed) this.watchBoot(swarm.boot(undefined, VERSATILE));
    await this.comeToRest();
    violations.push(
      ...swarm.activations.violations,
      ...swarm.states.violations,
      ...this.fences.violations,
      ...this.formerMembers.violations,
    );
  }

  private async comeToRest(): Promise<void> {
    const { swarm } = this;
    const until = swarm.now + (this.hangs || this.hasOutages ? REST_AFTER_HANG_MS : REST_MS);
    const quiescence = new Quiescence(swarm, this.trueWithinMs);
    let unrest: readonly string[];
    do {
      await swarm.advance(LOOK_EVERY_MS);
      this.checkNow();
      const busy = [...this.underWay, ...this.unfinishedWork()];
      const wrong = busy.length === 0 || swarm.now >= until ? this.currentViolations() : [];
      quiescence.check(busy, wrong);
      unrest = [...busy, ...wrong];
    } while (unrest.length > 0 && swarm.now < until);
    this.violations.push(...unrest, ...quiescence.violations);
    const [first] = swarm.alive;
    if (first) await this.checkNames(first);
  }

  /** Checks the invariants that must hold at all times. */
  private checkNow(): void {
    this.fences.check(this.expectedStates.keys());
    this.formerMembers.check();
    for (const name of this.expectedStates.keys()) this.swarm.activations.checkSingle(name);
  }

  private perform({ kind, choice }: Step<GentleKind>): void {
    const node = this.anyNode();
    const name = this.anyName();
    const target = this.targetFor(name, choice);
    const steps: Record<GentleKind, () => void> = {
      register: () => this.register(node, name, {}),
      'register slowly': () => this.register(node, name, { takesMs: Math.floor(this.random() * 800) }),
      'register a start that throws': () => this.register(node, name, { throws: true }),
      'register a start that hangs': () => this.register(node, name, { takesMs: 'hang' }),
      'register a handoff': () => this.register(node, name, { handoff: this.anyHandoff() }),
      'register on all nodes': () => this.race(name),
      'register locally on two nodes': () => this.registerLocalRace(name),
      unregister: () => this.unregister(node, name),
      call: () => this.call(node, target, this.random() < 0.2 ? 'slow-add' : 'add'),
      'call a slow handler': () =>
        choice % HANGS_ONE_IN === 0 ? this.callHanging(node, target) : this.call(node, target, 'slow'),
      'call a handler that throws': () => this.call(node, target, 'fail'),
      'call one that fails': () => this.call(node, target, 'breakDown'),
      cast: () => this.cast(node, target),
      'join a group': () => this.changeGroup(node, name, 'join'),
      'leave a group': () => this.changeGroup(node, name, 'leave'),
      publish: () => this.publish(node),
      start: () => this.boot(),
      crash: () => this.loseNode((victim) => this.crash(victim)),
      'crash after a registration': () => this.loseNode((victim) => this.crashAfterRegistering(victim)),
      drain: () => this.loseNode((victim) => this.drain(victim)),
      'break a link': () => this.breakLink(),
      'cut for a moment': () => this.cutForAMoment(),
    };
    steps[kind]();
  }

  private boot(): void {
    const { swarm, plan } = this;
    if (swarm.alive.length >= plan.nodes + 2) return;
    const old = swarm.nodes.filter(
      ({ alive, key }) => !alive && !swarm.alive.some((node) => node.key === key),
    );
    const port = old.length > 0 && this.random() < 0.5 ? Number(old[0]!.key.split(':')[1]) : undefined;
    this.watchBoot(swarm.boot(port));
  }

  private watchBoot({ started, node }: ReturnType<SimulatedSwarm['boot']>): void {
    this.watch(`boot ${node.key}`, node, started, 60_000);
  }

  /** Removes one node, if the cluster has had time to recover from the previous loss. */
  private loseNode(how: (victim: SimulatedNode) => void): void {
    const { swarm } = this;
    const victims = swarm.alive.filter(({ kernel }) => isUp(kernel));
    if (victims.length < 3 || swarm.now - this.lastLossAt < LOSS_PAUSE_MS || !areStatesReplicated(swarm))
      return;
    this.lastLossAt = swarm.now;
    const victim = victims[Math.floor(this.random() * victims.length)];
    if (victim) how(victim);
  }

  private crash(victim: SimulatedNode, losesInFlight = false): void {
    const { activations } = this.swarm;
    for (const name of this.expectedStates.keys())
      if (activations.nodesOf(name).includes(victim.key)) this.groups.nodeDies(name);
    this.endWith(victim, MORTAL_TYPES);
    // A pinned object isn't notified when it's unregistered, and the caller won't get a reply either.
    for (const { what, node } of this.pending.values())
      if (node === victim && what.startsWith('unregister')) activations.stateMayBeLost(nameIn(what));
    this.swarm.crash(victim, losesInFlight);
  }

  private drain(victim: SimulatedNode): void {
    const pinned = this.endWith(victim, [PINNED_COUNTER]);
    // As in Kubernetes, a leaving node may keep receiving calls for a while.
    const noticeMs = this.random() < 0.5 ? this.random() * LONGEST_NOTICE_MS : 0;
    this.swarm.onHopelessMove(victim, (name, type) => type === 'Temporary' && this.stateUncertain(name));
    const stopped = this.swarm.stop(victim, noticeMs).then(({ left }) => {
      // Pinned objects keep counting calls until the node is gone.
      for (const name of pinned) this.swarm.activations.stateMayBeLost(name);
      for (const { name, type } of left) if (type === 'Temporary') this.stateUncertain(name);
    });
    this.track(stopped, `stop ${victim.key}`, STOP_MS, victim);
  }

  /** Records that the node's workers of these types stop with it, unless they're already moving. */
  private endWith(victim: SimulatedNode, types: readonly string[]): string[] {
    const { swarm, expectedStates } = this;
    const ended = [...expectedStates.keys()].filter((name) =>
      swarm.ownRows(name).some((row) => row.node === victim.key && types.includes(row.type)),
    );
    for (const name of ended) {
      swarm.activations.stateMayBeLost(name);
      if (expectedStates.get(name) === 'present')
        expectedStates.set(name, swarm.ownRows(name).length === 1 ? 'absent' : 'unknown');
    }
    return ended;
  }

  /** Crashes a node right after a registration is acknowledged, when the fewest nodes know about it. */
  private crashAfterRegistering(victim: SimulatedNode): void {
    const { swarm } = this;
    const crash = (): void => {
      if (victim.alive) this.crash(victim, true);
    };
    // Let this instant's tasks finish first, because a process is never killed in the middle of a tick.
    this.register(victim, this.anyName(), {}, () => swarm.scheduler.schedule(swarm.now, crash));
  }

  private breakLink(): void {
    const [a, b] = this.twoNodes();
    if (!a || !b) return;
    this.swarm.log(`break the link ${a.key} ${b.key}`);
    this.swarm.network.breakLink(a.key, b.key);
  }

  /** Partitions two nodes too briefly for a suspicion. Data sent in the meantime arrives afterward. */
  private cutForAMoment(): void {
    const { swarm } = this;
    const [a, b] = this.twoNodes();
    if (!a || !b) return;
    // Repeated partitions of the same pair could add up to a suspicion, which gentle runs don't cover.
    const pair = [a.key, b.key].sort().join(' ');
    if (swarm.now - (this.cutAt.get(pair) ?? -Infinity) < CUT_PAUSE_MS) return;
    this.cutAt.set(pair, swarm.now);
    swarm.log(`cut ${a.key} ${b.key}`);
    swarm.network.cut(a.key, b.key);
    swarm.scheduler.schedule(swarm.now + this.random() * 1_200, () => {
      swarm.log(`heal ${a.key} ${b.key}`);
      swarm.network.healBetween(a.key, b.key);
    });
  }

  private register(
    node: SimulatedNode | undefined,
    name: string,
    plan: StartPlan,
    afterwards: () => void = () => undefined,
  ): void {
    if (!node) return;
    const before = this.expectedStates.get(name) ?? 'absent';
    if (before !== 'present') this.groups.forget(name);
    this.hangs ||= plan.takesMs === 'hang';
    if (plan.handoff && plan.handoff !== 'restarts' && plan.handoff !== 'slow') this.refusingToMove.add(name);
    if (plan.throws || plan.takesMs === 'hang') this.neverStarts.add(name);
    this.expectedStates.set(name, 'unknown');
    const type = this.anyType();
    this.watch(
      `register ${name}${type === 'Counter' ? '' : `, a ${type},`} ${JSON.stringify(plan)} from ${node.key}`,
      node,
      registerAny(this.swarm, node, name, type, plan),
      REGISTER_MS,
      (error) => {
        // An earlier registration of the name may have had a start that throws.
        if (!error) this.neverStarts.delete(name);
        if (!error) this.registered.add(name);
        const mayBeGone = MORTAL_TYPES.includes(type) && !this.hasStableNode(name);
        if (!error) this.operationDecides(name, mayBeGone ? 'unknown' : 'present');
        else if (error.code === 'ERR_SWARM_WORKER_START')
          this.operationDecides(name, before === 'absent' ? 'absent' : 'unknown');
        else this.expectedStates.set(name, 'unknown');
        afterwards();
      },
    );
  }

  /** Returns false if the worker's host has crashed or started leaving, possibly before the reply arrived. */
  private hasStableNode(name: string): boolean {
    const homes = new Set(this.swarm.ownRows(name).map(({ node }) => node));
    return this.swarm.alive.some(({ key, kernel }) => homes.has(key) && isUp(kernel));
  }

  private race(name: string): void {
    for (const node of this.swarm.alive) this.register(node, name, {});
  }

  private registerLocalRace(name: string): void {
    for (const node of this.twoNodes()) {
      if (!node) continue;
      this.stateUncertain(name);
      const { definition, instance } = pinnedWorker(node.key, name);
      const work = node.kernel.registerLocal(name, definition, instance);
      this.watch(`registerLocal ${name} on ${node.key}`, node, work, REGISTER_MS);
    }
  }

  private unregister(node: SimulatedNode | undefined, name: string): void {
    if (!node) return;
    this.expectedStates.set(name, 'unknown');
    this.groups.forget(name);
    this.swarm.activations.unregisterRequested(name);
    this.watch(
      `unregister ${name} from ${node.key}`,
      node,
      this.swarm.states.ending(name, node.kernel.unregister(name)),
      REGISTER_MS,
      (error) => {
        this.swarm.activations.stateMayBeLost(name);
        this.groups.forget(name);
        if (!error) this.registered.delete(name);
        if (!error) this.operationDecides(name, 'absent');
      },
    );
  }

  private call(
    node: SimulatedNode | undefined,
    name: string,
    pattern: 'add' | 'slow-add' | 'slow' | 'fail' | 'breakDown',
  ): void {
    if (!node) return;
    const token = `token ${++this.token}`;
    const slowMs = Math.floor(this.random() * (pattern === 'slow' ? 8_000 : 0));
    const { now } = this.swarm;
    const busyUntil = Math.max(now, this.busyUntil.get(name) ?? 0) + slowMs;
    this.busyUntil.set(name, busyUntil);
    if (busyUntil - now > MOVE_MS) this.slowUntil.set(name, busyUntil + CALL_MS + NEXT_MOVE_MS);
    const data = pattern === 'slow' ? slowMs : token;
    const call = { pattern, data, timeoutMs: undefined, chain: [] };
    this.swarm.messageSent(token, node, name, CALL_MS);
    const what = `call ${pattern} ${name} from ${node.key}`;
    // A worker that exceeds its restart limit stops for good.
    if (pattern === 'breakDown') this.stateUncertain(name);
    const isTemporary = isUp(node.kernel) && node.kernel.lookup(name)?.type === 'Temporary';
    const answered = node.kernel.call(name, call).then((answer) => this.swarm.states.answered(answer));
    this.watch(what, node, answered, CALL_MS, (error) => {
      if (error) this.swarm.activations.failed(token, error);
      if (!error && pattern.endsWith('add')) this.swarm.activations.acknowledged(token, name);
      if (!error && pattern === 'breakDown' && isTemporary) this.operationDecides(name, 'absent');
    });
  }

  /**
   * Calls a handler that hangs. The worker then can't reply or move, and is left behind if its node shuts
   * down.
   */
  private callHanging(node: SimulatedNode | undefined, name: string): void {
    if (!node) return;
    this.hangs = true;
    this.hanging.add(name);
    this.refusingToMove.add(name);
    this.stateUncertain(name);
    const call = { pattern: 'hang', data: undefined, timeoutMs: undefined, chain: [] };
    this.watch(`call hang ${name} from ${node.key}`, node, node.kernel.call(name, call), CALL_MS);
  }

  private stateUncertain(name: string): void {
    this.expectedStates.set(name, 'unknown');
    this.groups.forget(name);
  }

  private cast(node: SimulatedNode | undefined, name: string): void {
    if (!node || !isUp(node.kernel)) return;
    const token = `token ${++this.token}`;
    this.swarm.messageSent(token, node, name, Infinity);
    this.sendUnanswered(node, `cast ${token} to ${name}`, () =>
      node.kernel.cast(name, { pattern: 'note', data: token }),
    );
  }

  private changeGroup(node: SimulatedNode | undefined, name: string, change: 'join' | 'leave'): void {
    if (!node) return;
    const group = this.groups.any(this.random);
    const work = change === 'join' ? node.kernel.joinGroup(group, name) : node.kernel.leaveGroup(group, name);
    const concluded = this.groups.changeBegan(group, name, change);
    const wasPresent = this.expectedStates.get(name) === 'present';
    this.watch(`${change} ${group} ${name} from ${node.key}`, node, work, REGISTER_MS, (error) => {
      concluded(error);
      // If the name joins a group during a start that fails, both the worker and its membership are gone.
      if (!wasPresent || this.expectedStates.get(name) !== 'present') this.groups.forget(name);
    });
  }

  /** Publishes to a group. Each member must receive the message at most once. */
  private publish(node: SimulatedNode | undefined): void {
    if (!node || !isUp(node.kernel)) return;
    const group = this.groups.any(this.random);
    const token = `token ${++this.token}`;
    this.sendUnanswered(node, `publish ${token} to ${group}`, () =>
      node.kernel.publish(group, 'hear', token),
    );
  }

  /** Sends a cast or publish, which must never throw. */
  private sendUnanswered({ key }: SimulatedNode, message: string, work: () => void): void {
    const what = `${message} from ${key}`;
    this.swarm.log(what);
    try {
      work();
    } catch (error) {
      this.swarm.log(`  ${what}: ${String(error)}`);
      this.violations.push(`losses: ${what} threw ${String(error)}`);
    }
  }

  /** Sets the name's expected final state, unless another operation on the name overlapped with this one. */
  private operationDecides(name: string, expected: ExpectedState): void {
    this.expectedStates.set(name, this.overlapping.has(name) ? 'unknown' : expected);
  }

  private watch(
    what: string,
    node: SimulatedNode,
    work: Promise<unknown>,
    timeoutMs: number,
    ended: (error: SwarmError | undefined) => void = () => undefined,
  ): void {
    const name = nameIn(what);
    const others = this.inFlight.get(name) ?? 0;
    if (others > 0) this.overlapping.add(name);
    this.inFlight.set(name, others + 1);
    const conclude = (error: SwarmError | undefined): void => {
      ended(error);
      const left = (this.inFlight.get(name) ?? 1) - 1;
      this.inFlight.set(name, left);
      if (left === 0) this.overlapping.delete(name);
    };
    if (!what.startsWith('boot')) this.swarm.log(what);
    this.track(
      work.then(
        () => {
          this.swarm.log(`  ${what}: ok`);
          conclude(undefined);
        },
        (error: unknown) => {
          if (!(error instanceof SwarmError))
            this.violations.push(`P7: ${what} failed with ${String(error)}`);
          this.swarm.log(`  ${what}: ${String(error)}`);
          conclude(error as SwarmError);
        },
      ),
      what,
      timeoutMs,
      node,
    );
  }

  private track(work: Promise<unknown>, what: string, timeoutMs: number, node?: SimulatedNode): void {
    const { swarm } = this;
    const began = swarm.now;
    let settled = false;
    const key = {};
    this.pending.set(key, { what, node });
    const ended = (): void => {
      settled = true;
      this.pending.delete(key);
      if (swarm.now - began > timeoutMs + SLACK_MS)
        this.violations.push(`P7: ${what} took ${swarm.now - began} ms`);
    };
    work.then(ended, ended);
    swarm.scheduler.schedule(began + timeoutMs + SLACK_MS, () => {
      // A crashed process can't reply.
      if (!settled && (node?.alive ?? true))
        this.violations.push(`P7: ${what} has not ended after ${timeoutMs} ms`);
    });
  }

  /** The pending operations, excluding those on crashed nodes. */
  private get underWay(): string[] {
    const open = [...this.pending.values()].filter(({ node }) => node?.alive ?? true);
    return open.map(({ what }) => `P7: ${what} is still under way`);
  }

  /** Describes the work that is still pending inside the nodes. */
  private unfinishedWork(): string[] {
    const { alive } = this.swarm;
    const found = alive.flatMap(({ kernel, key }) => (isUp(kernel) ? [] : [`membership: ${key} is not up`]));
    if (found.length > 0) return found;
    for (const { kernel, key } of alive) {
      const members = kernel.nodes();
      const up = members.filter(({ status }) => status === 'up').length;
      if (up !== alive.length) found.push(`membership: ${key} sees ${up} of ${alive.length} nodes up`);
      // If a leaving node's last frame was lost in a partition, it counts as leaving until it's suspected.
      else if (members.length > up)
        found.push(`membership: ${key} waits for the end of ${members.length - up} that leave`);
      const { queues, self, transport, pausing, moves } = kernel.inspect();
      if (pausing > 0) found.push(...this.suspendedWorkers(kernel, key));
      // A direct link will soon replace the relayed link, which fails any calls in flight over the relay.
      for (const { peer, via } of transport.links)
        if (via !== undefined) found.push(`at rest ${key} reaches ${peer} by way of ${via}`);
      const stuckHere = [...this.hanging].filter((name) => kernel.lookup(name)?.node === self.id).length;
      const onlyStuckMove = moves.every(({ name }) => this.hanging.has(name));
      const receipts = this.stuckReceipts(kernel);
      for (const queue of QUEUES_AT_REST) {
        // The swarm keeps trying to move a hanging worker.
        if (queue === 'moves' && onlyStuckMove && (queues[queue] ?? 0) <= stuckHere) continue;
        if (queues[queue] !== (receipts[queue] ?? 0))
          found.push(`at rest ${key} still has ${queue}: ${queues[queue]}`);
      }
    }
    return found;
  }

  /** Counts the publishes that can't be confirmed, because they're queued behind a member's hanging handler. */
  private stuckReceipts(kernel: SimulatedNode['kernel']): Record<string, number> {
    if (!(kernel instanceof KernelNode) || ![...this.hanging].some((name) => kernel.lookup(name))) return {};
    const { groups, router } = kernel['assembly']!;
    return {
      multiCalls: [...groups['pending'].values()].filter((one) => one instanceof PublishReceipt).length,
      calls: [...router['remote'].sent].filter(({ kind, name }) => kind === 'cast' && this.hanging.has(name))
        .length,
    };
  }

  /** Describes the workers that are registered and could run, but aren't running. */
  private suspendedWorkers(kernel: SimulatedNode['kernel'], key: string): string[] {
    return [...this.expectedStates.keys()]
      .filter((name) => !this.neverStarts.has(name) && kernel.explain(name).status === 'parked')
      .map((name) => `P4: at rest ${key} has "${name}", which waits for its next start`);
  }

  /** Returns the violations visible in the nodes' own state. Only meaningful when nothing is pending. */
  private currentViolations(): string[] {
    const { alive } = this.swarm;
    const found: string[] = [];
    for (const { kernel, key } of alive) {
      const ids = new Set(kernel.nodes().map(({ id }) => id));
      for (const { name, node } of kernel.rows({}))
        if (!ids.has(node)) found.push(`${key} has "${name}" on ${node}, which is no member`);
    }
    return [...found, ...differences(alive), ...this.groups.violations(), ...this.rowMismatches()];
  }

  /** Reports rows without a worker, workers without a row, and misplaced workers. */
  private rowMismatches(): string[] {
    const kernel = this.swarm.alive[0]?.kernel;
    if (!kernel) return [];
    const found: string[] = [];
    for (const name of this.expectedStates.keys()) {
      const row = kernel.lookup(name);
      const lives = this.swarm.activations.nodesOf(name).length;
      const { misplaced, reason, pinned } = kernel.explain(name);
      if (row && !pinned && lives !== 1) found.push(`"${name}" has a row and lives on ${lives} nodes`);
      if (!row && lives > 0) found.push(`"${name}" has no row and lives on ${lives} nodes`);
      if (!row || this.refusingToMove.has(name)) continue;
      if (this.swarm.now < (this.slowUntil.get(name) ?? 0)) continue;
      if (misplaced) found.push(`"${name}" is misplaced: ${reason}`);
    }
    return found;
  }

  /** Checks P4 and P5 for every name. */
  private async checkNames({ kernel }: SimulatedNode): Promise<void> {
    const { swarm, violations } = this;
    const totals: Array<Promise<unknown>> = [];
    for (const [name, expected] of this.expectedStates) {
      const row = kernel.lookup(name);
      if (expected === 'present' && !row) violations.push(`P4: "${name}" was registered and is gone`);
      if (expected === 'absent' && kernel.explain(name).status !== 'unknown')
        violations.push(`"${name}" had ended and is back`);
      if (kernel.explain(name).status === 'unknown' && swarm.activations.minTotal(name) > 0)
        violations.push(`P9: "${name}" is gone with its acknowledged additions`);
      // Objects of this type have no counter.
      if (!row || row.type === 'Pinned' || this.hanging.has(name)) continue;
      // A slow handler may still be running after its caller has timed out.
      const call = { pattern: 'total', data: undefined, timeoutMs: 15_000, chain: [] };
      const compare = (answer: unknown): void => {
        swarm.states.answered(answer);
        const [total, owed] = [countIn(answer), swarm.activations.minTotal(name)];
        if (total < owed) violations.push(`P5: "${name}" counts ${total} of ${owed} acknowledged additions`);
      };
      const complain = (error: unknown): void => {
        // The node that unregistered the name may have crashed before the reply, while the worker was still
        // busy.
        if (expected !== 'present' && error instanceof WorkerNotFoundError) return;
        violations.push(`P3: "${name}" does not answer: ${String(error)}`);
      };
      totals.push(kernel.call(name, call).then(compare, complain));
    }
    await swarm.settle(Promise.all(totals));
  }

  private anyName(): string {
    return `name-${Math.floor(this.random() * this.plan.names)}`;
  }

  /** Returns the name to send a message to. Most names are free, and a message to one of them checks little. */
  private targetFor(name: string, choice: number): string {
    const isContended = (this.inFlight.get(name) ?? 0) > 0;
    if (!this.plan.hasStateLoad || isContended || choice % STRAYS_ONE_IN === 0) return name;
    return [...this.registered][Math.floor(choice / STRAYS_ONE_IN) % this.registered.size] ?? name;
  }

  private anyType(): string {
    return (this.isMixed && MIXED_TYPES[Math.floor(this.random() * MIXED_TYPES.length)]) || 'Counter';
  }

  private anyHandoff(): NonNullable<StartPlan['handoff']> {
    const all = ['throws', 'hangs', 'ignores', 'restarts', 'end-throws', 'end-hangs', 'slow'] as const;
    return all[Math.floor(this.random() * all.length)] ?? 'slow';
  }

  private anyNode(): SimulatedNode | undefined {
    const { alive } = this.swarm;
    return alive[Math.floor(this.random() * alive.length)];
  }

  private twoNodes(): [SimulatedNode | undefined, SimulatedNode | undefined] {
    const a = this.anyNode();
    const others = this.swarm.alive.filter((node) => node !== a);
    return [a, others[Math.floor(this.random() * others.length)]];
  }
}

/** Extracts the worker name from an operation's description. */
function nameIn(what: string): string {
  return /\bname-\d+/.exec(what)?.[0] ?? '';
}
