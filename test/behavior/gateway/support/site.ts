// An application with a gateway, in this process, and the clients that use it.
import { randomUUID } from 'node:crypto';
import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { INestApplication, ModuleMetadata } from '@nestjs/common';
import type { AbstractHttpAdapter } from '@nestjs/core';
import { onTestFinished } from 'vitest';
import { type ClientOptions, WebSocket } from 'ws';
import {
  createClient,
  type RemoteWorker,
  type Source,
  type SwarmClient,
  type SwarmClientError,
} from '../../../../lib/client/index.js';
import type { Ticket } from '../../../../lib/client/ticket.interface.js';
import {
  type Grant,
  SwarmGateway,
  SwarmGatewayModule,
  type SwarmGatewayOptions,
} from '../../../../lib/gateway/index.js';
import {
  type StateStore,
  staticPeers,
  SwarmCluster,
  SwarmModule,
  type SwarmModuleOptions,
  SwarmRegistry,
  type WorkerRef,
} from '../../../../lib/index.js';
import { bootServer } from '../../../support/boot-app.js';
import { Probe, Room, tenants, Unkeyed } from './room.js';

export const SECRET = 'a secret that is only for these tests';

const GRANT: Grant<Room> = {
  caller: { id: 'ann' },
  create: true,
  call: ['say', 'echo', 'fail', 'who', 'wait', 'padded', 'hold', 'finish', 'lock'],
  cast: ['shout', 'say'],
  live: ['recent', 'padded'],
  stream: ['count', 'follow'],
  feed: { lines: 'recent' },
  presence: 'Ann',
};

export interface SiteOptions extends Partial<SwarmGatewayOptions> {
  readonly cluster?: string;
  readonly joins?: Site;
  readonly hasGateway?: boolean;
  readonly store?: StateStore;
  readonly swarm?: SwarmModuleOptions;
  readonly adapter?: AbstractHttpAdapter;
  readonly module?: ModuleMetadata;
  beforeListen?(app: INestApplication): void;
}

export class Site {
  private closing: Promise<void> | undefined;

  private constructor(
    readonly app: INestApplication,
    readonly cluster: string,
    /** The warnings and errors. */
    readonly logs: readonly string[],
  ) {}

  /** Starts an application that closes after the test. */
  static async start(options: SiteOptions = {}): Promise<Site> {
    const {
      joins,
      cluster = joins?.cluster ?? randomUUID(),
      store,
      hasGateway = true,
      swarm: more,
      adapter,
      module,
      beforeListen,
      ...gateway
    } = options;
    const peer = joins?.app.get(SwarmCluster).self.id.split('@')[1];
    const swarm = SwarmModule.forRoot({
      cluster,
      node: { host: '127.0.0.1', port: 0 },
      store,
      propagate: { tenant: tenants },
      ...(peer ? { discovery: [staticPeers([peer])] } : { discovery: [], aloneAfterMs: 1 }),
      ...more,
    });
    const metadata = {
      ...module,
      imports: [
        swarm,
        ...(hasGateway ? [SwarmGatewayModule.forRoot({ secret: SECRET, ...gateway })] : []),
        ...(module?.imports ?? []),
      ],
      providers: [Room, Unkeyed, Probe, ...(module?.providers ?? [])],
    };
    const logs: string[] = [];
    const record = (message: unknown): void => void logs.push(String(message));
    const logger = { log() {}, warn: record, error: record };
    const app = await bootServer(metadata, { adapter, beforeListen, logger, forceCloseConnections: false });
    const site = new Site(app, cluster, logs);
    onTestFinished(() => site.close());
    return site;
  }

  get host(): string {
    return `127.0.0.1:${((this.app.getHttpServer() as Server).address() as AddressInfo).port}`;
  }

  get gateway(): SwarmGateway {
    return this.app.get(SwarmGateway);
  }

  get probe(): Probe {
    return this.app.get(Probe);
  }

  get room(): WorkerRef<Room> {
    return this.app.get(SwarmRegistry).ref('room', Room);
  }

  /** Returns a ticket for the room that allows nearly everything. */
  ticket(changes: Partial<Grant<Room>> = {}): string {
    return this.issue(changes).ticket;
  }

  /** Like `ticket`, but returns the route's whole response. */
  issue(changes: Partial<Grant<Room>> = {}): Ticket {
    return this.gateway.ticket('room', Room, { ...GRANT, ...changes });
  }

  /** Returns a sample's value, such as that of `connections` or `refusals_total{reason="origin"}`. */
  metric(name: string): number {
    const lines = this.app.get(SwarmCluster).metrics().split('\n');
    return Number(lines.find((line) => line.startsWith(`nestjs_swarm_gateway_${name} `))?.split(' ')[1]);
  }

  close(): Promise<void> {
    return (this.closing ??= this.app.close());
  }
}

/** A real client, whose ticket route and network a test controls. */
export class User {
  readonly client: SwarmClient;
  readonly room: RemoteWorker;
  readonly sockets: WebSocket[] = [];
  fetches = 0;
  socketOptions: ClientOptions = {};
  /** While true, the gateway's frames are lost. */
  isDeaf = false;
  /** The notice after which to become deaf, once. */
  deafAfter: string | undefined;

  /** @param route returns a ticket or an HTTP status */
  constructor(
    public site: Site,
    public route: () => Ticket | string | number = () => this.site.issue(),
  ) {
    const connect = (url: string): WebSocket => this.connect(url);
    this.client = createClient({
      url: 'ws://127.0.0.1/swarm',
      fetch: async () => {
        this.fetches++;
        const result = this.route();
        if (typeof result === 'object') return Response.json(result);
        return typeof result === 'string'
          ? Response.json({ ticket: result })
          : new Response('', { status: result });
      },
      WebSocket: function Socket(url: string) {
        return connect(url);
      } as never,
    });
    this.room = this.client.worker('/ticket');
    onTestFinished(() => this.client.close());
  }

  /** Breaks the connection, and lets the next one work. */
  disconnect(): void {
    this.sockets.at(-1)?.terminate();
    this.sockets.at(-1)?.removeAllListeners('message');
    this.isDeaf = false;
  }

  private connect(url: string): WebSocket {
    const socket = new WebSocket(`ws://${this.site.host}/swarm${new URL(url).search}`, this.socketOptions);
    const emit = socket.emit.bind(socket);
    socket.emit = (event: string, ...args: unknown[]) =>
      (event === 'message' && this.isDeaf) || emit(event, ...args);
    socket.on('message', (bytes) => {
      if (this.deafAfter && String(bytes).includes(this.deafAfter))
        [this.isDeaf, this.deafAfter] = [true, undefined];
    });
    this.sockets.push(socket);
    return socket;
  }
}

export interface Watched<T> {
  readonly items: T[];
  error?: SwarmClientError;
  isDone?: boolean;
  stop(): void;
}

export function watch<T>(source: Source<T>): Watched<T> {
  const watched: Watched<T> = { items: [], stop: () => stop() };
  const stop = source.subscribe({
    next: (item) => watched.items.push(item),
    error: (error) => (watched.error = error),
    complete: () => (watched.isDone = true),
  });
  return watched;
}

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}
