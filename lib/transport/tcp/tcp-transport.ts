import { Buffer } from 'node:buffer';
import type { Server, Socket } from 'node:net';

import { SwarmConfigurationError } from '../../common/errors/index.js';
import type { KernelLogger, Runtime } from '../../common/runtime/runtime.interface.js';
import type { EncodedFrame } from '../../protocol/codec/frame-codec.js';
import type { Frame } from '../../protocol/frame.js';
import { addressKey, type Address, type NodeId } from '../../protocol/node-info.js';
import type {
  SendResult,
  Transport,
  TransportHandler,
  TransportSnapshot,
} from '../../protocol/transport.interface.js';
import {
  DatabaseSockets,
  type DatabaseSocketsOptions,
  newPortlessAddress,
} from '../database/database-sockets.js';
import { completeWrite } from '../database/secret-tls.js';
import { AcceptedConnection } from './accepted-connection.js';
import { DialAttempt } from './dial-attempt.js';
import { LinkTable } from './link-table.js';
import { SecretKeys } from './secret-proof.js';
import { failureOf, Sockets } from './sockets.js';
import { explainTlsError } from './tls-errors.js';
import type { SwarmTlsOptions } from './tls-options.js';
import { DEFAULT_TCP_LIMITS, type TcpLimits } from './tcp-limits.js';
import { keyOf, PendingConnections } from './pending-connections.js';
import { maxFrameBytes } from './wire.js';

export interface TcpTransportOptions {
  /** The host that other nodes dial. */
  readonly host: string;
  /** The local address to bind. */
  readonly listen: string;
  /** The port that other nodes dial, or 0 to pick a free port. */
  readonly port: number;
  /** The local port to bind, if it differs from `port` because of port forwarding. */
  readonly listenPort?: number | undefined;
  /**
   * The largest message body that this node accepts, as announced in its hello. A frame far above this limit
   * closes the link.
   */
  readonly maxPayloadBytes: number;
  readonly logger: KernelLogger;
  readonly runtime: Runtime;
  readonly limits?: Partial<TcpLimits>;
  /** The TLS settings. If omitted, only `secrets` protects the connections. */
  readonly tls?: SwarmTlsOptions;
  /**
   * The shared secrets. The first is used for signing, and all are accepted. Without a secret, any host that
   * can reach the port can link.
   */
  readonly secrets?: readonly string[];
  /** The database that carries links. With `isPortless`, it carries all of them, and the node doesn't listen. */
  readonly links?:
    | (Pick<DatabaseSocketsOptions, 'backend' | 'cluster' | 'heartbeatMs' | 'suspectAfterMs'> & {
        readonly isPortless: boolean;
      })
    | undefined;
}

/**
 * Carries frames over `node:net` or `node:tls` sockets. It doesn't use Nest's `ClientProxy`, `JsonSocket`, or
 * `ServerTCP`, because they're 2.5 times slower, two of them can deadlock, and their `listen` may never call
 * back.
 *
 * A peer must have the same cluster name and a compatible protocol version. The handler is never called after
 * `close`.
 */
export class TcpTransport implements Transport {
  private readonly table: LinkTable;
  private readonly limits: TcpLimits;
  private readonly attempts = new Map<string, DialAttempt>();
  private readonly accepted = new Set<AcceptedConnection>();
  /** All open sockets. `close` waits for them. */
  private readonly unclosed = new Set<Socket>();
  private readonly unproved: PendingConnections;
  private readonly sockets: Sockets;
  private server: Server | undefined;
  private wasOpened = false;
  private bound: Address | undefined;
  private closed: Promise<void> | undefined;

