// Passes on the replicas of a leaving node, including the states of the workers that it had to stop (guarantee P9).
import type { ReplicaSaver } from '../durability/replicas/replica-saver.js';
import type { SpareReplicas } from '../durability/replicas/spare-replicas.js';
import type { Row } from '../registry/row.js';
import type { HandoffParts } from './handoff-parts.js';

/** The time that the spares of one small state take. It allows for a throttled CPU. */
const MS_PER_STATE = 0.25;
/** This many states are passed on however late it is. */
const MIN_STATES = 500;

export interface LastReplicasParts extends Pick<
  HandoffParts,
  'runtime' | 'membership' | 'placements' | 'index' | 'rows' | 'hostedReplicas' | 'idleWaiters'
> {
  readonly spares: SpareReplicas;
  readonly replicaSaver: Pick<ReplicaSaver, 'currentReplicaNodes'>;
}

export class LastReplicas {
  /** The workers that were left behind, each with the nodes that had its latest revision. */
  private readonly left = new Map<string, ReturnType<ReplicaSaver['currentReplicaNodes']>>();

  /**
   * @param remaining the workers that are about to be stopped
   * @param end the monotonic time at which the drain ends
   */
  constructor(
    private readonly parts: LastReplicasParts,
    remaining: readonly Row[],
    private readonly end: number,
  ) {
    for (const { name } of remaining) this.left.set(name, parts.replicaSaver.currentReplicaNodes(name));
  }

  /**
   * Marks the stopped workers as not running, so that their states are passed on too. If the time is too short for all
   * of them, it goes to those that no staying node has.
   */
  suspend(remaining: Iterable<Row>): void {
    const { rows, hostedReplicas, spares, runtime } = this.parts;
    if (!this.isAnyHostStaying) return;
    const stopped = [...remaining].filter(
      (row) => row.isRunning && hostedReplicas.find(row.name, row.registration),
    );
    const hasTime = this.left.size <= Math.max(MIN_STATES, (this.end - runtime.now()) / MS_PER_STATE);
    const due = hasTime ? stopped : stopped.filter(({ name }) => !this.isOnStayingNode(name));
    for (const row of due) rows.transition(row, 'suspend');
    if (due.length > 0) spares.flush();
  }

  /**
   * True if other nodes still depend on replicas stored here, either for workers that moved away or for the peers' own
   * workers. Those that have been passed on as spares, or that `suspend` has skipped, don't count. Neither do replicas
   * of a type without a quorum, because too few nodes remain to take them over.
   */
  get areNeeded(): boolean {
    const { hostedReplicas, index, rows, placements, spares } = this.parts;
    const lacksQuorum = (name: string): boolean => {
      const type = index.get(name)?.type;
      return type !== undefined && placements.isBelowQuorum(type) && !placements.awaitedSeat(type);
    };
    if (!this.isAnyHostStaying) return false;
    for (const name of hostedReplicas.names())
      if (!rows.get(name)?.isRunning && !spares.isPassedOn(name) && !lacksQuorum(name)) return true;
    return false;
  }

  /** Sends the last spares. Resolves to the workers whose state no staying node has confirmed. */
  async passOn(): Promise<string[]> {
    const { spares, idleWaiters } = this.parts;
    spares.flush();
    if (spares.size > 0) await idleWaiters.waitFor(this.end, () => spares.size === 0);
    return this.isAnyHostStaying ? spares.stranded().filter((name) => !this.isOnStayingNode(name)) : [];
  }

  /** If every node is leaving, no worker will restart. */
  private get isAnyHostStaying(): boolean {
    return this.parts.membership.members.ring().some(({ info }) => info.hosting);
  }

  private isOnStayingNode(name: string): boolean {
    return (this.left.get(name) ?? []).some(({ node, incarnation }) => {
      const member = this.parts.membership.members.get(node);
      return member?.status === 'up' && member.linked && member.info.incarnation === incarnation;
    });
  }
}
