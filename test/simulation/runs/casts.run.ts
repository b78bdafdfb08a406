// Sends casts while names are registered and unregistered and nodes join and leave. No cast may throw, and
// each must be either handled or reported as dropped exactly once. No links break, because messages lost with
// a link can't be reported.
import type { Assembly } from '../../../lib/kernel/assembly/assembly.interface.js';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NAMES = Array.from({ length: 12 }, (_, index) => `name-${index}`);
const GROUP = 'all';
const STEPS = 12;
const LONGEST_PAUSE_MS = 300;
const SEND_EVERY_MS = 2;
/** Small enough for mailboxes to fill up occasionally. */
const MAILBOX_LIMIT = 5;
/** Longer than a message waits for a worker that never starts. */
const REST_MS = 12_000;

export function casts(seed: number): Promise<Outcome> {
  const fates = new Map<string, number>();
  const count = (message: string): void => void fates.set(message, (fates.get(message) ?? 0) + 1);
  const definitions = (): ReadonlyMap<string, WorkerDefinition> => new Map([['Listener', listener(count)]]);
  const swarm = new SimulatedSwarm({ seed, definitions, mailboxLimit: MAILBOX_LIMIT });
  return outcomeOf(swarm, new Casts(swarm, fates, count));
}

/**
 * Returns a worker type that reports each message it handles. Messages are identified by a unique pattern,
 * which also appears in drop events. Some patterns have no handler.
 */
function listener(handled: (message: string) => void): WorkerDefinition {
  return {
    type: 'Listener',
    concurrency: 1,
    mailboxLimit: undefined,
    create: () => ({ name: '' }),
    start(instance, context) {
      (instance as { name: string }).name = context.name;
      return context.join(GROUP);
    },
    handler: (pattern) =>
      pattern.endsWith('9')
        ? undefined
        : {
            accepts: 'event',
            invoke: (instance) => handled(`${pattern} to ${(instance as { name: string }).name}`),
          },
  };
}

class Casts {
  readonly violations: string[] = [];
  private token = 0;
  private dropped = 0;
  private isOver = false;
  private readonly sent = new Set<string>();

  constructor(
    private readonly swarm: SimulatedSwarm,
    /** How many times each message was handled or reported as dropped. */
    private readonly fates: ReadonlyMap<string, number>,
    private readonly count: (message: string) => void,
  ) {}

  async run(): Promise<void> {
    const { swarm, violations } = this;
    for (let node = 0; node < 3; node++) void this.boot();
    await swarm.settle(Promise.all(swarm.alive.map(({ kernel }) => kernel.ready({ nodes: 3 }))));
    this.send();
    const work: Array<Promise<unknown>> = [];
    for (let step = 0; step < STEPS; step++) {
      await swarm.advance(swarm.random() * LONGEST_PAUSE_MS);
      work.push(this.perform());
    }
    await swarm.settle(Promise.all(work));
    this.isOver = true;
    await swarm.advance(REST_MS);
    for (const message of this.sent) {
      const count = this.fates.get(message) ?? 0;
      if (count !== 1) violations.push(`losses: ${message} was handled or told as dropped ${count} times`);
    }
    if (this.dropped === 0 || this.dropped === this.sent.size)
      violations.push(`losses: ${this.dropped} of ${this.sent.size} messages were dropped`);
  }

  /** Performs a random operation. Errors are ignored, because only the fate of the messages matters. */
  private perform(): Promise<unknown> {
    const { swarm } = this;
    const { kernel } = this.any(swarm.alive);
    const name = this.any(NAMES);
    const chance = swarm.random();
    if (chance < 0.1 && swarm.alive.length < 5) return this.boot();
    if (chance < 0.25 && swarm.alive.length > 2) return swarm.stop(this.any(swarm.alive));
    if (chance < 0.45) return kernel.unregister(name).catch(() => undefined);
    const names = NAMES.filter(() => swarm.random() < 0.5);
    return Promise.allSettled(names.map((one) => kernel.register(one, 'Listener', undefined, {})));
  }

  private boot(): Promise<void> {
    const { node, started } = this.swarm.boot();
    node.kernel.onEvent((event) => {
      if (event.type !== 'message-dropped') return;
      this.dropped++;
      this.count(`${event.pattern} to ${event.name}`);
    });
    return started;
  }

  /**
   * Sends from a random node. That includes nodes that are leaving or have left, whose applications keep
   * running for a while.
   */
  private send(): void {
    const { swarm } = this;
    if (this.isOver) return;
    swarm.scheduler.schedule(swarm.now + SEND_EVERY_MS * (0.5 + swarm.random()), () => this.send());
    const node = this.any(swarm.nodes);
    const pattern = `token ${++this.token}`;
    try {
      if (swarm.random() < 0.2) this.publish(node, pattern);
      else this.cast(node, pattern);
    } catch (error) {
      this.violations.push(`losses: ${pattern} from ${node.key} threw ${String(error)}`);
    }
  }

  private cast({ kernel }: SimulatedNode, pattern: string): void {
    const name = this.any(NAMES);
    this.sent.add(`${pattern} to ${name}`);
    kernel.cast(name, { pattern, data: undefined });
  }

  private publish(node: SimulatedNode, pattern: string): void {
    const members = this.membersAt(node);
    for (const name of members) this.sent.add(`${pattern} to ${name}`);
    const addressed = node.kernel.publish(GROUP, pattern, undefined);
    if (addressed !== members.length)
      this.violations.push(
        `losses: ${pattern} from ${node.key} went to ${addressed} of ${members.length} members`,
      );
  }

  /** Returns the group's members as a node sees them. A node that has left keeps its last rows. */
  private membersAt({ kernel }: SimulatedNode): string[] {
    const { assembly } = kernel as unknown as { readonly assembly: Assembly };
    return [...assembly.index.membersOf(GROUP)].map(({ name }) => name);
  }

  private any<T>(list: readonly T[]): T {
    const one = list[Math.floor(this.swarm.random() * list.length)];
    if (one === undefined) throw new RangeError('nothing to choose from');
    return one;
  }
}
