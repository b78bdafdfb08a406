// Every node reads, writes, ends, and recreates lists, while faults hit just before, during, and just after an ending.
// A reply shows exactly the writes since the last ending, and an ended worker leaves no data in the database.
import { inspect } from 'node:util';
import { staticQuorumRing } from '../../../lib/kernel/distribution/index.js';
import { describeAnomaly, endingAnomaliesOf, unfinishedIn } from '../../support/endings/endings.checker.js';
import { describeOperation, type List } from '../../support/endings/operation.interface.js';
import {
  EndingLists,
  ENDINGS,
  INCARNATION,
  LONGEST_REMINDER_MS,
  type Request,
} from '../harness/ending-lists.js';
import { type Fault, FAULTS, Faults, type Repair } from '../harness/faults.js';
import { COLLECTION_LEDGER, PLAIN_LEDGER } from '../harness/ledger-forms.js';
import { advanceUntil, haveRecovered } from '../harness/recovery.js';
import { isUp, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const ROUNDS = 3;
/** Each round has new names, because a failed ending can explain one loss at any later time. */
const NAMES_PER_ROUND = 5;
/** The load ends only this many of a round's names, so that no second ending hides what happened to the others. */
const BUSY_NAMES = 2;
const LOAD: readonly Request[] = ['append', 'append', 'slowAppend', 'read', 'read', 'peek'];
/** `unregister` has the most paths: the worker may be local, remote, asleep, moving, or without a host. */
const WEIGHTED_ENDINGS: readonly Request[] = [
  ...ENDINGS,
  'unregister',
  'unregister',
  'unregister',
  'stopLater',
];
const CALL_EVERY_MS = 40;
const ENDING_SHARE = 0.15;
const IDLE_MS = 60;
/** From well below the failure detection time to well above it. */
const FAULT_MS = [300, 2_000, 3_500, 4_000, 5_000, 9_000];
/** About as long as the statements and frames of an ending take. */
const ENDING_MS = 15;
const PATIENT_MS = 30_000;
/** Time until a new node counts toward a quorum. */
const COUNTS_AFTER_MS = 4_000;
/** Allows for the backoff of statements and reminders after an outage. */
const RECOVERED_WITHIN_MS = 15_000;
const QUORUM = staticQuorumRing({ size: 2 });

/** `forget` pauses a host, unregisters its workers from another node, and restarts that node. */
export type EndingFault = Fault | 'forget';

const SINGLE_FAULTS: readonly EndingFault[] = ['crash', 'pause', 'join', 'leave'];
/** The faults that end an activation without its knowledge, or at any statement, are the most likely. */
const STORE_FAULTS: readonly EndingFault[] = [
  ...FAULTS,
  'crash',
  'crash',
  'partition',
  'pause',
  'forget',
  'forget',
];
const FAULTS_OF = {
  replicas: [...SINGLE_FAULTS, 'pause', 'forget'],
  store: STORE_FAULTS,
  quorum: [...SINGLE_FAULTS, 'partition'],
} satisfies Record<string, readonly EndingFault[]>;

export type EndingSetup = keyof typeof FAULTS_OF;
export const ENDING_SETUPS = Object.keys(FAULTS_OF) as EndingSetup[];

export interface EndingOptions {
  /** Defaults to all faults that the setup must survive. */
  readonly faults?: readonly EndingFault[] | undefined;
  /** Defaults to all ways to end a worker. */
  readonly endings?: readonly Request[] | undefined;
}

export interface EndingOutcome extends Outcome {
  /** The number of incarnations that callers saw. */
  readonly incarnations: number;
}

export async function endings(
  seed: number,
  setup: EndingSetup,
  { faults = FAULTS_OF[setup], endings: requests = WEIGHTED_ENDINGS }: EndingOptions = {},
): Promise<EndingOutcome> {
  const hasStore = setup === 'store';
  const hasCollections = seed % 5 === 0;
  const options = {
    retryCalls: seed % 4 > 0,
    idleMs: hasStore && seed % 3 === 0 ? IDLE_MS : undefined,
    strategy: setup === 'quorum' ? QUORUM : undefined,
  };
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    seed,
    hasDatabase: hasStore,
    canSuspend: hasStore,
    definitions: (app) => lists.definitions(app, options),
  });
  const lists = new EndingLists(swarm, hasCollections ? COLLECTION_LEDGER : PLAIN_LEDGER);
  swarm.log(`${setup}: ${JSON.stringify({ ...options, strategy: undefined, hasCollections })}`);
  const outcome = await outcomeOf(swarm, new EndingRun(swarm, lists, setup, hasStore, faults, requests));
  const seen = lists.operations.flatMap(({ reply }) => (reply as List | undefined)?.incarnation ?? []);
  return { ...outcome, incarnations: new Set(seen).size };
}

