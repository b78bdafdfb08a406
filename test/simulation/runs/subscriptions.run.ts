// Subscribers on every node follow lists that grow under load, while nodes join, drain, and crash, and while links
// break (guarantee P11). More subscribers arrive throughout, so that snapshots race with events.
import { SwarmError } from '../../../lib/common/errors/index.js';
import { staticQuorumRing } from '../../../lib/kernel/distribution/index.js';
import { FollowedOutputs, outputWorker } from '../harness/followed-outputs.js';
import { isUp, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { listWorker, SubscribedLists, type ListSnapshot } from '../harness/subscribed-lists.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NODES = 3;
const NAMES = ['name-0', 'name-1', 'name-2', 'name-3'];
/** The mean time between two calls during the burst before a disruption, and at other times. */
const BURST_CALL_MS = 2;
const CALM_CALL_MS = 150;
const BURST_MS = 60;
/** The share of calls that a new subscriber accompanies. */
const SUBSCRIBER_SHARE = 0.04;
/** Longer than failure detection and the lease together. */
const PARTITION_MS = 9_000;
/** Long enough for replicas to be restored, and for a new node to count toward a quorum. */
const RECOVERY_MS = 5_000;
/** Longer than a call's timeout and the longest backoff of a subscription together. */
const REST_MS = 10_000;

const DISRUPTIONS = {
  'replicas under ring()': ['join', 'drain', 'crash', 'breakLinks'],
  'pauses under ring()': ['pause', 'pause', 'drain'],
  'partitions under ring()': ['partition', 'partition', 'drain'],
  'a store under a quorum': ['join', 'drain', 'crash', 'breakLinks', 'crashWithoutDatabase', 'partition'],
} as const;

export type SubscriptionSetup = keyof typeof DISRUPTIONS;
export const SUBSCRIPTION_SETUPS = Object.keys(DISRUPTIONS) as SubscriptionSetup[];
export type SubscriptionDisruption = (typeof DISRUPTIONS)[SubscriptionSetup][number];

/** Runs each of the disruptions once, in random order. */
export async function subscriptions(
  seed: number,
  setup: SubscriptionSetup,
  disruptions: readonly SubscriptionDisruption[] = DISRUPTIONS[setup],
): Promise<Outcome & Pick<SubscribedLists, 'events' | 'laterSnapshots'>> {
  const swarm = swarmOf(seed, setup, listWorker);
  const lists = new SubscribedLists(swarm, setup === 'partitions under ring()');
  const outcome = await outcomeOf(swarm, new SubscriptionHistory(swarm, lists, disruptions));
  return { ...outcome, events: lists.events, laterSnapshots: lists.laterSnapshots };
}

/** Like `subscriptions`, but the lists are outputs. */
export async function outputs(
  seed: number,
  setup: SubscriptionSetup,
  disruptions: readonly SubscriptionDisruption[] = DISRUPTIONS[setup],
): Promise<Outcome & Pick<FollowedOutputs, 'completions'>> {
  const swarm = swarmOf(seed, setup, outputWorker);
  const followed = new FollowedOutputs(swarm, setup === 'partitions under ring()');
  const outcome = await outcomeOf(swarm, new SubscriptionHistory(swarm, followed, disruptions));
  return { ...outcome, completions: followed.completions };
}

function swarmOf(seed: number, setup: SubscriptionSetup, worker: typeof listWorker): SimulatedSwarm {
  const hasDatabase = setup === 'a store under a quorum';
  const durability = hasDatabase
    ? { isStored: true, strategy: staticQuorumRing({ size: 2 }) }
    : { isReplicated: true };
  return new SimulatedSwarm({
    seed,
    hasDatabase,
    definitions: (app) => new Map([['List', worker(app, durability)]]),
  });
}

class SubscriptionHistory {
  private lastEntry = 0;
  private isLoaded = true;

  constructor(
    private readonly swarm: SimulatedSwarm,
    private readonly lists: Pick<SubscribedLists, 'violations' | 'subscribe' | 'checkAtRest'>,
    private readonly disruptions: readonly SubscriptionDisruption[],
  ) {}

  get violations(): string[] {
    return this.lists.violations;
  }

  async run(): Promise<void> {
    const { swarm, lists } = this;
    await swarm.form(NODES);
    await swarm.advance(RECOVERY_MS);
    const { kernel } = swarm.nodes[0]!;
    await swarm.settle(Promise.all(NAMES.map((name) => kernel.register(name, 'List', undefined, {}))));
    this.keepCalling(CALM_CALL_MS, () => this.isLoaded);
    const subscribed = new Set<SimulatedNode>();
    for (const left = [...this.disruptions]; left.length > 0;) {
      for (const node of swarm.alive) if (!subscribed.has(node)) this.subscribeToAll(node);
      for (const node of swarm.alive) subscribed.add(node);
      await swarm.advance(500);
      const burstEnd = swarm.now + 2 * BURST_MS;
      this.keepCalling(BURST_CALL_MS, () => swarm.now < burstEnd);
      await swarm.advance(BURST_MS);
      const disruption = left.splice(Math.floor(swarm.random() * left.length), 1)[0]!;
      swarm.log(disruption);
      await this[disruption]();
      await swarm.advance(RECOVERY_MS);
    }
    this.isLoaded = false;
    await swarm.advance(REST_MS);
    for (const name of NAMES)
      lists.checkAtRest(
        name,
        (await swarm.settle(this.call(swarm.alive[0]!, name, 'entries'))) as ListSnapshot,
      );
  }

  async join(): Promise<void> {
    await this.swarm.settle(this.swarm.boot().started);
  }

  async drain(): Promise<void> {
    const node = this.anyHost();
    await this.swarm.settle(this.swarm.stop(node));
    await this.replace(node);
  }

  async crash(): Promise<void> {
    const node = this.anyHost();
    this.swarm.crash(node, this.swarm.random() < 0.5);
    await this.swarm.advance(RECOVERY_MS * this.swarm.random());
    await this.replace(node);
  }

  /** Crashes a node whose workers have changes that they couldn't save. */
  async crashWithoutDatabase(): Promise<void> {
    const { swarm } = this;
    swarm.database.crash();
    await swarm.advance(BURST_MS);
    await this.crash();
    swarm.database.isAway = false;
  }

  async breakLinks(): Promise<void> {
    const { swarm } = this;
    for (let count = 0; count < 3; count++) {
      const host = this.anyHost();
      swarm.network.breakLink(host.key, this.anyOf(swarm.alive.filter((node) => node !== host)).key);
      await swarm.advance(BURST_MS * swarm.random());
    }
  }

  async partition(): Promise<void> {
    const { swarm } = this;
    const lone = this.anyHost();
    for (const node of swarm.alive) if (node !== lone) swarm.network.cut(lone.key, node.key);
    await swarm.advance(PARTITION_MS * swarm.random());
    swarm.network.heal();
  }

  async pause(): Promise<void> {
    const { swarm } = this;
    const node = this.anyHost();
    swarm.pause(node);
    await swarm.advance(PARTITION_MS * swarm.random());
    swarm.resume(node);
  }

  private async replace({ key }: SimulatedNode): Promise<void> {
    await this.swarm.settle(this.swarm.boot(Number(key.split(':')[1])).started);
  }

  private subscribeToAll(node: SimulatedNode): void {
    for (const name of NAMES)
      for (const kind of ['feed', 'live query'] as const) this.lists.subscribe(node, name, kind, false);
  }

  private keepCalling(everyMs: number, continues: () => boolean): void {
    const { swarm } = this;
    if (!continues()) return;
    swarm.scheduler.schedule(swarm.now + 2 * everyMs * swarm.random(), () =>
      this.keepCalling(everyMs, continues),
    );
    const node = this.anyOf(swarm.awake.filter(({ kernel }) => isUp(kernel)));
    const name = this.anyOf(NAMES);
    this.call(node, name, swarm.random() < 0.2 ? 'slow-append' : 'append').catch((error: unknown) => {
      if (!(error instanceof SwarmError)) this.violations.push(`a call has failed: ${String(error)}`);
    });
    if (swarm.random() < SUBSCRIBER_SHARE)
      this.lists.subscribe(node, name, swarm.random() < 0.7 ? 'feed' : 'live query', true);
  }

  private async call({ kernel }: SimulatedNode, name: string, pattern: string): Promise<unknown> {
    return kernel.call(name, { pattern, data: ++this.lastEntry, timeoutMs: undefined, chain: [] });
  }

  /** Returns a node that runs one of the workers, or any node while that worker is between nodes. */
  private anyHost(): SimulatedNode {
    const { swarm } = this;
    const [row] = swarm.ownRows(this.anyOf(NAMES));
    return swarm.alive.find(({ key }) => key === row?.node) ?? this.anyOf(swarm.alive);
  }

  private anyOf<T>(items: readonly T[]): T {
    return items[Math.floor(this.swarm.random() * items.length)]!;
  }
}
