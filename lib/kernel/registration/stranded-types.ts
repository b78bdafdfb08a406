// Finds the worker types whose replicas have waiting messages, although `Hello.relayTypes` lacks them. That happens after
// a rollback, because older releases preserve the messages, but don't pass on the types.
import { Buffer } from 'node:buffer';
import { headOf } from '../../common/entries/index.js';
import { messageOf } from '../../common/errors/thrown.js';
import type { PayloadCodec } from '../../common/payload/payload.interface.js';
import { bytesOf, type StateBytes } from '../../common/payload/state-bytes.js';
import type { KernelLogger, Runtime } from '../../common/runtime/runtime.interface.js';
import type { NodeId } from '../../protocol/node-info.js';
import { protocolHas } from '../../protocol/versions.js';
import { asStateObject, OUTBOX_TASK, REMINDERS, type SavedReminder } from '../../stores/index.js';
import type { Member } from '../cluster/member.js';
import type { Members } from '../cluster/members.js';
import type { HostedReplicas } from '../durability/replicas/hosted-replicas.js';
import { LoggedReplica } from '../durability/replicas/logged-replica.js';
import type { RegistryIndex } from '../tracker/registry-index.js';

export const RELAY_TYPES_TOPIC = 'relay-types';
const ANNOUNCE_MS = 1_000;

export interface StrandedTypesParts {
  readonly runtime: Pick<Runtime, 'after'>;
  readonly logger: KernelLogger;
  readonly codec: PayloadCodec;
  readonly members: Members;
  readonly index: Pick<RegistryIndex, 'get'>;
  readonly hostedReplicas: Pick<HostedReplicas, 'newestOf'>;
  readonly relayTypes: Set<string>;
  ask(node: NodeId, topic: string, data: unknown, timeoutMs: number): Promise<unknown>;
}

export class StrandedTypes {
  private readonly found: string[] = [];

  constructor(private readonly parts: StrandedTypesParts) {}

  /** Adds a worker's type to `relayTypes` on all nodes if a local replica has waiting messages. */
  check(name: string): void {
    const { index, hostedReplicas, relayTypes, members } = this.parts;
    for (let replica = hostedReplicas.newestOf(name); replica; replica = replica.next) {
      const { state, registration } = replica;
      const head = state instanceof LoggedReplica ? state.head : state;
      const row = mentionsOutbox(head) ? index.get(name) : undefined;
      if (row?.registration !== registration || relayTypes.has(row.type) || !this.hasMessages(head)) continue;
      relayTypes.add(row.type);
      this.found.push(row.type);
      for (const peer of members.peers()) this.announce(peer);
    }
  }

  /** Also call this for a new link, whose hello may be older than a finding. */
  announce(peer: Member): void {
    const { ask, logger, runtime } = this.parts;
    if (this.found.length === 0 || !peer.linked || !protocolHas(peer.protocol, 'Hello.relayTypes')) return;
    ask(peer.info.id, RELAY_TYPES_TOPIC, this.found, ANNOUNCE_MS).catch((error: unknown) => {
      logger.debug(`can't tell ${peer.info.id} which types have waiting messages: ${messageOf(error)}`);
      runtime.after(ANNOUNCE_MS, () => this.announce(peer));
    });
  }

  onAnnouncement(types: readonly string[]): void {
    for (const type of types) this.parts.relayTypes.add(type);
  }

  private hasMessages(state: StateBytes): boolean {
    try {
      const { [REMINDERS]: reminders = [] } = asStateObject(this.parts.codec.decode(headOf(bytesOf(state))));
      return (reminders as SavedReminder[]).some(({ pattern }) => pattern === OUTBOX_TASK);
    } catch {
      // The worker's start reports a corrupt state, and `force` still deletes it.
      return true;
    }
  }
}

/** Rules out most states without decoding them. */
function mentionsOutbox(state: StateBytes): boolean {
  const encoded =
    typeof state === 'string' ? state : Buffer.from(state.buffer, state.byteOffset, state.length);
  return encoded.includes(OUTBOX_TASK);
}