  constructor(private readonly options: TcpTransportOptions) {
    const limits = { ...DEFAULT_TCP_LIMITS, ...options.limits };
    const largestFrame = maxFrameBytes(options.maxPayloadBytes);
    this.limits = { ...limits, hardQueueBytes: Math.max(limits.hardQueueBytes, 2 * largestFrame) };
    this.unproved = new PendingConnections(this.limits.pendingHandshakes, () => options.runtime.random());
    this.sockets = new Sockets(options.tls, this.limits.handshakeTimeoutMs);
    this.table = new LinkTable({
      runtime: options.runtime,
      limits: this.limits,
      sockets: this.sockets,
      keys: new SecretKeys(options.secrets ?? []),
      maxFrameBytes: largestFrame,
      logger: options.logger,
      dial: (address, name) => this.dialAs(address, name),
    });
  }

  get carrier(): Transport['carrier'] {
    return this.sockets.database;
  }

  /** @throws SwarmConfigurationError if the address can't be bound, or the database can't carry links */
  async open(handlerFor: (bound: Address) => TransportHandler): Promise<void> {
    const { links, secrets = [], runtime, logger } = this.options;
    if (this.wasOpened) throw new Error('the transport has already been opened');
    this.wasOpened = true;
    const bound = links?.isPortless ? newPortlessAddress() : await this.listen();
    try {
      if (links) {
        const options = {
          ...links,
          secrets,
          runtime,
          logger,
          handshakeTimeoutMs: this.limits.handshakeTimeoutMs,
        };
        this.sockets.database = new DatabaseSockets(options, bound, (socket) => this.accept(socket));
        await this.sockets.database.exchange.open();
      }
      this.bound = bound;
      this.table.handler = handlerFor(bound);
    } catch (error) {
      this.server?.close();
      await this.sockets.database?.close(0);
      throw error;
    }
  }

  private listen(): Promise<Address> {
    const { host, listen, port, listenPort, logger } = this.options;
    const bindable = { host: listen, port: listenPort ?? port };
    const server = this.makeServer();
    this.server = server;
    return new Promise((resolve, reject) => {
      server.once('error', (error) => reject(listenError(bindable, error)));
      // Set `exclusive`, because `node:cluster` workers are separate nodes and must not share a port.
      server.listen({ ...bindable, exclusive: true }, () => {
        server.removeAllListeners('error');
        server.on('error', (error) => logger.warn(`the listening socket failed: ${error.message}`));
        const address = server.address();
        const isChosen = port === 0 && typeof address === 'object' && address !== null;
        resolve({ host, port: isChosen ? address.port : port });
      });
    });
  }

  dial(address: Address): void {
    this.dialAs(address, undefined);
  }

  private dialAs(address: Address, name: string | undefined): void {
    const key = addressKey(address);
    if (this.closed !== undefined || this.bound === undefined || this.attempts.has(key)) return;
    if (key === addressKey(this.bound)) {
      this.table.dialedSelf(address);
      return;
    }
    try {
      const owner = {
        socketCreated: (socket: Socket) => this.track(socket),
        done: () => void this.attempts.delete(key),
      };
      this.attempts.set(key, new DialAttempt(address, this.table, owner, name));
    } catch (error) {
      this.table.dialed(address, { kind: 'unreachable', message: (error as Error).message });
    }
  }

  send(to: NodeId, frame: Frame, isJoint?: boolean): SendResult {
    return this.table.linkOf(to)?.send(frame, isJoint) ?? 'unlinked';
  }

  broadcast(to: Iterable<NodeId>, frame: Frame): NodeId[] {
    const missed: NodeId[] = [];
    /** The encoded frame, indexed by protocol version. There can be several during an upgrade. */
    const encoded: Array<EncodedFrame | undefined> = [];
    for (const node of to) {
      const link = this.table.linkOf(node);
      const taken = link?.sendEncoded((encoded[link.protocol] ??= this.encodedForAll(frame, link.protocol)));
      if (taken !== 'queued') missed.push(node);
    }
    return missed;
  }

  protocolOf(peer: NodeId): number | undefined {
    return this.table.linkOf(peer)?.protocol;
  }

  disconnect(peer: NodeId, reason: string, flush = false): void {
    this.table.disconnect(peer, reason, flush);
  }

