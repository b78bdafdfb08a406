import { VirtualRuntime } from '../../../lib/common/runtime/virtual-runtime.js';
import { RowStatus } from '../../../lib/kernel/registry/row.js';
import { FrameKind, type Frame, type LogRequestFrame, type LogEntry } from '../../../lib/protocol/frame.js';
import { nodeIdOf, type Hello, type NodeInfo } from '../../../lib/protocol/node-info.js';
import type { RowContent } from '../../../lib/protocol/row-content.js';
import type { Transport } from '../../../lib/protocol/transport.interface.js';
import { PROTOCOL } from '../../../lib/protocol/versions.js';
import type { SimulatedNode, SimulatedSwarm } from '../../simulation/harness/simulated-swarm.js';
import { until } from './swarm-view.js';

const PEER_HOST = '10.0.0.2';
const HEARTBEAT_MS = 1_000;

/**
 * A fake peer that sends the rows a test specifies as protocol frames. It isn't in the ring, so workers on
 * the node under test never move to it.
 */
export class ScriptedPeer {
  readonly info: NodeInfo;
  /** All frames from the node under test, in order. */
  readonly received: Frame[] = [];
  /** Handles a log request from the node under test. */
  answer: (have: LogRequestFrame) => void = (have) => this.catchUp(have);
  /** The position in the node's log that this peer reports when they link. */
  holds = 0;
  /** True if this peer accepts states that are offered to its workers. */
  takesStates = true;
  private readonly runtime: VirtualRuntime;
  private readonly transport: Transport;
  private readonly log: LogEntry[] = [];
  private linked: Hello | undefined;

  constructor(
    private readonly swarm: SimulatedSwarm,
    private readonly node: SimulatedNode,
    port = 6000,
  ) {
    const address = { host: PEER_HOST, port };
    this.runtime = new VirtualRuntime(swarm.scheduler);
    this.transport = swarm.network.transport(address, this.runtime);
    this.info = {
      ...address,
      // This ID sorts before every simulated node's, so this peer is the one that dials.
      id: nodeIdOf('a-peer', address),
      name: 'a-peer',
      incarnation: 1_000_000,
      firstIncarnation: 1_000_000,
      leaseMs: 3_000,
      quorums: {},
      weight: 1,
      labels: {},
      hosting: false,
      types: [],
    };
  }

  get id(): string {
    return this.info.id;
  }

  get isLinked(): boolean {
    return this.linked !== undefined;
  }

  /** The sequence number of this peer's last log entry. */
  get seq(): number {
    return this.log.length;
  }

  /** Dials the node and waits until it has requested this peer's log. */
  async link(): Promise<void> {
    await this.transport.open(() => ({
      hello: () => ({
        cluster: 'simulation',
        protocol: PROTOCOL,
        node: this.info,
        status: 'up',
        roll: 0,
      }),
      admit: () => undefined,
      linkOpened: (hello) => this.opened(hello),
      linkClosed: () => (this.linked = undefined),
      drained: () => undefined,
      frame: (_, frame) => this.hear(frame),
      dialed: (_, outcome) => {
        if (outcome.kind === 'nudged') this.transport.dial(this.node.kernel.self);
      },
    }));
    this.transport.dial(this.node.kernel.self);
    this.beat();
    await until(this.swarm, 'the peer is linked', () => this.of(FrameKind.LogRequest).length > 0);
  }

  /** Closes the connection. The node reconnects automatically. */
  break(): void {
    this.swarm.network.breakLink(this.id, this.node.kernel.self.id);
  }

  /** Appends entries to this peer's log and sends them. */
  say(...ops: LogEntry[]): void {
    const from = this.seq + 1;
    this.log.push(...ops);
    this.sendBatch(from, ops);
  }

  /** Sends entries with the given sequence numbers, whether or not they're in the log. */
  sendBatch(firstSeq: number, entries: readonly LogEntry[], incarnation = this.info.incarnation): void {
    this.send({ kind: FrameKind.LogBatch, incarnation, firstSeq, needsAck: true, entries });
  }

  send(frame: Frame): void {
    this.transport.send(this.node.kernel.self.id, frame);
  }

  /** Accepts the node's join after sending all rows, which unblocks the node's worker starts. */
  adopt(): void {
    this.send({ kind: FrameKind.JoinAccepted, memberDigest: 0, isVoter: true, fenced: [], unreachable: [] });
  }

  /** Returns all frames of one kind from the node under test. */
  of<K extends Frame['kind']>(kind: K): Array<Extract<Frame, { kind: K }>> {
    return this.received.filter((frame): frame is Extract<Frame, { kind: K }> => frame.kind === kind);
  }

  private opened(hello: Hello): void {
    this.linked = hello;
    this.send({ kind: FrameKind.LogRequest, incarnation: hello.node.incarnation, seq: this.holds });
  }

  private hear(frame: Frame): void {
    this.received.push(frame);
    switch (frame.kind) {
      case FrameKind.Ping:
        return this.send({ kind: FrameKind.Pong, id: frame.id, viewVersion: 1 });
      case FrameKind.LogRequest:
        return this.answer(frame);
      case FrameKind.MemberList:
        // This peer knows no other nodes.
        return frame.asks === 'nothing' ? undefined : this.send({ ...frame, asks: 'nothing', members: [] });
      case FrameKind.LogBatch:
        return this.acknowledge(frame.firstSeq + frame.entries.length - 1);
      case FrameKind.Snapshot:
        return frame.last ? this.acknowledge(frame.seq) : undefined;
      case FrameKind.StateOffer: {
        const taken = this.takesStates ? 1 : 0;
        const results = frame.offers.map(([name, , loserFence]) => [name, loserFence, taken] as const);
        return this.send({ kind: FrameKind.StateOfferResult, results });
      }
      default:
        return undefined;
    }
  }

  private catchUp({ incarnation, seq }: LogRequestFrame): void {
    const known = incarnation === this.info.incarnation ? seq : 0;
    const missed = this.log.slice(known);
    if (missed.length > 0) this.sendBatch(known + 1, missed);
    this.adopt();
  }

  private acknowledge(seq: number): void {
    this.send({ kind: FrameKind.LogAck, seq });
  }

  /** Sends periodic pings. They omit the log position, which only the test sends. */
  private beat(): void {
    this.send({
      kind: FrameKind.Ping,
      id: 1,
      stamp: 1,
      incarnation: this.info.incarnation,
      seq: null,
      digest: 0,
      eventLoopDelayMs: 0,
      clock: null,
    });
    this.runtime.after(HEARTBEAT_MS, () => this.beat());
  }
}

/** Returns a row in its wire format. By default, it's running, in no group, and has never moved. */
export function wireRow(
  name: string,
  more: {
    readonly type?: string;
    readonly fence?: number;
    readonly registration?: string;
    readonly groups?: readonly string[];
    readonly status?: RowStatus;
  } = {},
): RowContent {
  const {
    type = 'Worker',
    fence = 1_000,
    registration = `of ${name}`,
    groups = [],
    status = RowStatus.running,
  } = more;
  return { name, type, args: null, fence, registration, groups, status, flags: 0 };
}

/** Build log entries that add, remove, and update a row. */
export const track = (row: RowContent): LogEntry => [0, row];
export const untrack = (name: string): LogEntry => [1, name, 1];
export const update = (name: string, groups: readonly string[]): LogEntry => [
  2,
  name,
  RowStatus.running,
  groups,
];
