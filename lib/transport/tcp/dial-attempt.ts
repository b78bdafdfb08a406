import { isIP, type Socket } from 'node:net';

import type { Timer } from '../../common/runtime/runtime.interface.js';
import { addressKey, type Address, type Hello, type Refusal } from '../../protocol/node-info.js';
import type { DialOutcome } from '../../protocol/transport.interface.js';
import { HandshakeConnection, type HandshakeFailure } from './handshake-connection.js';
import type { HandshakeMessage } from './handshake-message.js';
import { hasToDial, checkHello } from '../../protocol/handshake-rules.js';
import type { LinkBroker } from './link-broker.js';
import { printable } from './printable-text.js';
import { isTlsError, explainTlsError, type LinkProblem } from './tls-errors.js';
import { UnitKind } from './wire.js';

/** What a `DialAttempt` needs from the transport that started it. */
export interface DialOwner {
  /** Called for each new socket, so that the transport can close it during shutdown. */
  socketCreated(socket: Socket): void;
  done(): void;
}

/**
 * The delay before opening another connection in parallel. The operating system takes a second to resend a
 * lost SYN, so this is faster on a flaky network.
 */
const RETRY_CONNECT_MS = 250;
/** The connect timeout is counted in checks, so that this node gets as many ticks, however busy it is. */
const CONNECT_CHECKS = 4;

/**
 * Runs the dialer's side of a connection until it becomes a link or fails. It ends with an outcome
 * unless it's aborted, and may report `slow` any number of times before that.
 */
export class DialAttempt {
  /** Sockets that are still connecting. The first to connect is used, and the rest are closed. */
  private readonly connecting = new Set<Socket>();
  private retryTimer: Timer | undefined;
  private checkTimer: Timer | undefined;
  /** Monotonic time of the last `slow` outcome, if there was one. */
  private reportedAt: number | undefined;
  private hasReplied = false;
  private connection: HandshakeConnection | undefined;
  private repeated = false;
  private done = false;

  /** @throws if `node:net` rejects the address as invalid */
  constructor(
    private readonly address: Address,
    private readonly broker: LinkBroker,
    private readonly owner: DialOwner,
    /** The name that the peer's TLS certificate must be valid for. Defaults to the address's host. */
    private readonly name?: string,
  ) {
    this.connect();
    this.checkLater();
  }

  /** Cancels the attempt without reporting an outcome. */
  abort(): void {
    this.done = true;
    this.checkTimer?.cancel();
    this.stopConnecting();
    this.connection?.destroy();
  }

  private connect(): void {
    const { sockets } = this.broker;
    const socket = sockets.dial(this.address, this.name);
    this.owner.socketCreated(socket);
    this.connecting.add(socket);
    socket.once('encrypted' in socket ? 'secureConnect' : 'connect', () => this.connected(socket));
    socket.on('error', this.onConnectError);
    // Don't start the retry timer until DNS resolves, because a second connection would wait for the same
    // lookup.
    if (isIP(this.address.host) === 0) socket.once('lookup', () => this.retryConnectLater(socket));
    else this.retryConnectLater(socket);
  }

  private retryConnectLater(after: Socket): void {
    // The attempt may have ended during the lookup.
    if (!this.connecting.has(after)) return;
    this.retryTimer?.cancel();
    this.retryTimer = this.broker.runtime.after(RETRY_CONNECT_MS, () => {
      // Don't race a socket that has connected and is only waiting for its TLS handshake.
      if ([...this.connecting].every(({ connecting }) => connecting)) this.connect();
    });
  }

  /** Closes all sockets that are still connecting. */
  private stopConnecting(): void {
    this.retryTimer?.cancel();
    for (const socket of this.connecting) {
      socket.off('error', this.onConnectError);
      socket.on('error', () => undefined);
      socket.destroy();
    }
    this.connecting.clear();
  }

  private checkLater(since = this.broker.runtime.now(), checks = 1): void {
    const { runtime, limits, sockets } = this.broker;
    const { connectTimeoutMs, handshakeTimeoutMs } = limits;
    this.checkTimer?.cancel();
    this.checkTimer = runtime.after(connectTimeoutMs / CONNECT_CHECKS, () => {
      const now = runtime.now();
      // With TLS, a socket is accepted before it counts as connected.
      const accepted =
        this.connection?.socket ??
        [...this.connecting].find((socket) => sockets.isAccepted(this.address, socket));
      if (!accepted && checks >= CONNECT_CHECKS)
        return this.end({
          kind: 'unreachable',
          message: `the connection timed out after ${connectTimeoutMs} ms`,
        });
      if (accepted && !this.connection && now - since >= handshakeTimeoutMs)
        return this.end({
          kind: 'unreachable',
          message: `the TLS handshake timed out after ${handshakeTimeoutMs} ms`,
        });
      if (accepted && now - (this.reportedAt ?? since) >= connectTimeoutMs) this.reportSlow(accepted, now);
      return this.checkLater(since, checks + 1);
    });
  }

  private reportSlow(socket: Socket, now: number): void {
    const { broker, address, hasReplied } = this;
    this.reportedAt = now;
    this.hasReplied = false;
    broker.sockets.keepAlive(address, socket);
    broker.dialed(address, { kind: 'slow', message: 'the handshake is slow', hasReplied });
  }