  flush(): void {
    this.table.flush();
    if (!this.sockets.database) return;
    for (const socket of this.unclosed) completeWrite(socket);
    this.sockets.database.exchange.flushNow();
  }

  close(withinMs = Infinity): Promise<void> {
    this.closed ??= this.shutDown(Math.min(withinMs, this.limits.flushTimeoutMs));
    return this.closed;
  }

  inspect(): TransportSnapshot {
    return this.table.inspect();
  }

  private encodedForAll(frame: Frame, protocol: number): EncodedFrame {
    const { kind, head, tail } = this.table.encoder.encode(frame, undefined, protocol);
    return { kind, head: Buffer.from(head), tail };
  }

  private makeServer(): Server {
    return this.sockets.server({
      reached: (socket) => this.reached(socket),
      accepted: (socket) => this.accept(socket),
      failed: (from, error) => {
        const kind = failureOf(error);
        this.table.counted(`handshake-${kind}`);
        if (kind === 'tls') this.table.linkFailed(from, explainTlsError(error, 'acceptor'));
      },
    });
  }

  private reached(socket: Socket): boolean {
    if (this.closed !== undefined || this.table.handler === undefined) return false;
    this.track(socket);
    const surplus = this.unproved.add(socket);
    if (surplus !== undefined) {
      this.table.tooManyPending(this.limits.pendingHandshakes, surplus.remoteAddress ?? 'unknown');
      surplus.destroy();
    }
    return true;
  }

  private accept(socket: Socket): void {
    if (this.closed !== undefined || this.table.handler === undefined) return void socket.destroy();
    // Compute the key now, because a closed socket has no remote address.
    const key = keyOf(socket);
    this.track(socket);
    const accepted: AcceptedConnection = new AcceptedConnection(socket, this.table, (isLinked) => {
      if (isLinked) this.unproved.delete(key);
      this.accepted.delete(accepted);
    });
    this.accepted.add(accepted);
  }

  private track(socket: Socket): void {
    if (this.unclosed.has(socket)) return;
    this.unclosed.add(socket);
    socket.once('close', () => this.unclosed.delete(socket));
  }

  private async shutDown(withinMs: number): Promise<void> {
    const deadline = this.options.runtime.now() + withinMs;
    this.table.close(withinMs);
    for (const attempt of this.attempts.values()) attempt.abort();
    for (const accepted of this.accepted) accepted.abort();
    this.unproved.destroy();
    this.attempts.clear();
    this.accepted.clear();
    const { server } = this;
    // This includes sockets that were closed earlier and are still waiting for the peer to close its side.
    const closeTimer = this.options.runtime.after(withinMs, () => {
      for (const socket of this.unclosed) socket.destroy();
    });
    await Promise.all([
      ...Array.from(
        this.unclosed,
        (socket) => new Promise<void>((resolve) => socket.once('close', () => resolve())),
      ),
      server?.listening === true ? new Promise<void>((resolve) => server.close(() => resolve())) : undefined,
    ]);
    closeTimer.cancel();
    await this.sockets.database?.close(Math.max(deadline - this.options.runtime.now(), 0));
  }
}

const LISTEN_ERRORS: Readonly<Record<string, string>> = {
  EADDRINUSE: 'the port is already in use: choose another port, or 0 to pick a free one',
  EADDRNOTAVAIL: "the address doesn't belong to this machine: set `listen` to a local address or 0.0.0.0",
  EACCES: 'permission denied: ports below 1024 require extra privileges',
  ENOTFOUND: "the host name doesn't resolve",
};

/** Converts a bind failure into a configuration error with a suggested fix. */
function listenError(address: Address, error: Error & { readonly code?: string }): SwarmConfigurationError {
  const reason = LISTEN_ERRORS[error.code ?? ''] ?? error.message;
  return new SwarmConfigurationError([
    `cannot listen on ${addressKey(address)}: ${reason} (${error.code ?? 'unknown'})`,
  ]);
}
