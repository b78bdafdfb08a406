// Creates a transport's sockets: either plain TCP, or TLS with certificate verification.
import { Buffer } from 'node:buffer';
import {
  connect,
  createServer,
  isIP,
  type LookupFunction,
  type OnReadOpts,
  type Server,
  Socket,
  type SocketConstructorOpts,
} from 'node:net';
import { versions } from 'node:process';
import {
  checkServerIdentity as checkByName,
  connect as connectTls,
  createServer as createTlsServer,
  type PeerCertificate,
  type TLSSocket,
} from 'node:tls';

import type { Address } from '../../protocol/node-info.js';
import type { DatabaseSockets } from '../database/database-sockets.js';
import { NameLookups } from './name-lookups.js';
import { OwnCertificate } from './own-certificate.js';
import type { LinkProblem } from './tls-errors.js';
import type { SwarmTlsOptions } from './tls-options.js';

/**
 * The initial read buffer size. It's small because there may be many idle links and unauthenticated
 * connections.
 */
const FIRST_READ_BYTES = 4 * 1024;
/** The maximum read buffer size, which fits a 64 KiB frame and its neighbors in one read. */
const MAX_READ_BYTES = 128 * 1024;
const KEEP_ALIVE_MS = 1_000;

/** Reusable read buffers depend on how Node.js implements sockets. Bun's look the same, but don't survive rewrapping. */
const REUSES_BUFFERS = versions['bun'] === undefined;

/** Callbacks for a server's incoming connections. */
export interface ServerListener {
  /** Called when a host connects. Return false to close the connection before reading anything. */
  reached(socket: Socket): boolean;
  /** Called when the connection is ready for use, which is after the TLS handshake if TLS is enabled. */
  accepted(socket: Socket): void;
  /** Called when a connection fails before it's accepted. */
  failed(from: string, error: Error): void;
}

/** Creates client sockets and servers, using TLS if it's configured. */
export class Sockets {
  private certificate: OwnCertificate | undefined;
  /** Opens the connections that run through a database. */
  database: DatabaseSockets | undefined;
  private readonly lookups = new NameLookups();

  constructor(
    private readonly tls: SwarmTlsOptions | undefined,
    private readonly handshakeTimeoutMs: number,
  ) {}

  /**
   * A problem with this node's own certificate that could explain why a peer closed the connection silently,
   * or `undefined` if none is known.
   */
  get ownCertificateProblem(): LinkProblem | undefined {
    return this.tls && (this.certificate ??= new OwnCertificate(this.tls)).problemAt(Date.now());
  }

  /** Opens a connection. With TLS, the peer's certificate must be valid for the name `as`. */
  dial({ host, port }: Address, as = host): Socket {
    if (this.database?.carries({ host, port })) return this.database.dial({ host, port });
    const { lookup } = this.lookups;
    if (!this.tls) return dialPlain(host, port, lookup);
    // Node.js applies its default if `checkServerIdentity` is missing, but not if it's explicitly
    // `undefined`.
    const { requestCert: _, servername, checkServerIdentity = checkByName, ...options } = this.tls;
    // SNI only allows host names, not IP addresses.
    const name = servername ?? (isIP(as) ? undefined : as);
    const asked = {
      checkServerIdentity: (_name: string, certificate: PeerCertificate) =>
        checkServerIdentity(servername || as, certificate),
      ...(name !== undefined && { servername: name }),
    };
    // Set `rejectUnauthorized` explicitly, or NODE_TLS_REJECT_UNAUTHORIZED=0 would disable certificate
    // checks.
    const socket = connectTls({ ...options, host, port, lookup, rejectUnauthorized: true, ...asked });
    return socket.setNoDelay(true);
  }

  /** True if a dial's socket has reached a process. The database resets a socket if it finds no such process. */
  isAccepted(address: Address, socket: Socket): boolean {
    return this.database?.carries(address) === true || !socket.connecting;
  }

