import type { Server } from 'node:http';
import { performance } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import {
  type BeforeApplicationShutdown,
  Inject,
  Injectable,
  Logger,
  type OnApplicationBootstrap,
  type OnApplicationShutdown,
} from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import { createPayloadCodec } from '../common/payload/payload-codec.js';
import { GuardedLogger } from '../common/runtime/guarded-logger.js';
import { SwarmNodeLifecycle } from '../nest/module/node-lifecycle.js';
import { ClientAccess } from '../nest/services/client-access.js';
import type { GatewayQuery } from '../nest/services/gateway-queries.js';
import { KernelHolder } from '../nest/services/kernel-holder.js';
import { SwarmRegistry } from '../nest/services/swarm-registry.service.js';
import { WorkerRefs } from '../nest/services/worker-ref.js';
import { GATEWAY_OPTIONS, type ResolvedGatewayOptions } from './gateway-options.js';
import { GatewayServer } from './gateway-server.js';
import { Isolation } from './isolation.js';
import { MissedRefreshes } from './missed-refreshes.js';
import { Refreshes } from './refreshes.js';
import { TicketCipher } from './ticket-cipher.js';
import { Tickets } from './tickets.js';

const TICKET_TTL_MS = 300_000;
/** Without a store, no refresh reaches a partitioned gateway, so only expiry ends a revoked ticket there. */
const STORELESS_TICKET_TTL_MS = 60_000;
const CLOCK_CHECK_MS = 1_000;
const HELD_FRAMES_CHECK_MS = 50;
/** How long a shutdown waits for held frames after the workers have left, when the drain's timeout may no longer apply. */
const HELD_FRAMES_MS = 5_000;

/** Builds the gateway once the node has started. An application without an HTTP server can still issue tickets. */
@Injectable()
export class GatewayLifecycle
  implements OnApplicationBootstrap, BeforeApplicationShutdown, OnApplicationShutdown
{
  readonly access: ClientAccess;
  readonly refreshes: Refreshes;
  readonly missed: MissedRefreshes;
  private readonly logger = new GuardedLogger(new Logger('SwarmGateway'));
  private builtTickets: Tickets | undefined;
  private defaultTtlMs: number | undefined;
  private clock = { checkedAt: -Infinity, isWrong: false };
  private server: GatewayServer | undefined;
  private isolation: Isolation | undefined;

  constructor(
    @Inject(GATEWAY_OPTIONS) readonly options: ResolvedGatewayOptions,
    private readonly holder: KernelHolder,
    private readonly swarm: SwarmRegistry,
    private readonly http: HttpAdapterHost,
    lifecycle: SwarmNodeLifecycle,
  ) {
    lifecycle.hasGateway = true;
    this.access = new ClientAccess(holder);
    const { cutoffs } = holder.gatewayQueries;
    const ask = (node: string, query: GatewayQuery) => holder.gatewayQueries.ask(node, query);
    this.refreshes = new Refreshes({
      cutoffs,
      // Even on a node without a store, a refresh must outlast the longer tickets of other nodes.
      ticketTtlMs: options.ticketTtlMs ?? TICKET_TTL_MS,
      nodes: () => this.nodes(),
      ask,
      load: () => holder.kernel.monitor.loadRefreshes(),
      save: (refresh) => holder.kernel.monitor.saveRefresh(refresh),
    });
    this.missed = new MissedRefreshes({
      cutoffs,
      refreshes: this.refreshes,
      logger: this.logger,
      nodes: () => this.nodes(),
      ask,
      storelessTypes: () => holder.kernel.monitor.storelessTypes(),
      kernel: () => holder.kernel,
      learned: () => this.server?.admitWaiting(),
    });
  }

  /** @throws NotStartedError before the node has started */
  get tickets(): Tickets {
    const { holder, options } = this;
    return (this.builtTickets ??= new Tickets(
      new TicketCipher(options.secrets, holder.kernel.monitor.vitals().cluster),
      createPayloadCodec({ refs: new WorkerRefs(holder) }),
      options.limits.frameBytes,
    ));
  }

  /** @throws NotStartedError before the node has started */
  get ticketTtlMs(): number {
    this.defaultTtlMs ??= this.holder.kernel.monitor.vitals().store ? TICKET_TTL_MS : STORELESS_TICKET_TTL_MS;
    return this.options.ticketTtlMs ?? this.defaultTtlMs;
  }

  onApplicationBootstrap(): void {
    const { swarm, access, tickets, refreshes, missed, holder, logger } = this;
    holder.gatewayQueries.gateway = {
      answer: (query) => ('inForce' in query ? missed.answer(query) : refreshes.answer(query)),
      refreshed: (callerId) => this.server?.refreshed(callerId),
    };
    holder.kernel.onEvent((event) => event.type === 'node-up' && missed.fetch(event.node));
    // That node may have been the one to erase the expired caller IDs. Reading them hands that job to another.
    holder.kernel.onEvent((event) => event.type === 'node-down' && missed.fetch());
    holder.kernel.watchUnlinkedClusters((isAny) => missed.unlinkedClustersChecked(isAny));
    missed.fetch();
    const httpServer = this.http.httpAdapter?.getHttpServer() as Server | undefined;
    if (!httpServer) return;
    const isUnavailable = (): boolean => this.isolation?.isLasting || this.hasWrongClock();
    this.server = new GatewayServer(
      this.options,
      { swarm, access, tickets, refreshes, missed, isUnavailable },
      logger,
    );
    this.server.attach(httpServer);
    this.holder.monitor.gateway = this.server.meter;
    const { monitor, leaving } = holder.kernel;
    leaving.addEventListener('abort', () => void this.awaitHeldFrames());
    if (monitor.vitals().carrier)
      this.isolation = new Isolation(
        () => monitor.vitals().carrier!.isPaused,
        () => this.server?.sendAway(),
      );
  }

  /** A pause can also come in the middle of the drain. */
  beforeApplicationShutdown(): Promise<void> {
    return Promise.race([this.awaitHeldFrames(), delay(HELD_FRAMES_MS, undefined, { ref: false })]);
  }

  onApplicationShutdown(): void {
    this.missed.close();
    this.isolation?.stop();
    this.server?.close();
  }

  /** Clients decide how often this is asked, so the answer is reused. */
  hasWrongClock(): boolean {
    const now = performance.now();
    if (now - this.clock.checkedAt > CLOCK_CHECK_MS) {
      const { unfit } = this.holder.kernel.monitor.vitals();
      this.clock = { checkedAt: now, isWrong: unfit?.isReplaced === true && unfit.faults.includes('clock') };
    }
    return this.clock.isWrong;
  }

  /** Keeps a draining node in service while frames are held after a pause, because a client doesn't resend their casts. */
  private async awaitHeldFrames(): Promise<void> {
    while (this.server?.meter.connections && this.missed.catchingUp) {
      this.holder.kernel.serveRequestsFor(2 * HELD_FRAMES_CHECK_MS);
      await delay(HELD_FRAMES_CHECK_MS);
    }
  }

  private nodes(): string[] {
    return this.holder.kernel.nodes().map(({ id }) => id);
  }
}