class EndingRun {
  private readonly size: number;
  private readonly faults: Faults;
  private readonly found: string[] = [];
  /** The names of all rounds so far. */
  private readonly names: string[] = [];
  private isLoaded = true;
  /** True while the load pauses. */
  private isQuiet = false;
  private readonly pendingCalls = new Set<{ readonly node: SimulatedNode }>();

  constructor(
    private readonly swarm: SimulatedSwarm,
    private readonly lists: EndingLists,
    private readonly setup: EndingSetup,
    private readonly hasStore: boolean,
    private readonly kinds: readonly EndingFault[],
    private readonly requests: readonly Request[],
  ) {
    this.size = setup === 'quorum' ? 3 : this.anyOf(hasStore ? [2, 3, 3, 3, 4, 5] : [3, 3, 4]);
    this.faults = new Faults(swarm, this.size, (node) => {
      for (const name of this.current) this.send(node, name, this.anyOf(LOAD));
    });
  }

  get violations(): readonly string[] {
    const anomalies = endingAnomaliesOf(this.lists.operations, { allowsStaleReads: false });
    return [
      ...anomalies.map((anomaly) => `P15: ${describeAnomaly(anomaly)}`),
      ...this.lists.violations,
      ...this.faults.violations,
      ...this.found,
    ];
  }

  private get current(): string[] {
    return this.names.slice(-NAMES_PER_ROUND);
  }

  private get callers(): SimulatedNode[] {
    return this.swarm.awake.filter(({ kernel }) => isUp(kernel));
  }

  async run(): Promise<void> {
    const { swarm, names } = this;
    await swarm.form(this.size);
    await this.recover();
    this.keepCalling();
    for (let round = 0; round < ROUNDS; round++) {
      for (let count = 0; count < NAMES_PER_ROUND; count++) names.push(`name-${names.length}`);
      for (const name of this.current) this.sendThroughAny(name, 'append');
      await swarm.advance(200 + 1_000 * swarm.random());
      const fault = this.anyOf(this.kinds);
      await (fault === 'forget' ? this.forget() : this.interruptEnding(fault));
      this.faults.replaceNodes();
      await this.recover();
    }
    await this.faults.untilOver();
    this.isLoaded = false;
    await advanceUntil(
      swarm,
      'all calls have ended',
      () => ![...this.pendingCalls].some(({ node }) => node.alive),
    );
    const deadline = swarm.now + RECOVERED_WITHIN_MS;
    for (const name of names) await this.readAtRest(name, deadline);
    for (const name of names) await this.endAtRest(name);
    if (this.hasStore) await this.checkDatabase();
  }