  /** Makes a silent socket fail if its peer has lost the connection, so that it doesn't hold up the next dial. */
  keepAlive(address: Address, socket: Socket): void {
    if (this.database?.carries(address)) this.database.keepAlive(address);
    else socket.setKeepAlive(true, KEEP_ALIVE_MS);
  }

  server(listener: ServerListener): Server {
    const server = this.tls ? this.tlsServer(this.tls, listener) : createServer({ noDelay: true });
    server.on('connection', (given: Socket) => {
      const socket = this.tls || !REUSES_BUFFERS ? given : withReusableBuffer(given);
      if (!listener.reached(socket)) socket.destroy();
      else if (!this.tls) listener.accepted(socket);
    });
    return server;
  }

  private tlsServer(tls: SwarmTlsOptions, listener: ServerListener): Server {
    const { servername: _, checkServerIdentity: __, requestCert = true, ...options } = tls;
    const server = createTlsServer({
      ...options,
      requestCert,
      rejectUnauthorized: requestCert,
      handshakeTimeout: this.handshakeTimeoutMs,
    });
    server.on('secureConnection', (socket) => listener.accepted(socket.setNoDelay(true)));
    server.on('tlsClientError', (error, socket) => {
      listener.failed(socket.remoteAddress ?? 'an unknown address', certificateErrorOf(socket) ?? error);
      socket.destroy();
    });
    return server;
  }
}

function dialPlain(host: string, port: number, lookup: LookupFunction): Socket {
  const options = { host, port, lookup, noDelay: true };
  return REUSES_BUFFERS
    ? createWithReusableBuffer((onread) => connect({ ...options, onread }))
    : connect(options);
}

/**
 * Rewraps an accepted connection in a socket with a reusable read buffer, because `net.Server` has no
 * `onread` option. This relies on the `Socket` constructor's undocumented `handle` option. A socket without a
 * handle is returned unchanged.
 */
function withReusableBuffer(given: Socket): Socket {
  const owner = given as Socket & { _handle?: object | null };
  const { _handle: handle } = owner;
  if (!handle) return given;
  owner._handle = null;
  given.destroy();
  return createWithReusableBuffer((onread) => {
    const options: SocketConstructorOpts & { readonly handle: object; readonly onread: OnReadOpts } = {
      handle,
      onread,
    };
    return new Socket(options);
  });
}

/**
 * Creates a socket that reads into a reusable buffer. By default, Node.js allocates 64 KiB per read, and a
 * few MiB of those trigger a full garbage collection. The socket still emits `data`, with a second argument,
 * `isLent`, meaning that the chunk is only valid until the listeners return. This doesn't work for TLS
 * sockets.
 */
function createWithReusableBuffer(make: (onread: OnReadOpts) => Socket): Socket {
  let memory = Buffer.allocUnsafeSlow(FIRST_READ_BYTES);
  const socket = make({
    buffer: () => memory,
    callback: (bytes) => {
      const chunk = memory.subarray(0, bytes);
      if (bytes === memory.length && bytes < MAX_READ_BYTES) memory = Buffer.allocUnsafeSlow(2 * bytes);
      socket.emit('data', chunk, true);
      return true;
    },
  });
  return socket;
}

/**
 * Returns the reason that a client certificate was rejected, if it was. Node's own error only says that the
 * connection closed.
 */
function certificateErrorOf({ authorizationError: code }: TLSSocket): Error | undefined {
  // `authorizationError` is typed as `Error`, but it's actually a string code.
  return code
    ? Object.assign(new Error(`its certificate was rejected: ${String(code)}`), { code })
    : undefined;
}

/** Classifies the error from an incoming connection that failed before it was accepted. */
export function failureOf({ code }: Error & { code?: string }): 'timeout' | 'ended' | 'tls' {
  if (code === 'ERR_TLS_HANDSHAKE_TIMEOUT') return 'timeout';
  return code === 'ECONNRESET' ? 'ended' : 'tls';
}
