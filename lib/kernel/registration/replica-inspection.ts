// Reads the replicas of a worker that isn't running before it's deleted without `force`. Its state can have waiting
// messages that no node knows of, because older releases preserve them, but don't pass on `Hello.relayTypes`.
import { headOf } from '../../common/entries/index.js';
import type { PayloadCodec } from '../../common/payload/payload.interface.js';
import { bytesOf, type StateBytes } from '../../common/payload/state-bytes.js';
import { asStateObject, OUTBOX_TASK, REMINDERS, type SavedReminder } from '../../stores/index.js';
import type { HostedReplicas } from '../durability/replicas/hosted-replicas.js';
import type { ReplicaRecovery } from '../durability/replicas/replica-recovery.js';
import type { Row } from '../tracker/row.js';
import { strandedMessagesError } from '../workers/stranded-messages.js';
import type { RegistrationParts } from './registration-parts.js';

type ReplicaInspectionParts = Pick<RegistrationParts, 'rows'> & {
  readonly codec: PayloadCodec;
  readonly hostedReplicas: Pick<HostedReplicas, 'find' | 'stateOf'>;
  readonly recovery: Pick<ReplicaRecovery, 'find' | 'witnessesOf'>;
};

export class ReplicaInspection {
  /** The rows whose search found no messages. A new activation has a new row. */
  private readonly cleared = new WeakSet<Row>();

  constructor(private readonly parts: ReplicaInspectionParts) {}

  /**
   * Throws if the replica that a worker would restart from has waiting messages. Returns a promise if other nodes must
   * be queried. The row can change in the meantime, so look it up and call this again afterward.
   */
  assertNoMessages(row: Row): Promise<void> | undefined {
    if (!row.isSuspended || this.cleared.has(row)) return undefined;
    const state = this.currentLocalState(row);
    if (state === undefined) return row.replicaNodes.length > 0 ? this.search(row) : undefined;
    if (this.hasMessages(() => state)) throw strandedMessagesError(row);
    return undefined;
  }

  /** Returns this node's replica, unless another node may have a newer one. */
  private currentLocalState(row: Row): StateBytes | undefined {
    const { hostedReplicas, recovery, rows } = this.parts;
    const { name, registration, replicaNodes, fence } = row;
    const replica = hostedReplicas.find(name, registration);
    if (!replica) return undefined;
    const isCurrent =
      replicaNodes.length === 0 ||
      (rows.has(row) && replica.fence >= fence) ||
      recovery.witnessesOf(name, registration).some((node) => replicaNodes.includes(node));
    return isCurrent ? hostedReplicas.stateOf(replica) : undefined;
  }

  private async search(row: Row): Promise<void> {
    const { recovery, codec } = this.parts;
    const found = await recovery.find(row.name, row.registration);
    if (this.hasMessages(() => found.choose(codec).replica?.state)) throw strandedMessagesError(row);
    this.cleared.add(row);
  }

  private hasMessages(read: () => StateBytes | undefined): boolean {
    try {
      const state = read();
      if (state === undefined) return false;
      const { [REMINDERS]: reminders = [] } = asStateObject(this.parts.codec.decode(headOf(bytesOf(state))));
      return (reminders as SavedReminder[]).some(({ pattern }) => pattern === OUTBOX_TASK);
    } catch {
      // A worker with a corrupt state must remain deletable.
      return false;
    }
  }
}
