// One client's sessions and requests. The gateway keeps nothing that the client can't send again, so the client can
// continue on any node.
import type { WebSocket } from 'ws';
import { CLIENT_PROTOCOL, CloseCode, type Hello, MAX_CALL_MS, NOT_SENT } from '../client/protocol.js';
import { ShuttingDownError } from '../common/errors/index.js';
import { CallQueues } from './call-queues.js';
import { type CallerShares, MAX_SEATS } from './caller-share.js';
import type { CallerSlots, SlotHolder } from './caller-slots.js';
import type { ClientFrame, OpenFrame, RequestFrame } from './client-frames.js';
import { ClientSocket, type SocketListener, type SocketParts } from './client-socket.js';
import { encodeFailure, isUnexpected, Refusal, tooMany } from './failures.js';
import { HeldReplies } from './held-replies.js';
import type { MissedRefreshes } from './missed-refreshes.js';
import { OpenRequest, type RequestOwner } from './open-request.js';
import { RateLimit } from './rate-limit.js';
import type { Refreshes } from './refreshes.js';
import { Session, type SessionParts } from './session.js';
import type { OpenedTicket, Tickets } from './tickets.js';

/** How long a connection may stay open without a valid ticket. */
const NO_TICKET_MS = 10_000;
/** This node buffers up to 1 MiB for a stream that its client doesn't read. */
const MAX_STREAMS = 16;
/** The rate of casts, as a multiple of `framesPerSecond`. Making faster ones wait would only make all of them late. */
const CASTS_PER_FRAME = 4;

export interface ConnectionParts extends SocketParts, SessionParts {
  readonly shares: CallerShares;
  readonly refreshes: Pick<Refreshes, 'isOutdated'>;
  readonly missed: Pick<MissedRefreshes, 'areKnownFor' | 'catchingUp'>;
  readonly tickets: Tickets;
  readonly slots: CallerSlots;
  /** True if this node can't tell whether a ticket has expired, or has lost its links. */
  isUnavailable(): boolean;
  logError(error: unknown): void;
  closed(connection: Connection): void;
}

export class Connection implements SocketListener, RequestOwner, SlotHolder {
  private readonly socket: ClientSocket;
  private readonly sessions = new Map<number, Session>();
  private readonly requests = new Map<number, OpenRequest>();
  private readonly callerIds = new Set<string>();
  /** Created by the first writing call. */
  private queues: CallQueues | undefined;
  private replies: HeldReplies | undefined;
  private castRate: RateLimit | undefined;
  /** When each call was answered that had outlived its session. Its resend may cross the reply, and must not run. */
  private lateReplies: Map<number, number> | undefined;
  private calls = 0;
  private ticketTimer: NodeJS.Timeout | undefined;

  constructor(
    private readonly parts: ConnectionParts,
    webSocket: WebSocket,
  ) {
    this.socket = new ClientSocket(parts, webSocket, this);
  }

  get shares(): CallerShares {
    return this.parts.shares;
  }

  greet(): void {
    const hello: Hello = { protocol: CLIENT_PROTOCOL, frameBytes: this.parts.limits.frameBytes };
    this.socket.sendQueue.send(0, 'hello', JSON.stringify(hello));
    this.awaitTicket();
  }

  refuse(refusal: Refusal): void {
    this.report(0, refusal);
    this.socket.close(CloseCode.refused, 'refused');
  }

  /** Makes the client continue on another node. */
  shutDown(): void {
    this.replies?.sendAll();
    this.socket.close(CloseCode.restarting, 'the server is unavailable');
  }

  superseded(): void {
    this.socket.close(CloseCode.reconnecting, 'the client has a newer connection', 0);
  }

  refreshed(): void {
    for (const session of this.sessions.values()) {
      if (!this.parts.refreshes.isOutdated(session)) continue;
      // The unsent notices may have data from after the refresh.
      if (this.parts.missed.catchingUp) return this.shutDown();
      session.expire();
    }
  }

  admitWaiting(): void {
    for (const session of this.sessions.values())
      if (session.waiting && this.parts.missed.areKnownFor(session))
        this.admit(session, session.waiting.frame);
  }

