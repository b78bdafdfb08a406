// The clients that end and recreate workers, and start tasks. They use names of their own, so that the lists of
// `Clients` still keep every write.
import { setTimeout as passed } from 'node:timers/promises';
import { now, PATIENCE_MS } from '../../support/network-swarm.js';
import { unfinishedIn } from '../../../support/endings/endings.checker.js';
import type { List, ListOperation, OperationKind } from '../../../support/endings/operation.interface.js';
import { OUTCOMES, outcomeOf } from '../../../support/linearizability/error-outcome.js';
import { waitUntil } from '../../../support/wait-until.js';
import type { Choices } from './choices.js';
import type { Cluster, ClusterNode } from './cluster.js';

interface Request {
  readonly kind: OperationKind;
  /** The worker's handler, unless it's the same as `kind`. */
  readonly pattern?: string;
  readonly hasItem?: boolean;
}

const APPEND: Request = { kind: 'append', hasItem: true };
const PEEK: Request = { kind: 'read', pattern: 'append' };
const UNREGISTER: Request = { kind: 'unregister' };
const LOAD: readonly Request[] = [
  APPEND,
  APPEND,
  { kind: 'startTask', hasItem: true },
  { kind: 'read' },
  PEEK,
];
const ENDINGS: readonly Request[] = [
  ...[UNREGISTER, UNREGISTER, UNREGISTER, UNREGISTER],
  ...['stop', 'slowStop', 'unregisterSelf'].flatMap((pattern) =>
    [false, true].map((hasItem) => ({ kind: 'stop', pattern, hasItem }) as const),
  ),
  { kind: 'stopLater', hasItem: true },
  { kind: 'stopLater', hasItem: true },
];
const PREFIXES = ['ending-a', 'ending-b', 'ending-c', 'ending-d', 'sleepy-ending-a', 'sleepy-ending-b'];
/**
 * Only the newest generation of names is ended, and the next few are still written and read. Otherwise, later endings
 * would hide a loss, and so would failed ones, which may take effect at any time.
 */
const GENERATION_MS = 4_000;
const LOADED_GENERATIONS = 4;
const ENDING_SHARE = 0.12;
const KEY_SHARE = 0.1;
/** Limits the calls that wait for one worker on one node. */
const MAX_PENDING = 3;

export class EndingClients {
  /** The calls that have ended. */
  readonly operations: ListOperation[] = [];
  private readonly pending = new Set<{ readonly lane: string }>();
  /** The names of each generation, newest first. */
  private readonly generations: string[][] = [];
  private timers: NodeJS.Timeout[] = [];
  private lastItem = 0;

  constructor(
    private readonly cluster: Cluster,
    private readonly choices: Choices,
  ) {}

  /** Starts the background load. On a busy machine, the rate is lower. */
  start(callsPerSecond: number): void {
    this.addGeneration();
    this.timers = [
      setInterval(() => this.addGeneration(), GENERATION_MS),
      setInterval(() => void this.sendAny(), 1_000 / callsPerSecond),
    ];
  }

  /** Stops the background load, and waits for its calls to end. */
  async stop(): Promise<void> {
    for (const timer of this.timers.splice(0)) clearInterval(timer);
    await waitUntil(() => this.pending.size === 0, 'every call has ended', PATIENCE_MS);
  }

  /**
   * Ends the newest workers for the last time, often through a fault's victims, and resolves while those endings are
   * in flight.
   */
  async burst(victims: readonly ClusterNode[]): Promise<void> {
    const { choices } = this;
    for (const name of this.generations[0]!) {
      void this.sendThrough(this.cluster.nodes, name, APPEND);
      void this.sendThrough(choices.anyOf([victims, this.cluster.nodes]), name, choices.anyOf(ENDINGS));
    }
    this.addGeneration();
    await passed(choices.between(0, 20));
  }

  /** Reads every worker's final list, once its reminders and tasks have had the time to finish. */
  async readAtRest(): Promise<void> {
    const deadline = now() + PATIENCE_MS;
    const read = async (name: string): Promise<void> => {
      const hasFinalList = async (): Promise<boolean> => {
        const operation = await this.send(this.choices.anyOf(this.cluster.nodes), name, PEEK);
        if (!operation.reply) return false;
        if (now() < deadline && unfinishedIn(operation.reply as List, this.operations).length > 0)
          return false;
        this.operations.push({ ...operation, isFinal: true });
        return true;
      };
      await waitUntil(hasFinalList, `"${name}" replies`, 2 * PATIENCE_MS);
    };
    for (const names of this.generations) await Promise.all(names.map(read));
  }

  private addGeneration(): void {
    this.generations.unshift(PREFIXES.map((prefix) => `${prefix}-${this.generations.length}`));
  }

  private async sendAny(): Promise<void> {
    const { choices, cluster, generations } = this;
    const names = choices.anyOf([generations[0]!, choices.anyOf(generations.slice(0, LOADED_GENERATIONS))]);
    const name = choices.anyOf(names);
    const isEnding = names === generations[0] && choices.between(0, 1) < ENDING_SHARE;
    const request = choices.anyOf(isEnding ? ENDINGS : LOAD);
    if (request !== APPEND || choices.between(0, 1) > KEY_SHARE)
      return this.sendThrough(cluster.nodes, name, request);
    // Like a webhook that is delivered twice.
    const item = ++this.lastItem;
    await Promise.all([
      this.sendThrough(cluster.nodes, name, request, item),
      passed(choices.anyOf([0, 50, 1_500])),
    ]);
    if (this.timers.length > 0) await this.sendThrough(cluster.nodes, name, request, item);
  }

  /** Sends a request through one of these nodes, unless none is serving, or too many calls are waiting there. */
  private async sendThrough(
    nodes: readonly ClusterNode[],
    name: string,
    request: Request,
    keyedItem?: number,
  ): Promise<void> {
    const { pending } = this;
    const node = this.choices.anyOf<ClusterNode | undefined>(nodes.filter(({ isServing }) => isServing));
    if (!node) return;
    const entry = { lane: `${node.label} ${name}` };
    if ([...pending].filter(({ lane }) => lane === entry.lane).length >= MAX_PENDING) return;
    pending.add(entry);
    await this.send(node, name, request, keyedItem);
    pending.delete(entry);
  }

  private async send(
    node: ClusterNode,
    name: string,
    request: Request,
    keyedItem?: number,
  ): Promise<ListOperation> {
    const { kind, pattern = kind, hasItem } = request;
    const item = hasItem ? (keyedItem ?? ++this.lastItem) : undefined;
    const result = await (kind === 'unregister'
      ? node.request<boolean>('unregister', name)
      : node.request<List>('call', name, pattern, item, keyedItem && `key-${keyedItem}`));
    const { error = '' } = result;
    const isRejected =
      error in OUTCOMES && outcomeOf(error, kind === 'unregister' ? 'change' : 'call') === 'definite';
    const operation = { name, kind, item, isRejected, ...result };
    this.operations.push(operation);
    return operation;
  }
}
