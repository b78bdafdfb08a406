import type { Frame } from '../../../../../lib/protocol/frame.js';
import type { NodeId } from '../../../../../lib/protocol/node-info.js';
import { PROTOCOL } from '../../../../../lib/protocol/versions.js';
import type {
  SendResult,
  Transport,
  TransportSnapshot,
} from '../../../../../lib/protocol/transport.interface.js';
import type { ManualRuntime } from '../../../common/runtime/support/manual-runtime.js';

/** A transport that delivers unencoded frames to test callbacks. A full link rejects them. */
export class FakeTransport implements Transport {
  readonly sent: Array<{ to: NodeId; frame: Frame }> = [];
  /** How many more frames the links accept before they're full. */
  room = Infinity;
  /** The simulated CPU time for sending a frame. */
  frameCostMs = 0;
  /** Return true to drop a frame silently. */
  loses: (frame: Frame) => boolean = () => false;
  private readonly links = new Map<NodeId, (frame: Frame) => void>();

  constructor(private readonly runtime: ManualRuntime) {}

  link(peer: NodeId, receive: (frame: Frame) => void = () => undefined): void {
    this.links.set(peer, receive);
  }

  unlink(peer: NodeId): void {
    this.links.delete(peer);
  }

  send(to: NodeId, frame: Frame): SendResult {
    const receive = this.links.get(to);
    if (!receive) return 'unlinked';
    if (this.room <= 0) return 'full';
    this.room--;
    this.runtime.spend(this.frameCostMs);
    this.sent.push({ to, frame });
    if (!this.loses(frame)) this.runtime.defer(() => this.links.get(to) === receive && receive(frame));
    return 'queued';
  }

  broadcast(to: Iterable<NodeId>, frame: Frame): NodeId[] {
    return [...to].filter((node) => this.send(node, frame) !== 'queued');
  }

  /** Returns the sent frames of one kind, optionally only those sent to `to`. */
  of<K extends Frame['kind']>(kind: K, to?: NodeId): Array<Extract<Frame, { kind: K }>> {
    const frames = this.sent.filter((entry) => to === undefined || entry.to === to).map(({ frame }) => frame);
    return frames.filter((frame): frame is Extract<Frame, { kind: K }> => frame.kind === kind);
  }

  protocolOf(peer: NodeId): number | undefined {
    return this.links.has(peer) ? PROTOCOL.max : undefined;
  }

  async open(): Promise<void> {}
  dial(): void {}
  disconnect(peer: NodeId): void {
    this.unlink(peer);
  }
  async close(): Promise<void> {}
  inspect(): TransportSnapshot {
    return { links: [], counters: {} };
  }
}
