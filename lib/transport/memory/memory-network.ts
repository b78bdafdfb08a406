// Carries frames between nodes in the same process. It mimics the TCP transport's links, handshakes,
// ordering, and losses, but doesn't encode anything. During a partition, it buffers the frames that TCP would
// retransmit.
import type { Runtime } from '../../common/runtime/runtime.interface.js';
import type { Frame } from '../../protocol/frame.js';
import { addressKey, type Address, type NodeId } from '../../protocol/node-info.js';
import type { Transport } from '../../protocol/transport.interface.js';
import { MemoryTransport, type TransportNetwork } from './memory-transport.js';

/** Options for `MemoryNetwork`. By default, frames arrive with no delay and are never lost. */
export interface MemoryNetworkOptions {
  /**
   * Returns the latency for the next frame, in milliseconds. The default is 0. Frames on the same link stay
   * in order.
   */
  readonly latencyMs?: () => number;
  /**
   * Returns a frame's transmission time in milliseconds (its size divided by the bandwidth), which delays
   * later frames on the link. The default is 0.
   */
  readonly transmitMs?: (frame: Frame) => number;
  /**
   * Returns the delay before resending frames that a partition blocked for `blockedMs`, to simulate TCP's
   * exponential backoff. The default is 0.
   */
  readonly resendMs?: (blockedMs: number) => number;
  /** Returns true to drop a frame while leaving the link open, for testing frame loss. */
  readonly loses?: (from: Address, to: Address, frame: Frame) => boolean;
}

/** The first port assigned to transports that bind port 0. */
const FIRST_PORT = 10_000;

/** A simulated network that connects in-memory transports by address. */
export class MemoryNetwork implements TransportNetwork {
  private readonly transports = new Map<string, MemoryTransport>();
  private readonly cuts = new Set<string>();
  private readonly hidden = new Set<string>();
  private nextPort = FIRST_PORT;

  constructor(
    readonly runtime: Runtime,
    private readonly options: MemoryNetworkOptions = {},
  ) {}

  /** Creates a transport that listens on `address` once it's opened. Port 0 picks a free port. */
  transport(address: Address, runtime: Runtime = this.runtime): Transport {
    return new MemoryTransport(this, address, runtime);
  }

  /**
   * Partitions two nodes from each other in both directions. Frames are buffered until the partition heals.
   */
  cut(a: NodeId, b: NodeId): void {
    this.cutOneWay(a, b);
    this.cutOneWay(b, a);
  }

  /** Blocks traffic from `a` to `b` only. Each can be a node ID or `host:port`. */
  cutOneWay(a: NodeId, b: NodeId): void {
    this.cuts.add(`${keyOf(a)}>${keyOf(b)}`);
  }

  /** Blocks incoming dials to a node. It can still dial out, and its existing links stay open. */
  hide(node: NodeId): void {
    this.hidden.add(keyOf(node));
  }

  show(node: NodeId): void {
    this.hidden.delete(keyOf(node));
  }

  /** Heals all partitions and unhides all nodes. */
  heal(): void {
    this.cuts.clear();
    this.hidden.clear();
    for (const transport of this.transports.values()) transport.healed();
  }

  /** Heals the partition between two nodes. */
  healBetween(a: NodeId, b: NodeId): void {
    this.cuts.delete(`${keyOf(a)}>${keyOf(b)}`);
    this.cuts.delete(`${keyOf(b)}>${keyOf(a)}`);
    for (const key of [keyOf(a), keyOf(b)]) this.transports.get(key)?.healed();
  }

  /** Resets the link between two nodes, losing any frames in flight. The nodes can reconnect immediately. */
  breakLink(a: NodeId, b: NodeId): void {
    this.transports.get(keyOf(a))?.broken(keyOf(b));
    this.transports.get(keyOf(b))?.broken(keyOf(a));
  }

  /**
   * Simulates a process crash: the node's links are reset, and its port refuses connections. Frames that it
   * already sent still arrive, unless `losesInFlight` is set to simulate a machine failure.
   */
  crash(node: NodeId, losesInFlight = false): void {
    const key = keyOf(node);
    const transport = this.transports.get(key);
    this.transports.delete(key);
    transport?.crashed(losesInFlight);
  }

  /**
   * Pauses a node's process, like SIGSTOP. Frames that it already sent still arrive, incoming frames are
   * queued, and new connections are accepted but get no hello.
   */
  pause(node: NodeId): void {
    this.transports.get(keyOf(node))?.inbox.pause();
  }

  /** Resumes a paused process, like SIGCONT. It then reads everything that arrived in the meantime. */
  resume(node: NodeId): void {
    this.transports.get(keyOf(node))?.inbox.resume();
  }

  bind(transport: MemoryTransport, { host, port }: Address): Address {
    const address = { host, port: port === 0 ? this.nextPort++ : port };
    const key = addressKey(address);
    if (this.transports.has(key)) throw new Error(`${key} is in use`);
    this.transports.set(key, transport);
    return address;
  }

  release(address: Address): void {
    this.transports.delete(addressKey(address));
  }

  at(address: Address): MemoryTransport | undefined {
    return this.transports.get(addressKey(address));
  }

  isCut(from: Address, to: Address): boolean {
    // This runs for every frame and partitions are rare, so avoid building the key.
    return this.cuts.size > 0 && this.cuts.has(`${addressKey(from)}>${addressKey(to)}`);
  }

  isHidden(address: Address): boolean {
    return this.hidden.size > 0 && this.hidden.has(addressKey(address));
  }

  isCutBetween(a: Address, b: Address): boolean {
    return this.isCut(a, b) || this.isCut(b, a);
  }

  loses(from: Address, to: Address, frame: Frame): boolean {
    return this.options.loses?.(from, to, frame) === true;
  }

  transmitMs(frame: Frame): number {
    return this.options.transmitMs?.(frame) ?? 0;
  }

  resendMs(blockedMs: number): number {
    return this.options.resendMs?.(blockedMs) ?? 0;
  }

  latencyMs(): number {
    return this.options.latencyMs?.() ?? 0;
  }
}

/** Returns the `host:port` part of a node ID. A plain address is returned unchanged. */
function keyOf(node: NodeId): string {
  return node.slice(node.indexOf('@') + 1);
}
