// Accepts the clients' WebSockets on the application's HTTP server, and closes them with it.
import type { IncomingMessage, Server } from 'node:http';
import type { Socket } from 'node:net';
import { performance } from 'node:perf_hooks';
import { WebSocketServer } from 'ws';
import { REQUEST_KINDS } from '../client/protocol.js';
import { messageOf, stackOf } from '../common/errors/thrown.js';
import type { KernelLogger } from '../common/runtime/runtime.interface.js';
import { WarningThrottle } from '../common/runtime/warning-throttle.js';
import { GatewayMeter } from '../nest/monitoring/gateway-meter.js';
import { CallerShares } from './caller-share.js';
import { CallerSlots } from './caller-slots.js';
import { HEARTBEAT_MS } from './client-socket.js';
import { Connection, type ConnectionParts } from './connection.js';
import { originRefused } from './failures.js';
import type { ResolvedGatewayOptions } from './gateway-options.js';
import { Flusher } from './send-queue.js';
import { claimUpgrades, hasAllowedOrigin } from './upgrades.js';

/** The most characters of a client's text to log, or to remember for throttling. */
const MAX_LOGGED_LENGTH = 200;

export class GatewayServer {
  readonly meter = new GatewayMeter(REQUEST_KINDS);
  /** The open connections, each with its heartbeat. Separate timers spread the work over the interval. */
  private readonly connections = new Map<Connection, NodeJS.Timeout>();
  private readonly webSockets: WebSocketServer;
  private readonly parts: ConnectionParts;
  // Clients decide how often these are logged.
  private readonly originWarnings = new WarningThrottle();
  private readonly errorLogs = new WarningThrottle();

  constructor(
    private readonly options: ResolvedGatewayOptions,
    services: Pick<
      ConnectionParts,
      'swarm' | 'access' | 'tickets' | 'refreshes' | 'missed' | 'isUnavailable'
    >,
    private readonly logger: KernelLogger,
  ) {
    const { limits } = options;
    this.webSockets = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      maxPayload: limits.frameBytes,
      autoPong: false,
    });
    this.parts = {
      ...services,
      limits,
      shares: new CallerShares(limits, services.access),
      flusher: new Flusher(),
      slots: new CallerSlots(limits.connectionsPerCaller),
      meter: this.meter,
      logError: (error) => this.logError(error),
      closed: (connection) => this.remove(connection),
    };
  }

  attach(server: Server): void {
    claimUpgrades(server, this.options.path, (request, socket, head) => this.upgrade(request, socket, head));
    // No lifecycle hook runs when the server closes, which is after the drain and its notice period.
    const { close } = server;
    server.close = (callback) => {
      this.close();
      return close.call(server, callback);
    };
  }

  /** Refuses new clients, and makes the others continue on another node. */
  close(): void {
    this.webSockets.close();
    this.parts.shares.flush();
    this.sendAway();
  }

  sendAway(): void {
    for (const connection of this.connections.keys()) connection.shutDown();
  }

  refreshed(callerId: string): void {
    const affected = callerId === '' ? this.connections.keys() : this.parts.slots.holdersOf(callerId);
    for (const connection of affected) connection.refreshed();
  }

  /** Opens the sessions that have waited for `MissedRefreshes`. */
  admitWaiting(): void {
    for (const connection of this.connections.keys()) connection.admitWaiting();
  }

  private upgrade(request: IncomingMessage, socket: Socket, head: Buffer): void {
    const isAllowed = hasAllowedOrigin(request, this.options.origins);
    if (!isAllowed) this.reportOrigin(request);
    this.webSockets.handleUpgrade(request, socket, head, (webSocket) => {
      const connection = new Connection(this.parts, webSocket);
      // A page can't see the status of a failed upgrade, so it would retry forever.
      if (isAllowed) connection.greet();
      else connection.refuse(originRefused());
      this.connections.set(
        connection,
        setInterval(() => connection.heartbeat(), HEARTBEAT_MS),
      );
      this.meter.connections = this.connections.size;
    });
  }

  private remove(connection: Connection): void {
    clearInterval(this.connections.get(connection));
    this.connections.delete(connection);
    this.meter.connections = this.connections.size;
  }

  private reportOrigin({ headers }: IncomingMessage): void {
    const [origin, host] = [headers.origin, headers.host].map((text = '') =>
      JSON.stringify(text.slice(0, MAX_LOGGED_LENGTH)),
    );
    this.meter.refused('origin');
    if (this.originWarnings.allows(origin!, performance.now()))
      this.logger.warn(
        `refused a connection from a page at ${origin} to the host ${host}; if the page is yours, add it to the gateway's origins`,
      );
  }

  private logError(error: unknown): void {
    if (this.errorLogs.allows(messageOf(error).slice(0, MAX_LOGGED_LENGTH), performance.now()))
      this.logger.error(`a client's request failed: ${stackOf(error)}`);
  }
}