  /** Injects a fault just before, during, or just after an ending, mostly on the worker's host. */
  private async interruptEnding(fault: Fault): Promise<void> {
    const { swarm, lists, faults } = this;
    const name = this.current.at(-1)!;
    const request = this.anyOf(this.requests);
    const host = this.hostOf(name);
    const caller = this.anyOf([host, this.anyOf(this.callers), this.anyOf(this.callers)]) ?? host;
    let target = this.anyOf([host, host, host, caller]);
    const end = (): void => {
      // Writes that race with the ending are the ones that can reach two incarnations.
      for (let count = this.anyOf([0, 1, 3]); count > 0; count--) this.sendThroughAny(name, 'append');
      if (caller && this.callers.includes(caller)) this.send(caller, name, request);
      else this.sendThroughAny(name, request);
      for (const other of this.current.slice(BUSY_NAMES, -1))
        if (swarm.random() < 0.5) this.sendThroughAny(other, this.anyOf(this.requests));
    };
    const isFaultFirst = swarm.random() < 0.35;
    if (!isFaultFirst) {
      let hasStopped = request === 'unregister';
      lists.onStop = (stopped, node) => {
        if (stopped !== name || hasStopped) return;
        hasStopped = true;
        if (target === host) target = node;
      };
      end();
      await swarm.scheduler.runUntil(() => hasStopped, 2 * LONGEST_REMINDER_MS);
      await swarm.advance(ENDING_MS * swarm.random() ** 2);
    }
    const repairs: Repair[] = [faults.inject(fault, target)];
    const lastsMs = this.anyOf(FAULT_MS);
    if (isFaultFirst) {
      await swarm.advance(this.anyOf([0, ENDING_MS, 200, lastsMs]) * swarm.random());
      end();
    }
    if (this.hasStore && swarm.random() < 0.4) {
      await swarm.advance(this.anyOf(FAULT_MS) * swarm.random());
      const second = this.anyOf(this.kinds);
      if (second !== 'forget') repairs.splice(this.anyOf([0, 1]), 0, faults.inject(second));
    }
    for (const repair of repairs) {
      await swarm.advance(lastsMs / repairs.length);
      repair();
    }
  }

  /** While a host is paused, its workers are unregistered, and the node that did so restarts. */
  private async forget(): Promise<void> {
    const { swarm, lists, faults } = this;
    const name = this.current.at(-1)!;
    const host = this.hostOf(name) ?? this.anyOf(faults.staying);
    const hosted = this.current.filter((one) => one === name || this.hostOf(one) === host);
    const resume = faults.inject('pause', host);
    const others = faults.staying.filter((node) => node !== host);
    const caller = this.anyOf(others);
    // A later write would recreate the workers, and the newer registration would hide the older one.
    this.isQuiet = swarm.random() < 0.7;
    await swarm.advance(this.anyOf([0, ...FAULT_MS]));
    await swarm.settle(Promise.all(hosted.map((one) => lists.send(caller, one, 'unregister'))));
    // Without a store, the restart is a second failure, so it has to wait until the replicas are restored.
    const restored = async (): Promise<void> => {
      if (!this.hasStore) await this.restored(() => swarm.awake);
    };
    await restored();
    // With a store, the ending must also survive the loss of every node that has heard of it.
    const restarted = this.hasStore && swarm.random() < 0.7 ? others : [caller];
    for (const node of restarted) swarm.crash(node);
    const ports = restarted.map(({ key }) => this.anyOf([Number(key.split(':')[1]), undefined]));
    await swarm.settle(Promise.all(ports.map((port) => swarm.boot(port).started)));
    await restored();
    await swarm.advance(this.anyOf(FAULT_MS) * swarm.random());
    resume();
    await swarm.advance(1_000);
    this.isQuiet = false;
  }

  private async recover(): Promise<void> {
    const { swarm } = this;
    if (!this.hasStore) return this.restored(() => swarm.alive);
    await advanceUntil(swarm, 'the cluster has formed again', () => swarm.isFormed);
    await swarm.advance(1_000);
  }

  /** Waits until the nodes see only each other, and every worker has its replicas. */
  private async restored(nodes: () => readonly SimulatedNode[]): Promise<void> {
    const { swarm } = this;
    const hasQuorum = this.setup === 'quorum';
    // A paused node stays in the others' list of missing nodes.
    const isRestored = (): boolean =>
      nodes().length === swarm.alive.length
        ? haveRecovered(nodes(), hasQuorum ? this.size : Infinity)
        : nodes().every(
            ({ kernel }) =>
              isUp(kernel) &&
              kernel.nodes().length === nodes().length &&
              kernel.inspect().copies.lacking === 0,
          );
    await advanceUntil(swarm, 'the cluster has recovered', isRestored);
    await swarm.advance(hasQuorum ? COUNTS_AFTER_MS : 1_000);
    await advanceUntil(swarm, 'the cluster has recovered', isRestored);
  }

