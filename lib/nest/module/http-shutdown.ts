// Lets the HTTP server close promptly. `server.close()` closes only the connections that are between two requests at
// that moment, and then waits for the others without a limit. Those include server-sent events, and any keep-alive
// connection that a browser keeps using.
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import { delay } from '../../common/runtime/backoff.js';
import type { Runtime, Timer } from '../../common/runtime/runtime.interface.js';

/** How often to look for streamed responses after the deadline, because a slow route can still start one. */
const RECHECK_MS = 250;
/** How long a route may still be running after its client has left. A long poll never ends its response then. */
const ABANDONED_MS = 5_000;
/** A response without a connection emits no event when it's ended. */
const POLL_MS = 10;

/** The responses that only a later step of the shutdown ends, so no drain waits for them. */
export const endlessResponses = new WeakSet<ServerResponse>();

export class HttpShutdown {
  /** The open connections, each with its latest response. */
  private readonly connections = new Map<Socket, ServerResponse | undefined>();
  /** The responses whose clients have left before they began, oldest first, each with the end of the wait for it. */
  private readonly abandoned = new Map<ServerResponse, number>();
  private isClosing = false;
  private timer: Timer | undefined;
  /** The server's own `close()`. */
  private close: Server['close'] | undefined;

  /** Starts tracking the server's connections, so call it before the server listens. */
  constructor(
    private readonly server: Server,
    private readonly runtime: Runtime,
  ) {
    const connected = server instanceof TlsServer ? 'secureConnection' : 'connection';
    server.on(connected, (socket: Socket) => this.track(socket, undefined));
    server.prependListener('request', ({ socket }: IncomingMessage, response: ServerResponse) => {
      this.track(socket, response);
      if (this.isClosing) closeAfter(response, socket);
    });
  }

  /**
   * Takes part in the server's next `close()`. Returns false if the server isn't listening.
   *
   * No lifecycle hook runs at that moment. Apollo closes the server before `beforeApplicationShutdown`, whereas
   * Socket.IO disconnects its clients after that hook, and would log the error of each client's subscription.
   *
   * @param deadline the monotonic time at which to destroy the connections of streamed responses
   * @param closing called just before the server closes
   */
  expectClose(deadline: number, closing: () => void): boolean {
    const { server } = this;
    if (!server.listening) return false;
    const close = (this.close = server.close);
    server.close = (callback) => {
      server.close = close;
      this.closeConnections();
      this.destroyStreamsIn(Math.max(deadline - this.runtime.now(), RECHECK_MS));
      server.once('close', () => this.timer?.cancel());
      closing();
      return server.close(callback);
    };
    return true;
  }

  /**
   * Stops accepting requests, and resolves once the responses of the running ones have ended. That includes those whose
   * clients have left. Call it after `expectClose`.
   *
   * @param endSubscriptions called if only streamed responses are left, which would never end if they carry a subscription
   */
  async finishRequests(endSubscriptions: () => void): Promise<void> {
    if (this.server.listening) this.close?.call(this.server);
    this.closeConnections();
    const running = (): ServerResponse[] =>
      [...this.connections.values()].flatMap((one) =>
        one && !one.writableFinished && !endlessResponses.has(one) ? one : [],
      );
    while (running().some(({ headersSent }) => !headersSent)) await delay(this.runtime, POLL_MS);
    if (running().length > 0) endSubscriptions();
    await Promise.all(running().map((response) => new Promise((resolve) => response.once('close', resolve))));
    while (this.pruneAbandoned() > 0) await delay(this.runtime, POLL_MS);
  }

  /** Forgets the oldest abandoned responses that are over, and returns how many are left. */
  private pruneAbandoned(): number {
    for (const [response, until] of this.abandoned) {
      if (!response.writableEnded && this.runtime.now() < until) break;
      this.abandoned.delete(response);
    }
    return this.abandoned.size;
  }

  private track(socket: Socket, response: ServerResponse | undefined): void {
    if (!this.connections.has(socket)) socket.prependOnceListener('close', () => this.untrack(socket));
    this.connections.set(socket, response);
  }

  private untrack(socket: Socket): void {
    const response = this.connections.get(socket);
    this.connections.delete(socket);
    this.pruneAbandoned();
    if (response?.headersSent === false) this.abandoned.set(response, this.runtime.now() + ABANDONED_MS);
  }

  private closeConnections(): void {
    if (this.isClosing) return;
    this.isClosing = true;
    for (const [socket, response] of this.connections) {
      if (response) closeAfter(response, socket);
      // Browsers open spare connections, and Node.js doesn't count one as idle until it has had a request.
      else if (socket.bytesRead === 0) socket.destroy();
    }
  }

  private destroyStreamsIn(ms: number): void {
    this.timer = this.runtime.after(ms, () => {
      for (const response of this.connections.values())
        if (response?.headersSent && !response.writableFinished) response.destroy();
      if (this.connections.size > 0) this.destroyStreamsIn(RECHECK_MS);
    });
  }
}

/** Closes a connection once this response has been sent. HTTP/2 has no such step, because it closes whole sessions. */
function closeAfter(response: ServerResponse, socket: Socket): void {
  if (response.req.httpVersionMajor > 1 || response.writableFinished) return;
  // This adds `Connection: close` if the headers are still unsent, so that the client doesn't reuse the connection.
  response.shouldKeepAlive = false;
  response.once('finish', () => socket.destroySoon());
}
