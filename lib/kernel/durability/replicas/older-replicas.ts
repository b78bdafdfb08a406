// Nodes below protocol 9 send no spares. While one of them hosts workers, the newer nodes fetch the replicas of workers
// that aren't running, and keep them as spares (guarantee P9). A node that has no room for one sends it to others.
import type { PayloadCodec } from '../../../common/payload/payload.interface.js';
import type { Runtime } from '../../../common/runtime/runtime.interface.js';
import { runSliced } from '../../../common/runtime/slices.js';
import { FrameKind, type SavedState, type StatesSavedFrame } from '../../../protocol/frame.js';
import type { NodeId } from '../../../protocol/node-info.js';
import { protocolHas, takesFields } from '../../../protocol/versions.js';
import type { Members } from '../../cluster/members.js';
import { ring } from '../../distribution/ring-strategy.js';
import type { PacedSender } from '../../tracker/paced-sender.js';
import type { RegistryIndex } from '../../tracker/registry-index.js';
import type { Row } from '../../tracker/row.js';
import type { HostedReplicas } from './hosted-replicas.js';
import type { ReplicaRecovery } from './replica-recovery.js';
import type { ReplicaNodeChoice } from './replica-node-choice.js';
import type { ReplicaSaver } from './replica-saver.js';
import { GRACE_MS } from './spare-replicas.js';

/** The number of replicas that are fetched at a time. */
const SEARCHES = 16;

export interface OlderReplicasParts {
  readonly runtime: Runtime;
  readonly codec: PayloadCodec;
  readonly members: Members;
  readonly index: RegistryIndex;
  readonly hostedReplicas: Pick<HostedReplicas, 'saveSpare'>;
  readonly sender: PacedSender;
  readonly choice: Pick<ReplicaNodeChoice, 'countFor' | 'spareNodesOf'>;
  readonly replicaSaver: Pick<ReplicaSaver, 'nextFrameId'>;
  readonly recovery: Pick<ReplicaRecovery, 'findOn'>;
}

export class OlderReplicas {
  private isRunning = false;
  /** The unconfirmed spares that this node had no room for, by frame ID. */
  private readonly relayed = new Map<number, { readonly to: NodeId; done(isSaved: boolean): void }>();

  constructor(private readonly parts: OlderReplicasParts) {}

  /** Fetches in rounds until the last older host has left. */
  async run(): Promise<void> {
    const { runtime } = this.parts;
    if (this.isRunning) return;
    this.isRunning = true;
    // The registrations that weren't running in the last round, each with true if it has been fetched.
    let known = new Map<string, boolean>();
    while (this.olderHosts().length > 0) {
      await new Promise<void>((resolve) => void runtime.after(GRACE_MS / 2, resolve));
      const rows = await this.ownShare();
      const due = rows.filter(({ registration }) => known.get(registration) === false);
      const next = new Map(rows.map(({ registration }) => [registration, known.get(registration) ?? false]));
      const fetch = async (row: Row): Promise<void> => void next.set(row.registration, await this.fetch(row));
      while (due.length > 0) await Promise.all(due.splice(0, SEARCHES).map(fetch));
      known = next;
    }
    this.isRunning = false;
  }

  onStatesSaved(from: NodeId, { id, refused, mismatched }: StatesSavedFrame): void {
    const spare = this.relayed.get(id);
    if (spare?.to === from) spare.done(refused.length + mismatched.length === 0);
  }

  nodeUnlinked(node: NodeId): void {
    for (const spare of this.relayed.values()) if (spare.to === node) spare.done(false);
  }

  private olderHosts(): NodeId[] {
    return [...this.parts.members.peers()]
      .filter(
        ({ info, protocol }) => info.hosting && takesFields(protocol) && !protocolHas(protocol, 'Spares'),
      )
      .map(({ info }) => info.id);
  }

  /** Returns this node's share of the replicated workers that aren't running. */
  private async ownShare(): Promise<Row[]> {
    const { runtime, members, index } = this.parts;
    const { self } = members;
    const newer = members
      .ring()
      .filter((one) => one.info.hosting && (one === self || protocolHas(one.protocol, 'Spares')));
    if (!newer.includes(self)) return [];
    const rows: Row[] = [];
    const collect = (row: Row): void =>
      void (!row.isRunning && row.replicaNodes.length > 0 && rows.push(row));
    await new Promise<void>((done) => runSliced(runtime, index.visibleRows(), collect, done));
    if (rows.length === 0) return rows;
    const placement = ring().place(newer.map(({ info }) => info));
    return rows.filter(({ name }) => placement.nodeFor(name) === self.info.id);
  }

  /** Resolves to false if the fetch must be repeated. */
  private async fetch({ name, type, registration }: Row): Promise<boolean> {
    const { recovery, codec, hostedReplicas, members, choice } = this.parts;
    const found = await recovery.findOn(this.olderHosts(), name, registration);
    if (!found) return false;
    const { replica } = found.choose(codec);
    if (!replica) return true;
    const saved = [name, registration, replica.fence, replica.revision, replica.state] as const;
    const rejection = hostedReplicas.saveSpare(members.self.info.id, saved, found.witnesses);
    if (rejection === undefined || rejection === 'mismatched') return !rejection;
    // One more node takes this one's place.
    let keepers = 0;
    for (const node of choice.spareNodesOf(name, type))
      if (keepers <= choice.countFor(type) && (await this.relay(node, saved, found.witnesses))) keepers++;
    return keepers > 0;
  }

  private async relay(to: NodeId, saved: SavedState, standsFor: readonly NodeId[]): Promise<boolean> {
    const { members, replicaSaver, sender } = this.parts;
    const member = members.get(to);
    if (!member?.linked || !protocolHas(member.protocol, 'Spares')) return false;
    const id = replicaSaver.nextFrameId();
    const isSaved = new Promise<boolean>((done) => void this.relayed.set(id, { to, done }));
    sender.send(
      to,
      [{ kind: FrameKind.SaveStates, id, seq: 0, states: [saved], standsFor: [standsFor] }].values(),
    );
    return isSaved.finally(() => this.relayed.delete(id));
  }
}
