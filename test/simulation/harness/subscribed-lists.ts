// Workers that keep a list, subscribers that rebuild it, and the oracle for subscriptions (guarantee P11). A list
// only grows, so everything that is ever delivered for one worker must be a prefix of its final list. The one
// exception is a running handler's entry, which a read-only handler may see before it's saved.
import { ShuttingDownError } from '../../../lib/common/errors/index.js';
import type {
  HandlerEntry,
  WorkerDefinition,
} from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import type { SimulatedApp, SimulatedNode, SimulatedSwarm } from './simulated-swarm.js';

/** How long `slow-append` runs after it has emitted its event. */
const SLOW_MS = 8;

interface Appended {
  readonly index: number;
  readonly entry: number;
}

interface List {
  readonly entries: number[];
  /** The number of entries at the end whose handler is still running. */
  unfinished: number;
  emit: ((event: Appended) => void) | undefined;
}

/** The result of the handler `entries`. */
export type ListSnapshot = Readonly<Pick<List, 'entries' | 'unfinished'>>;

type FeedItem = { type: 'snapshot'; data: ListSnapshot } | { type: 'event'; data: Appended };

/** Returns the worker type `List`, which has the feed `appended` and the read-only handler `entries`. */
export function listWorker({ runtime }: SimulatedApp, more: Partial<WorkerDefinition>): WorkerDefinition {
  const append = (instance: object, payload: unknown): void => {
    const list = instance as List;
    const entry = payload as number;
    const index = list.entries.push(entry) - 1;
    list.emit?.({ index, entry });
  };
  const slowAppend = async (instance: object, payload: unknown): Promise<void> => {
    const list = instance as List;
    append(list, payload);
    list.unfinished++;
    await new Promise<void>((resolve) => runtime.after(SLOW_MS, resolve));
    list.unfinished--;
  };
  const read = (instance: object): ListSnapshot => {
    const { entries, unfinished } = instance as List;
    return { entries: [...entries], unfinished };
  };
  const handlers = new Map<string, HandlerEntry>([
    ['append', { accepts: 'message', invoke: append }],
    ['slow-append', { accepts: 'message', invoke: slowAppend }],
    ['entries', { accepts: 'message', isReadOnly: true, invoke: read }],
  ]);
  const listen = (instance: object, emit: (event: Appended) => void): (() => void) => {
    const list = instance as List;
    list.emit = emit;
    return () => (list.emit = undefined);
  };
  return workerType('List', {
    fields: [{ key: 'entries', name: 'entries' }],
    feeds: new Map([['appended', { isImmediate: false, listen }]]),
    create: (): List => ({ entries: [], unfinished: 0, emit: undefined }),
    handler: (pattern) => handlers.get(pattern),
    ...more,
  });
}

interface ListSubscriber {
  readonly node: SimulatedNode;
  readonly name: string;
  readonly kind: 'feed' | 'live query';
  /** The list as this subscriber knows it, or `undefined` before its first item. */
  entries: number[] | undefined;
  /** The number of entries that the worker must never lose. */
  saved: number;
  /** True once the subscription has ended or has violated the guarantee. */
  isOver: boolean;
}

export class SubscribedLists {
  readonly violations: string[] = [];
  /** The number of events that were delivered. */
  events = 0;
  /** The number of snapshots that a feed delivered after a subscriber's first one. */
  laterSnapshots = 0;
  private readonly subscribers: ListSubscriber[] = [];
  /** The entries that were delivered to any subscriber, including those that have since crashed, by worker. */
  private readonly delivered = new Map<string, number[]>();

  /** @param mayLoseEntries true if a worker may run on both sides of a partition, so that one side's list is discarded */
  constructor(
    private readonly swarm: SimulatedSwarm,
    private readonly mayLoseEntries: boolean,
  ) {}

  /** @param mayBeRefused true if the cluster is disrupted, so that the first item may not arrive in time */
  subscribe(node: SimulatedNode, name: string, kind: ListSubscriber['kind'], mayBeRefused: boolean): void {
    const subscriber: ListSubscriber = { node, name, kind, entries: undefined, saved: 0, isOver: false };
    this.subscribers.push(subscriber);
    node.kernel.subscribe(
      name,
      { feed: kind === 'feed' ? 'appended' : undefined, pattern: 'entries', data: null },
      {
        next: (item) => {
          if (subscriber.isOver) return true;
          if (kind === 'feed') this.receive(subscriber, item as FeedItem);
          else this.replace(subscriber, item as ListSnapshot);
          return true;
        },
        error: (error) => {
          const isRefused = mayBeRefused && !subscriber.entries;
          if (isRefused || error instanceof ShuttingDownError) subscriber.isOver = true;
          else this.violate(subscriber, `failed: ${String(error)}`);
        },
        complete: () => this.violate(subscriber, 'completed, although the worker is still registered'),
      },
    );
  }

  /** Compares the worker's list with what was delivered, and with every subscriber on a running node. */
  checkAtRest(name: string, { entries }: ListSnapshot): void {
    const lost = (this.delivered.get(name) ?? []).filter((entry, index) => entries[index] !== entry);
    if (lost.length > 0) this.violations.push(`P11: "${name}" has lost ${lost.length} delivered entries`);
    for (const subscriber of this.subscribers) {
      if (subscriber.name !== name || subscriber.isOver || !subscriber.node.alive) continue;
      if (subscriber.entries?.join() !== entries.join())
        this.violate(subscriber, `has ${subscriber.entries?.length} of ${entries.length} entries at rest`);
    }
  }

  private receive(subscriber: ListSubscriber, { type, data }: FeedItem): void {
    const { entries } = subscriber;
    if (type === 'snapshot') {
      if (entries) this.laterSnapshots++;
      return this.replace(subscriber, data);
    }
    this.events++;
    if (!entries) return this.violate(subscriber, 'got an event before its snapshot');
    if (data.index < entries.length) return this.violate(subscriber, `got entry ${data.index} again`);
    if (data.index > entries.length)
      return this.violate(subscriber, `missed entry ${entries.length}, and got entry ${data.index}`);
    entries.push(data.entry);
    return this.record(subscriber, entries, subscriber.saved);
  }

  private replace(subscriber: ListSubscriber, { entries, unfinished }: ListSnapshot): void {
    const saved = entries.slice(0, entries.length - unfinished);
    if (saved.length < subscriber.saved)
      return this.violate(
        subscriber,
        `has lost delivered entries: ${saved.length} of ${subscriber.saved} are left`,
      );
    subscriber.entries = [...entries];
    return this.record(subscriber, saved, 0);
  }

  /** Records the entries from an index on, which must match what any other subscriber got in their place. */
  private record(subscriber: ListSubscriber, entries: readonly number[], from: number): void {
    if (this.mayLoseEntries) return;
    const delivered = this.delivered.get(subscriber.name) ?? [];
    this.delivered.set(subscriber.name, delivered);
    subscriber.saved = entries.length;
    for (let index = from; index < entries.length; index++)
      if ((delivered[index] ??= entries[index]!) !== entries[index])
        return this.violate(subscriber, `shows that the worker has lost delivered entry ${index}`);
  }

  private violate(subscriber: ListSubscriber, what: string): void {
    const { kind, name, node } = subscriber;
    if (subscriber.isOver) return;
    subscriber.isOver = true;
    const at = this.swarm.now.toFixed(0);
    this.violations.push(`P11: at ${at} a subscriber to the ${kind} of "${name}" on ${node.key} ${what}`);
  }
}
