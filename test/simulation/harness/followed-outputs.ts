// Workers that write a list to an output, followers that read it, and the oracle for outputs (guarantee P11). The output
// is closed and opened again after every `ROUND` entries, and each follower then starts over.
import { OutputReplacedError, ShuttingDownError } from '../../../lib/common/errors/index.js';
import { OutputFollower } from '../../../lib/kernel/streams/output-follower.js';
import type {
  HandlerEntry,
  WorkerDefinition,
} from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { TaskOutput } from '../../../lib/kernel/workers/collections/task-output.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import type { SimulatedApp, SimulatedNode, SimulatedSwarm } from './simulated-swarm.js';
import type { ListSnapshot } from './subscribed-lists.js';

const ROUND = 24;
/** How long `slow-append` runs after it has written its item. */
const SLOW_MS = 8;

interface Item {
  readonly index: number;
  readonly entry: number;
  /** The entry before it, which tells the two sides of a partition apart. */
  readonly previous: number | undefined;
}

class OutputList {
  entries: number[] = [];
  poison: unknown = null;
  readonly output = new TaskOutput<Item>();

  constructor() {
    this.output.open();
  }

  append(entry: number): void {
    const { entries, output } = this;
    output.write({ index: entries.length, entry, previous: entries.at(-1) });
    if (entries.push(entry) % ROUND !== 0) return;
    output.close();
    output.open();
  }
}

/** Like `listWorker`, but with the output `output`. Every third `slow-append` is rolled back. */
export function outputWorker({ runtime }: SimulatedApp, more: Partial<WorkerDefinition>): WorkerDefinition {
  const append = (instance: object, entry: unknown): void => (instance as OutputList).append(entry as number);
  const slowAppend = async (instance: object, entry: unknown): Promise<void> => {
    append(instance, entry);
    await new Promise<void>((resolve) => runtime.after(SLOW_MS, resolve));
    if ((entry as number) % 3 === 0) (instance as OutputList).poison = append;
  };
  const read = (instance: object): ListSnapshot => ({
    entries: (instance as OutputList).entries,
    unfinished: 0,
  });
  const handlers = new Map<string, HandlerEntry>([
    ['append', { accepts: 'message', invoke: append }],
    ['slow-append', { accepts: 'message', invoke: slowAppend }],
    ['entries', { accepts: 'message', invoke: read }],
  ]);
  return workerType('List', {
    fields: ['entries', 'poison', 'output'].map((key) => ({ key, name: key, isOutput: key === 'output' })),
    create: () => new OutputList(),
    handler: (pattern) => handlers.get(pattern),
    ...more,
  });
}

interface Follower {
  readonly node: SimulatedNode;
  readonly name: string;
  last: Item | undefined;
  end: 'replaced' | 'other' | undefined;
}

export class FollowedOutputs {
  readonly violations: string[] = [];
  /** The number of followers that have read a whole round. */
  completions = 0;
  private readonly followers: Follower[] = [];
  private readonly delivered = new Map<string, Item[]>();

  /** @param mayLoseEntries true if a worker may run on both sides of a partition, so that one side's list is discarded */
  constructor(
    private readonly swarm: SimulatedSwarm,
    private readonly mayLoseEntries: boolean,
  ) {}

  /** @param mayBeRefused true if the cluster is disrupted, so that the first item may not arrive in time */
  subscribe(node: SimulatedNode, name: string, _kind: unknown, mayBeRefused: boolean): void {
    const follower: Follower = { node, name, last: undefined, end: undefined };
    this.followers.push(follower);
    const startOver = (end: Follower['end']): void => {
      follower.end ??= end;
      this.subscribe(node, name, undefined, true);
    };
    const observer = {
      next: (item: unknown) => (this.receive(follower, item as Item), true),
      error: (error: Error) => {
        if (error instanceof OutputReplacedError) startOver('replaced');
        else if ((mayBeRefused && !follower.last) || error instanceof ShuttingDownError)
          follower.end = 'other';
        else this.violate(follower, `failed: ${String(error)}`);
      },
      complete: () => {
        if (follower.last?.index !== lastOfRound(follower))
          this.violate(follower, 'completed before close()');
        this.completions++;
        startOver('other');
      },
    };
    try {
      new OutputFollower(name, 'output', observer).start(node.kernel, undefined);
    } catch (error) {
      observer.error(error as Error);
    }
  }

  /** Compares the worker's list with what was delivered, and with every follower on a running node. */
  checkAtRest(name: string, { entries }: ListSnapshot): void {
    const lost = (this.delivered.get(name) ?? []).filter(({ index, entry }) => entries[index] !== entry);
    if (lost.length > 0 && !this.mayLoseEntries)
      this.violations.push(`P11: "${name}" has lost ${lost.length} delivered entries`);
    const latest = entries.length % ROUND === 0 ? undefined : entries.at(-1);
    for (const follower of this.followers.filter((one) => one.name === name)) {
      const { end, last, node } = follower;
      if (end === 'replaced' && last && !this.mayLoseEntries && entries.length <= lastOfRound(follower))
        this.violate(follower, 'was told that its output was replaced, but it is still open');
      if (!end && node.alive && last?.entry !== latest)
        this.violate(follower, `is at ${last?.index} of ${entries.length} entries at rest`);
    }
  }

  private receive(follower: Follower, item: Item): void {
    const { last, name } = follower;
    const { index, previous } = item;
    follower.last = item;
    if (!this.delivered.has(name)) this.delivered.set(name, []);
    this.delivered.get(name)!.push(item);
    const isNext = last ? index === last.index + 1 && previous === last.entry : index % ROUND === 0;
    if (!isNext) this.violate(follower, `got entry ${index}, which doesn't follow its entry ${last?.index}`);
  }

  private violate(follower: Follower, what: string): void {
    const { name, node, end } = follower;
    if (end === 'other') return;
    follower.end = 'other';
    this.violations.push(
      `P11: at ${this.swarm.now.toFixed(0)} a follower of "${name}" on ${node.key} ${what}`,
    );
  }
}

/** Returns the index of the last entry of the round that a follower is reading. */
function lastOfRound({ last }: Follower): number {
  return (Math.floor((last?.index ?? 0) / ROUND) + 1) * ROUND - 1;
}
