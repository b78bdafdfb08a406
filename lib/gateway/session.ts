// A client's use of one worker, which lasts until its ticket expires. The gateway asks for the next ticket in time, so
// that neither the client's clock nor its timers matter.
import type { ClientAccess } from '../nest/services/client-access.js';
import type { SwarmRegistry } from '../nest/services/swarm-registry.service.js';
import type { WorkerRef } from '../nest/services/worker-ref.interface.js';
import type { Permit } from './permit.js';
import type { OpenedTicket } from './tickets.js';

/** A token that is about to expire yields ever shorter tickets, so these aren't renewed early. */
const MIN_RENEWABLE_MS = 1_000;

export interface SessionParts {
  readonly swarm: SwarmRegistry;
  readonly access: ClientAccess;
}

export class Session {
  readonly permit: Permit;
  readonly fingerprint: string;
  /** Never starts the worker. A subscription that continues uses it, so that it can't recreate a deleted worker. */
  readonly existing: WorkerRef;
  /** Starts the worker if the ticket allows that. */
  readonly ref: WorkerRef;
  /** Like `ref`, with the ticket's caller and request context. */
  callerRef!: WorkerRef;
  private timer: NodeJS.Timeout | undefined;

  /** @param id increases each time that a client opens a session */
  constructor(
    private readonly parts: SessionParts,
    readonly id: number,
    readonly clientId: string,
    ticket: OpenedTicket,
    private readonly notify: (notice: 'expiring' | 'expired') => void,
  ) {
    const { name, type, create } = (this.permit = ticket.permit);
    this.fingerprint = ticket.fingerprint;
    this.existing = parts.swarm.existing(name, type);
    this.ref = create ? parts.swarm.ref(name, type, create.args) : this.existing;
    this.extend(ticket);
  }

  /** Continues with a ticket that has the same fingerprint. */
  extend({ identity, expiresAt }: OpenedTicket): void {
    this.callerRef = this.parts.access.refFor(this.ref, identity);
    const leftMs = expiresAt - Date.now();
    const noticeMs = leftMs < MIN_RENEWABLE_MS ? 0 : leftMs * (0.2 + 0.1 * Math.random());
    const expire = (): void => this.notify('expired');
    const warn = (): void => {
      this.timer = setTimeout(expire, Math.min(noticeMs, expiresAt - Date.now()));
      this.notify('expiring');
    };
    clearTimeout(this.timer);
    this.timer = setTimeout(noticeMs > 0 ? warn : expire, leftMs - noticeMs);
  }

  close(): void {
    clearTimeout(this.timer);
  }
}