  private connected(socket: Socket): void {
    this.broker.deliverEvents();
    if (this.done || !this.connecting.delete(socket)) return;
    this.hasReplied = 'encrypted' in socket;
    socket.off('error', this.onConnectError);
    this.stopConnecting();
    const { runtime, limits, keys } = this.broker;
    const listener = {
      message: (message: HandshakeMessage) => this.messageReceived(message),
      progressed: () => void (this.hasReplied = true),
      failed: (failure: HandshakeFailure) => this.failed(failure),
      deliverEvents: () => this.broker.deliverEvents(),
    };
    const proof = keys.isEmpty ? undefined : keys.proof('dialler');
    const { handshakeTimeoutMs } = limits;
    this.connection = new HandshakeConnection(socket, listener, runtime, handshakeTimeoutMs, proof);
    try {
      this.connection.send({ kind: UnitKind.Hello, hello: this.broker.hello(this.address) });
    } catch (error) {
      this.end({ kind: 'unreachable', message: `failed to send the hello: ${(error as Error).message}` });
    }
  }

  private readonly onConnectError = (error: Error & { code?: string }): void => {
    this.broker.deliverEvents();
    const kind = error.code === 'ECONNREFUSED' ? 'refused' : 'unreachable';
    const key = addressKey(this.address);
    // With TLS 1.2, a rejected certificate surfaces here, before the socket counts as connected.
    const problem = isTlsError(error)
      ? explainTlsError(error, 'dialler')
      : error.code === 'ECONNRESET'
        ? this.broker.sockets.ownCertificateProblem
        : descriptorProblem(error.code);
    if (problem) this.broker.linkFailed(key, problem);
    this.end({ kind, message: problem?.reason ?? (error.message || `${error.code} ${key}`) });
    this.broker.deliverEvents();
  };

  private messageReceived(message: HandshakeMessage): void {
    switch (message.kind) {
      case UnitKind.Welcome:
        return this.welcomed(message.hello);
      case UnitKind.Nudge: {
        const known =
          this.broker.linkOf(message.hello.node.id)?.peer.node.incarnation === message.hello.node.incarnation;
        const { node: peer, status } = message.hello;
        return this.end(known ? { kind: 'known', peer } : { kind: 'nudged', peer, status });
      }
      case UnitKind.Self:
        return this.end({ kind: 'self', peer: message.hello.node });
      case UnitKind.Refuse: {
        const { refusal, peer } = message;
        return this.end({
          kind: 'rejected',
          message: printable(refusal.message),
          refusal,
          ...(peer === undefined ? {} : { peer }),
        });
      }
      default:
        return this.end({ kind: 'rejected', message: 'the peer sent a handshake message out of order' });
    }
  }

  private welcomed(peer: Hello): void {
    const own = this.broker.hello();
    const verdict = checkHello(own, peer) ?? this.broker.admit(peer);
    if (verdict === 'self') return this.end({ kind: 'self', peer: peer.node });
    if (verdict !== undefined) return this.refuse(own, peer, verdict);
    if (!hasToDial(own, peer))
      return this.end({
        kind: 'rejected',
        message: 'the peer accepted the link instead of dialing back',
        peer: peer.node,
      });
    const current = this.broker.linkOf(peer.node.id)?.peer.node.incarnation;
    if (current === peer.node.incarnation) return this.end({ kind: 'known', peer: peer.node });
    if (current !== undefined && current > peer.node.incarnation) {
      const message = `${own.node.id} knows a newer incarnation of ${peer.node.id}`;
      return this.refuse(own, peer, {
        code: 'stale-incarnation',
        message,
        about: peer.node.id,
        incarnation: current,
      });
    }
    const { connection } = this;
    if (connection === undefined || !this.finish()) return;
    connection.send({ kind: UnitKind.Confirm });
    this.broker.openLink(peer, connection.release());
    this.broker.dialed(this.address, { kind: 'linked', peer: peer.node });
  }

  private refuse(own: Hello, peer: Hello, refusal: Refusal): void {
    this.connection?.send({ kind: UnitKind.Refuse, refusal, peer: own.node });
    this.end({ kind: 'rejected', message: refusal.message, refusal, peer: peer.node });
  }

  private failed({ kind, message, silent }: HandshakeFailure): void {
    if (kind === 'ended' && silent && !this.repeated && !this.done) {
      // A killed process drops its connections just before its port closes, so dial once more to get a
      // definite refusal.
      this.repeated = true;
      this.connection = undefined;
      this.connect();
      return this.checkLater();
    }
    // A slow node has hit its own timeout, or this one's. Either way, it's running.
    if (!silent && this.reportedAt !== undefined && (kind === 'ended' || kind === 'timeout'))
      return this.end({ kind: 'slow', message, hasReplied: this.hasReplied });
    if (kind === 'stranger') this.broker.stranger(addressKey(this.address), message);
    const problem = kind === 'ended' && silent ? this.broker.sockets.ownCertificateProblem : undefined;
    if (problem) this.broker.linkFailed(addressKey(this.address), problem);
    this.end({
      kind: kind === 'garbage' || kind === 'stranger' ? 'rejected' : 'unreachable',
      message: problem?.reason ?? message,
    });
  }

  private end(outcome: DialOutcome): void {
    if (!this.finish()) return;
    this.stopConnecting();
    this.connection?.end(this.broker.limits.closeTimeoutMs);
    this.broker.dialed(this.address, outcome);
  }

  private finish(): boolean {
    if (this.done) return false;
    this.done = true;
    this.checkTimer?.cancel();
    this.owner.done();
    return true;
  }
}

/** Without this report, the failure would look like a network partition. */
function descriptorProblem(code: string | undefined): LinkProblem | undefined {
  if (code !== 'EMFILE' && code !== 'ENFILE') return undefined;
  return {
    reason: `this node has no file descriptors left (${code})`,
    remedy: 'raise the limit on open files, or accept fewer connections',
  };
}