  heartbeat(): void {
    for (const [id, at] of this.lateReplies ?? [])
      if (this.socket.sendQueue.time - at > MAX_CALL_MS) this.lateReplies?.delete(id);
    this.socket.heartbeat();
    for (const session of this.sessions.values()) session.heartbeat();
  }

  /** At the limit, a request waits for a call to finish. Waiting for a subscription could take forever. */
  isReadyFor(frame: ClientFrame): boolean {
    return !('session' in frame) || this.calls === 0 || this.requests.size < this.parts.limits.requests;
  }

  received(frame: ClientFrame): void {
    try {
      this.dispatch(frame);
    } catch (error) {
      this.crash(error);
    }
  }

  ended(isLost: boolean): void {
    for (const session of this.sessions.values()) this.closeSession(session, isLost);
    clearTimeout(this.ticketTimer);
  }

  closed(): void {
    for (const callerId of this.callerIds) this.parts.slots.release(callerId, this);
    this.parts.closed(this);
  }

  report(id: number, error: unknown): void {
    if (error instanceof ShuttingDownError) return this.shutDown();
    if (error instanceof Refusal && error.reason) this.parts.meter.refused(error.reason);
    if (isUnexpected(error)) this.parts.logError(error);
    try {
      this.socket.sendQueue.send(id, 'error', encodeFailure(error));
    } catch (cause) {
      this.report(id, new Error("an exception's response cannot be serialized", { cause }));
    }
  }

  afterUpdates(call: OpenRequest, reply: () => void): void {
    const { name } = call.session.permit;
    const subscriptions = [];
    for (const { session, updates } of this.requests.values())
      if (updates && session.permit.name === name) subscriptions.push(updates);
    (this.replies ??= new HeldReplies()).add(
      name,
      subscriptions,
      call.frame.deadline - call.sendQueue.time,
      reply,
    );
    // The next call needs only this one's outcome.
    this.startNextAfter(call);
  }

  requestEnded(request: OpenRequest, wasStarted: boolean): void {
    const { id, kind } = request.frame;
    this.requests.delete(id);
    if (kind !== 'call') return;
    this.calls--;
    if (wasStarted && request.session.isClosed)
      (this.lateReplies ??= new Map()).set(id, request.sendQueue.time);
    this.startNextAfter(request);
    // The connection may be in the middle of closing a session.
    queueMicrotask(this.socket.read);
  }

  private startNextAfter(call: OpenRequest): void {
    call.share.removeCall(call);
    this.queues?.remove(call);
  }

  /** Contains a bug to this connection. If the error were uncaught, one client could stop the process. */
  private crash(error: unknown): void {
    this.parts.logError(error);
    this.socket.close(CloseCode.failed, 'internal error');
  }

  private dispatch(frame: ClientFrame): void {
    if ('ticket' in frame && this.parts.isUnavailable()) return this.shutDown();
    switch (frame.kind) {
      case 'ping':
        return this.socket.sendQueue.beat();
      case 'bye':
        return this.socket.pageLeft();
      case 'open':
        return this.openSession(frame);
      case 'renew':
        return this.renewSession(frame.id, frame.ticket);
      case 'close':
        return this.closeSession(this.sessions.get(frame.id), false);
      case 'cancel':
        return this.requests.get(frame.id)?.cancel(false);
      case 'more':
        return this.requests.get(frame.id)?.more();
      case 'update':
        return this.requests.get(frame.id)?.update(frame.payload);
      default:
        return this.startRequest(frame);
    }
  }

  private startRequest(frame: RequestFrame): void {
    const { id, kind } = frame;
    const named = this.sessions.get(frame.session);
    const session = named?.waiting ? undefined : named;
    if (!session && kind === 'cast') return this.report(id, new Refusal(NOT_SENT));
    // Either the client has been told to send this again in a new session, or the reply to this call is yet to come.
    if (!session || this.requests.has(id) || this.lateReplies?.has(id)) return;
    this.parts.meter.requested(kind);
    const refusal = this.refusalOf(frame, session);
    const request = new OpenRequest(frame, session, this.socket.sendQueue, this);
    this.requests.set(id, request);
    if (kind === 'call') this.calls++;
    if (refusal) request.refuse(refusal);
    else if (kind === 'call' && session.permit.call.get(frame.name) === 'keyed')
      (this.queues ??= new CallQueues()).add(request);
    else if (kind === 'call') request.enqueue();
    else request.start();
  }

