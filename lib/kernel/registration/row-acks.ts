// Waits until enough peers have acknowledged a row or its removal (guarantees P4 and P7).
import { hasJoined } from '../cluster/quorum/index.js';
import { NodeUnavailableError, OperationTimeoutError } from '../../common/errors/index.js';
import { Deadlines, DeadlineTask } from '../../common/runtime/deadlines.js';
import type { Row } from '../registry/row.js';
import type { NodeId } from '../../protocol/node-info.js';
import type { RegistrationParts } from './registration-parts.js';

type ReplicatedRow = Pick<Row, 'name' | 'type' | 'isPinned'>;

type ReplicationParts = Pick<
  RegistrationParts,
  'self' | 'runtime' | 'membership' | 'placements' | 'logPublisher' | 'acks'
>;

export class RowAcks {
  private readonly deadlines: Deadlines;

  constructor(private readonly parts: ReplicationParts) {
    this.deadlines = new Deadlines(parts.runtime);
  }

  /** The promise-based form of `whenAcknowledged`. */
  acknowledged(row: ReplicatedRow, deadline: number, requester?: NodeId, mustBeKnown = false): Promise<void> {
    return new Promise((resolve, reject) => {
      const done = (error?: Error): void => (error ? reject(error) : resolve());
      this.whenAcknowledged(row, deadline, requester, done, mustBeKnown);
    });
  }

  /** Like `acknowledged`, but also waits for every responsive peer, so that the caller's next request finds the change on any node. */
  known(row: ReplicatedRow, deadline: number): Promise<void> {
    return this.acknowledged(row, deadline, undefined, true);
  }

  /**
   * Calls `done` once enough peers have acknowledged the row's latest change. If `deadline` passes first,
   * calls `done` with an error.
   *
   * @param requester the requesting peer, which doesn't need to acknowledge because it receives the row
   * before the reply. The reply must be sent in the same tick.
   * @param mustBeKnown see `known`
   */
  whenAcknowledged(
    row: ReplicatedRow,
    deadline: number,
    requester: NodeId | undefined,
    done: (error?: OperationTimeoutError) => void,
    mustBeKnown = false,
  ): void {
    const { name, type } = row;
    const { runtime, logPublisher, placements, membership } = this.parts;
    // Under a quorum, the change must survive the loss of any minority, and `acks` alone may be too few for
    // that.
    const quorumAcks = (placements.quorumOfRow(row) ?? 1) - 1;
    // Only nodes with a quorum seat (voters) count, because they could form a later quorum without any other
    // node.
    const isVoter = (peer: NodeId): boolean =>
      membership.fencing.seatsOf(type).members.some((member) => member.info.id === peer && hasJoined(member));
    const acks = Math.max(this.parts.acks, quorumAcks);
    const now = runtime.now();
    const timeout = new DeadlineTask(() => {
      cancelWait();
      const timeoutMs = Math.max(0, deadline - now);
      done(new OperationTimeoutError(`waiting for other nodes to acknowledge "${name}"`, timeoutMs));
    });
    const acknowledged = (): void => {
      this.deadlines.clear(timeout);
      done();
    };
    this.deadlines.set(timeout, deadline, now);
    const cancelWait = logPublisher.whenAcknowledged(
      acks,
      requester,
      acknowledged,
      quorumAcks,
      isVoter,
      mustBeKnown,
    );
  }

  /**
   * Returns a function that waits until a row is `known`, and then calls `done`. It calls
   * `failed` instead if the deadline passes, or if this node has been fenced since this call.
   */
  watch(
    quorum: number | undefined,
    deadline: number,
    requester: NodeId | undefined,
    fencedReason: () => string,
    failed: (error: unknown) => void,
  ): (row: Row, done: () => void) => void {
    const wasFenced = quorum === undefined ? () => false : this.watchIncarnation();
    return (row, done) =>
      this.whenAcknowledged(
        row,
        deadline,
        requester,
        (error) => {
          if (error) failed(error);
          else if (wasFenced()) failed(new NodeUnavailableError(this.parts.self, fencedReason()));
          else done();
        },
        true,
      );
  }

  /** Returns a function that reports whether this node has been fenced and has rejoined since this call. */
  private watchIncarnation(): () => boolean {
    const { membership } = this.parts;
    const { incarnation } = membership.members.self.info;
    return () => membership.members.self.info.incarnation !== incarnation;
  }
}