  /** Reads a worker's final list, once its reminders have had the time to end it. */
  private async readAtRest(name: string, deadline: number): Promise<void> {
    const { swarm, lists } = this;
    const read = (isFinal: boolean) =>
      swarm.settle(lists.send(this.anyOf(this.callers), name, 'peek', { isFinal }));
    for (; swarm.now < deadline; await swarm.advance(250)) {
      const { reply } = await read(false);
      if (reply && unfinishedIn(reply as List, lists.operations).length === 0) break;
    }
    const final = await read(true);
    if (!final.reply) this.found.push(`P4: "${name}" hasn't recovered: ${describeOperation(final)}`);
  }

  /** Checks that an ending succeeds if nothing fails. */
  private async endAtRest(name: string): Promise<void> {
    const { swarm, lists } = this;
    for (const request of ['append', this.anyOf(this.requests)] as const) {
      const operation = await swarm.settle(lists.send(this.anyOf(this.callers), name, request));
      const { reply } = operation;
      if (!reply)
        this.found.push(`P7: at rest, ${request} failed for "${name}": ${describeOperation(operation)}`);
      else if (this.hasStore && request === 'append' && !this.stored(name).includes(INCARNATION))
        this.found.push(`P9: "${name}" has no data in the database after ${describeOperation(operation)}`);
    }
  }

  /** Checks that no data is left once every worker has ended. */
  private async checkDatabase(): Promise<void> {
    await this.swarm.advance(RECOVERED_WITHIN_MS);
    for (const name of [...this.names, undefined]) {
      const stored = this.stored(name);
      if ([INCARNATION, 'padding'].some((data) => stored.includes(data)))
        this.found.push(`P15: the database has data of the ended worker "${name}": ${stored.slice(0, 400)}`);
    }
  }

  /** Returns the text of a worker's row, or of the rows that belong to no worker. */
  private stored(name: string | undefined): string {
    const { table, otherRows } = this.swarm.database;
    const rows =
      name === undefined
        ? [...otherRows, ...[...table].filter(([key]) => !this.names.includes(key))]
        : table.get(name);
    return inspect(rows, { depth: null, maxArrayLength: null, maxStringLength: null, breakLength: Infinity });
  }

  /** Returns the node that runs a worker, or any node if the worker is asleep or has ended. */
  private hostOf(name: string): SimulatedNode | undefined {
    const key = this.swarm.ownRows(name)[0]?.node;
    return this.faults.staying.find((node) => node.key === key) ?? this.anyOf(this.callers);
  }

  private keepCalling(): void {
    const { swarm } = this;
    swarm.scheduler.schedule(swarm.now + 2 * CALL_EVERY_MS * swarm.random(), () => {
      if (!this.isLoaded) return;
      if (!this.isQuiet) this.callAny();
      this.keepCalling();
    });
  }

  private callAny(): void {
    const { swarm, current } = this;
    const name = this.anyOf(swarm.random() < 0.9 ? current : this.names);
    const isBusy = current.slice(0, BUSY_NAMES).includes(name);
    if (isBusy && swarm.random() < ENDING_SHARE) this.sendThroughAny(name, this.anyOf(this.requests));
    else if (swarm.random() < 0.9) this.sendThroughAny(name, this.anyOf(LOAD));
    else {
      // Like a webhook that is delivered twice.
      const item = this.lists.newItem();
      this.sendThroughAny(name, 'append', item);
      swarm.scheduler.schedule(swarm.now + 8_000 * swarm.random() ** 4, () => {
        if (this.isLoaded) this.sendThroughAny(name, 'append', item);
      });
    }
  }

  private sendThroughAny(name: string, request: Request, keyedItem?: number): void {
    const { callers } = this;
    if (callers.length > 0) this.send(this.anyOf(callers), name, request, keyedItem);
  }

  private send(node: SimulatedNode, name: string, request: Request, keyedItem?: number): void {
    const call = { node };
    this.pendingCalls.add(call);
    // Most calls outlast a failover, because an acknowledged call constrains the history more than a failed one.
    const timeoutMs = this.anyOf([PATIENT_MS, PATIENT_MS, undefined]);
    void this.lists
      .send(node, name, request, { timeoutMs, keyedItem })
      .then(() => this.pendingCalls.delete(call));
  }

  private anyOf<const T>(items: readonly T[]): T {
    return items[Math.floor(this.swarm.random() * items.length)]!;
  }
}