  private refusalOf({ kind }: RequestFrame, { permit }: Session): Refusal | undefined {
    const { requests, framesPerSecond } = this.parts.limits;
    if (this.requests.size >= requests) return tooMany('unfinished requests', requests);
    const castsPerSecond = CASTS_PER_FRAME * framesPerSecond;
    if (kind === 'cast' && (this.castRate ??= new RateLimit(castsPerSecond)).take(1) > 0)
      return tooMany('casts per second', castsPerSecond);
    if (kind !== 'stream' && kind !== 'enter') return undefined;
    const others = [...this.requests.values()].filter(({ frame }) => frame.kind === kind);
    if (kind === 'stream') return others.length < MAX_STREAMS ? undefined : tooMany('streams', MAX_STREAMS);
    const seats = others.filter(({ session }) => session.permit.name === permit.name);
    return seats.length < MAX_SEATS ? undefined : tooMany('seats', MAX_SEATS);
  }

  private openSession(frame: OpenFrame): void {
    const { id, ticket: text, clientId } = frame;
    if (this.sessions.has(id)) return;
    const { sendQueue } = this.socket;
    const { limits, slots } = this.parts;
    const ticket = this.readTicket(text);
    if (!ticket) return sendQueue.send(id, 'expired');
    if (this.sessions.size >= limits.requests) return this.report(id, tooMany('workers', limits.requests));
    const { callerId } = ticket.permit;
    if (!slots.take(callerId, clientId, { holder: this, session: id }))
      return this.report(id, tooMany('connections per caller', slots.limit));
    if (this.socket.isEnded) return;
    this.callerIds.add(callerId);
    const session: Session = new Session(this.parts, id, clientId, ticket, (notice, value) => {
      if (notice === 'expired') this.closeSession(session, true);
      if (notice !== 'opened') return sendQueue.send(id, notice, value);
      // The page may have read the hello late.
      sendQueue.beat();
      sendQueue.send(id, notice, String(this.parts.access.newestStart()));
    });
    this.sessions.set(id, session);
    if (this.parts.missed.areKnownFor(ticket)) this.admit(session, frame);
    else session.wait(frame);
  }

  private admit(session: Session, frame: OpenFrame): void {
    clearTimeout(this.ticketTimer);
    this.ticketTimer = undefined;
    session.open(frame).catch((error: unknown) => this.crash(error));
  }

  private renewSession(id: number, text: string): void {
    const session = this.sessions.get(id);
    if (!session) return;
    const ticket = this.readTicket(text);
    if (
      ticket?.fingerprint === session.fingerprint &&
      (session.waiting || this.parts.missed.areKnownFor(ticket))
    ) {
      session.extend(ticket);
      return this.admitWaiting();
    }
    // The client opens a new session, in which every request is checked again.
    this.closeSession(session, true);
    this.socket.sendQueue.send(id, ticket ? 'changed' : 'expired');
  }

  private readTicket(text: string): OpenedTicket | undefined {
    const ticket = this.parts.tickets.read(text);
    if (ticket && !this.parts.refreshes.isOutdated(ticket)) return ticket;
    this.parts.meter.refused('ticket');
    return undefined;
  }

  private closeSession(session: Session | undefined, isLost: boolean): void {
    if (!session) return;
    session.close();
    this.sessions.delete(session.id);
    for (const request of this.requests.values()) if (request.session === session) request.cancel(isLost);
    if (this.sessions.size === 0) this.awaitTicket();
  }

  private awaitTicket(): void {
    // Any sessions are still waiting then, and another node may be able to check their tickets.
    this.ticketTimer ??= setTimeout(
      () =>
        this.sessions.size > 0 ? this.shutDown() : this.socket.close(CloseCode.refused, 'no valid ticket'),
      NO_TICKET_MS,
    );
  }
}
