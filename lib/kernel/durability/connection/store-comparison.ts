// Finds out whether a store outage is this node's own, by having it and a few peers send the same statement at the
// same time. The statuses that the nodes have noticed can't tell, because each node notices the start and the end of a
// shared outage only with its next statement, which may first have to time out.
import { promiseWithResolvers } from '../../../common/runtime/promise-with-resolvers.js';
import type { Runtime } from '../../../common/runtime/runtime.interface.js';
import type { NodeId } from '../../../protocol/node-info.js';
import { STATEMENT_TIMEOUT_MS } from '../../../stores/index.js';
import type { Fitness } from '../../cluster/fitness.js';
import type { PeerStores, ProbeResult } from './peer-stores.js';
import type { StoreConnection } from './store-connection.js';

/** The length of a round, and the time that each node's statement has to succeed. */
const ROUND_MS = 1_000;
const PEERS_PER_ROUND = 3;
/** In how many rounds in a row only a peer's statement must succeed. */
const MIN_ROUNDS = 2;
/** How much later than its peers a node may recover from a shared outage, because its connections have to time out. */
const LAG_MS = 2 * STATEMENT_TIMEOUT_MS;

export interface StoreComparisonParts {
  readonly runtime: Runtime;
  readonly fitness: Pick<Fitness, 'has' | 'faultFound' | 'faultPersists' | 'faultAbsent'>;
  readonly peerStores: Pick<PeerStores, 'pick' | 'probe'>;
  readonly storeConnection: Pick<
    StoreConnection,
    'hasReplied' | 'outage' | 'isLost' | 'slowStatements' | 'probeDirectly' | 'abandonRequests'
  >;
}

export class StoreComparison {
  private isRunning = false;
  /** The peer whose statement succeeded in the last round. It's asked again, because the others may share the fault. */
  private workingPeer: NodeId | undefined;
  /** How many rounds in a row only the peers could use the store. */
  private behindRounds = 0;
  /** The last monotonic time at which no node could use the store, as far as this node knows. */
  private sharedAt = -Infinity;

  constructor(private readonly parts: StoreComparisonParts) {}

  /** True if only a peer could use the store in the last round. If that lasts, saves go through a peer. */
  get isBehind(): boolean {
    return this.behindRounds > 0;
  }

  /**
   * Runs rounds for as long as the store fails, or this node is unfit. A slow statement starts them too, so that the
   * verdict is ready when it times out.
   */
  async compare(): Promise<void> {
    const { storeConnection, fitness } = this.parts;
    if (this.isRunning || !storeConnection.hasReplied) return;
    this.isRunning = true;
    while (storeConnection.outage !== undefined || storeConnection.slowStatements > 0 || fitness.has('store'))
      await this.round();
    this.behindRounds = 0;
    this.isRunning = false;
  }

  private async round(): Promise<void> {
    const { runtime, peerStores, storeConnection, fitness } = this.parts;
    const { promise: hasEnded, resolve } = promiseWithResolvers<void>();
    runtime.after(ROUND_MS, resolve);
    const peers = peerStores.pick(PEERS_PER_ROUND, this.workingPeer);
    if (peers.length === 0 && !fitness.has('store')) {
      this.behindRounds = 0;
      return hasEnded;
    }
    const [works, ...results] = await Promise.all([
      Promise.race([storeConnection.probeDirectly(), hasEnded.then(() => false)]),
      ...peers.map((peer) => peerStores.probe(peer, ROUND_MS)),
    ]);
    const workedMs = Math.max(...results.map((ms) => (typeof ms === 'number' ? ms : -1)));
    this.workingPeer = peers[results.indexOf(workedMs)];
    if (this.workingPeer !== undefined) this.sharedAt = Math.max(this.sharedAt, runtime.now() - workedMs);
    this.judge(works, results);
    return hasEnded;
  }

  private judge(works: boolean, results: readonly ProbeResult[]): void {
    const { runtime, storeConnection, fitness } = this.parts;
    const { outage, isLost } = storeConnection;
    const now = runtime.now();
    this.behindRounds = !works && this.workingPeer !== undefined ? this.behindRounds + 1 : 0;
    const havePeersFailed = results.length > 0 && this.workingPeer === undefined;
    if (!works && havePeersFailed) this.sharedAt = now;
    // At the end of a shared outage, this node may only have been the first to notice.
    const hasSharedEnded = now - this.sharedAt >= LAG_MS;
    // Slow peers don't end a probation. If the workers' own load is the cause, they would move back and forth.
    const isNeeded = havePeersFailed && hasSharedEnded && results.every((result) => result === 'lost');
    if (works && outage === undefined) return fitness.faultAbsent('store', isNeeded);
    if (fitness.has('store')) return fitness.faultPersists('store');
    if (this.behindRounds < MIN_ROUNDS || !isLost || !hasSharedEnded) return undefined;
    fitness.faultFound('store', `${this.workingPeer} can use the store, but on this node, ${outage}`);
    return storeConnection.abandonRequests();
  }
}
