// A client's use of one worker, which lasts until its ticket expires. The gateway asks for the next ticket in time, so
// that neither the client's clock nor its timers matter.
//
// A worker's idempotency keys end with it, so a resent call must not reach the next worker with that name. The session
// therefore tells the client the worker's incarnation before any call, and a repeat names the one that it was sent to.
// If a reconnect finds another incarnation, the client also completes its subscriptions.
import type { SessionNotice } from '../client/protocol.js';
import { SwarmError } from '../common/errors/index.js';
import type { ClientAccess, ClientIdentity } from '../nest/services/client-access.js';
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
  /** Like `ref`, with the request context of the latest ticket. */
  callerRef!: WorkerRef;
  private identity!: ClientIdentity;
  /** The registration that the client was last told about. */
  private registration: string | undefined;
  private isClosed = false;
  private timer: NodeJS.Timeout | undefined;

  /** @param id increases each time that a client opens a session */
  constructor(
    private readonly parts: SessionParts,
    readonly id: number,
    readonly clientId: string,
    ticket: OpenedTicket,
    private readonly notify: (notice: SessionNotice, value?: string) => void,
  ) {
    const { name, type, create } = (this.permit = ticket.permit);
    this.fingerprint = ticket.fingerprint;
    this.existing = parts.access.refFor(parts.swarm.existing(name, type), ticket.identity);
    this.ref = create
      ? parts.access.refFor(parts.swarm.ref(name, type, create.args), ticket.identity)
      : this.existing;
    this.extend(ticket);
  }

  /**
   * Tells the client that it can send its requests.
   *
   * @param isRepeat true if the client has had this session before, so that opening it must not recreate the worker
   */
  async open(isRepeat: boolean): Promise<void> {
    const known = this.parts.access.knownRegistration(this.permit.name);
    this.announce(known ?? (await this.findRegistration(isRepeat)));
    if (!this.isClosed) this.notify('opened');
  }

  /** Tells the client if the worker has been created again. */
  checkIncarnation(): void {
    this.announce(this.parts.access.knownRegistration(this.permit.name));
  }

  /** Returns the ref for resending a call that was first sent to this incarnation. */
  repeatRef(incarnation: string): WorkerRef {
    return this.parts.access.refFor(this.existing, this.identity, incarnation);
  }

  /** Continues with a ticket that has the same fingerprint. */
  extend({ identity, expiresAt }: OpenedTicket): void {
    this.identity = identity;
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
    this.isClosed = true;
    clearTimeout(this.timer);
  }

  private async findRegistration(isRepeat: boolean): Promise<string | undefined> {
    const { swarm, access } = this.parts;
    const { name, type, create } = this.permit;
    try {
      const ref = await (create && !isRepeat
        ? swarm.registerOrGet(name, type, create.args)
        : swarm.locate(name));
      return ref && access.registrationOf(ref);
    } catch (error) {
      // The requests will fail with their own errors.
      if (error instanceof SwarmError) return undefined;
      throw error;
    }
  }

  private announce(registration: string | undefined): void {
    if (this.isClosed || registration === undefined || registration === this.registration) return;
    this.registration = registration;
    this.notify('incarnation', JSON.stringify(this.parts.access.incarnationOf(registration)));
  }
}
