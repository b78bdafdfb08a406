import type { Server } from 'node:http';
import { performance } from 'node:perf_hooks';
import {
  Inject,
  Injectable,
  Logger,
  type OnApplicationBootstrap,
  type OnApplicationShutdown,
} from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import { RemoteError } from '../common/errors/index.js';
import { messageOf } from '../common/errors/thrown.js';
import { createPayloadCodec } from '../common/payload/payload-codec.js';
import { GuardedLogger } from '../common/runtime/guarded-logger.js';
import { GATEWAY_TOPIC } from '../nest/monitoring/gateway-meter.js';
import { ClientAccess } from '../nest/services/client-access.js';
import { KernelHolder } from '../nest/services/kernel-holder.js';
import { SwarmRegistry } from '../nest/services/swarm-registry.service.js';
import { WorkerRefs } from '../nest/services/worker-ref.js';
import { GATEWAY_OPTIONS, type ResolvedGatewayOptions } from './gateway-options.js';
import { GatewayServer } from './gateway-server.js';
import { Isolation } from './isolation.js';
import { Refreshes } from './refreshes.js';
import { TicketCipher } from './ticket-cipher.js';
import { Tickets } from './tickets.js';

const CLOCK_CHECK_MS = 1_000;
const QUERY_MS = 5_000;
const CATCH_UP_RETRY_MS = 1_000;
const WARN_AT_ATTEMPT = 5;

/** Builds the gateway once the node has started. An application without an HTTP server can still issue tickets. */
@Injectable()
export class GatewayLifecycle implements OnApplicationBootstrap, OnApplicationShutdown {
  readonly access: ClientAccess;
  readonly refreshes: Refreshes;
  private readonly logger = new GuardedLogger(new Logger('SwarmGateway'));
  private isClosed = false;
  private builtTickets: Tickets | undefined;
  private clock = { checkedAt: -Infinity, isWrong: false };
  private server: GatewayServer | undefined;
  private isolation: Isolation | undefined;

  constructor(
    @Inject(GATEWAY_OPTIONS) readonly options: ResolvedGatewayOptions,
    private readonly holder: KernelHolder,
    private readonly swarm: SwarmRegistry,
    private readonly http: HttpAdapterHost,
  ) {
    this.access = new ClientAccess(holder);
    this.refreshes = new Refreshes({
      ticketTtlMs: options.ticketTtlMs,
      nodes: () => this.nodes(),
      ask: (node, query) => holder.kernel.monitor.ask(node, GATEWAY_TOPIC, query, QUERY_MS),
      refreshed: (callerId) => this.server?.refreshed(callerId),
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

  onApplicationBootstrap(): void {
    const { swarm, access, tickets, refreshes, holder, logger } = this;
    refreshes.issuers.start(holder.kernel.self.id);
    holder.monitor.answerGateway = (query) => refreshes.answer(query);
    holder.kernel.onEvent((event) => event.type === 'node-up' && this.catchUp(event.node));
    for (const node of this.nodes()) this.catchUp(node);
    const httpServer = this.http.httpAdapter?.getHttpServer() as Server | undefined;
    if (!httpServer) return;
    const isUnavailable = (): boolean => this.isolation?.isLasting || this.hasWrongClock();
    this.server = new GatewayServer(
      this.options,
      { swarm, access, tickets, refreshes, isUnavailable },
      logger,
    );
    this.server.attach(httpServer);
    this.holder.monitor.gateway = this.server.meter;
    const { monitor } = holder.kernel;
    if (monitor.vitals().carrier)
      this.isolation = new Isolation(
        () => monitor.vitals().carrier!.isPaused,
        () => this.server?.sendAway(),
      );
  }

  onApplicationShutdown(): void {
    this.isClosed = true;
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

  private nodes(): string[] {
    return this.holder.kernel.nodes().map(({ id }) => id);
  }

  private catchUp(node: string, attempt = 1): void {
    if (this.isClosed || !this.nodes().includes(node)) return;
    this.refreshes.catchUp(node).catch((error: unknown) => {
      // An older release rejects the query, and has no refreshes.
      if (error instanceof RemoteError) return this.refreshes.issuers.addLegacyPeer(node);
      setTimeout(() => this.catchUp(node, attempt + 1), CATCH_UP_RETRY_MS).unref();
      if (attempt === WARN_AT_ATTEMPT)
        this.logger.warn(
          `can't exchange refreshes with ${node}, so either node may accept revoked tickets until a retry succeeds: ${messageOf(error)}`,
        );
    });
  }
}
