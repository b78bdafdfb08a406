// A client's use of one worker: its ticket, and its unfinished requests.
//
// The gateway forgets a session when the connection is lost, or when the ticket expires or changes. The session then
// opens again under a new ID, so that late notices are ignored, and resends its requests in their original order.
//
// A new ticket may be for another user or tenant. Only subscriptions continue with it, because they run as nobody.
import { backoffMs } from './backoff.js';
import { guarded } from './callbacks.js';
import { SwarmClientError } from './client.error.js';
import type { ClientOptions } from './client.interface.js';
import { fromTagged, MAX_REPLY_DEPTH } from './codec.js';
import type { Congestion } from './congestion.js';
import { fetchTicket, type TicketFailure } from './fetch-ticket.js';
import type { Link } from './link.js';
import {
  type Failure,
  NOT_SENT,
  type NoticeKind,
  OUTCOME_UNKNOWN,
  type Patch,
  tooLarge,
  USER_CHANGED,
} from './protocol.js';
import type { Request, RequestSpec } from './request.js';
import type { Ticket } from './ticket.interface.js';

/** How long a session without requests stays open. */
const IDLE_MS = 30_000;
/** If the gateway refuses this many tickets in a row, the nodes' secrets or clocks differ. */
const MAX_REFUSALS = 5;
/** The retries of a `fetch` option that throws, and has never returned a ticket. */
const MAX_THROWS = 4;

const TICKET_REFUSED: Failure = {
  status: 401,
  code: 'ERR_SWARM_TICKET_REFUSED',
  message: "the gateway refuses the route's tickets; check the nodes' secrets and clocks",
};

export interface SessionParts {
  readonly options: ClientOptions;
  readonly link: Link;
  readonly congestion: Congestion;
  /** Random. Together with a request's ID, it identifies a call or a member. */
  clientId(): string;
  /** Returns a new ID for a session or a request. */
  nextId(): number;
  /** Updates the client's status. */
  report(failure?: Failure): void;
  /** Closes the idle sessions. Returns true if any has been closed since the session with this ID was opened. */
  makeRoom(refused: number): boolean;
  /** Called when a request of the page's own has got a ticket. */
  authorized(): void;
  /** Called when a ticket has another subject than the one before. */
  userChanged(): void;
  ended(url: string): void;
}

export class Session {
  /** The IDs of the members that the current user has entered, including those that have left but may still be listed. */
  readonly ownMembers = new Set<unknown>();
  private requests = new Map<number, Request>();
  /** The casts that have been sent, and could be sent again in time. */
  private readonly sentCasts = new Map<number, Request>();
  /** The session's ID on the current connection, or 0. */
  private id = 0;
  /** True once the gateway has accepted the ticket. Requests wait for that, so a refusal leaves no doubt about them. */
  private isOpen = false;
  ticket: string | undefined;
  /** The readable part of the latest ticket, which is equal for tickets of the same caller and worker. */
  subject: string | undefined;
  /** Those of the latest ticket. */
  private digests: Ticket['digests'];
  /**
   * The subject before `client.close()`, or an empty string for any, while only hooks that started over use this session.
   * The logout may still be on its way, and the next user must not inherit a ticket.
   */
  formerSubject: string | undefined;
  /** The value of the last `opened` notice, by which a gateway recognizes a full cluster restart. */
  private since: unknown;
  private isRouteFailing = false;
  /** True if a gateway has asked for a new ticket instead of opening the session. */
  private isUnchecked = false;
  /** Identifies the worker from its creation to its ending, or is empty. Only that worker can recognize a resent call. */
  private incarnation = '';
  private wasOpen = false;
  private refusals = 0;
  /** True from the request for a ticket until it arrives. Before its first request, a session has had no user. */
  isFetching = false;
  private isFlushScheduled = false;
  private isEnded = false;
  private idleTimer: ReturnType<typeof setTimeout> | undefined;
  private fetchTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    private readonly parts: SessionParts,
    private readonly url: string,
  ) {}

  get hasPendingCall(): boolean {
    return [...this.requests.values()].some(({ kind }) => kind === 'call');
  }

  get isIdle(): boolean {
    return this.requests.size === 0;
  }

  /** True if requests are waiting for a ticket route that is failing, or for a gateway to check the ticket. */
  get isStalled(): boolean {
    return (this.isUnchecked || (this.isRouteFailing && !this.ticket)) && !this.isIdle;
  }

  start(spec: RequestSpec): Request {
    const { timeoutMs } = spec;
    const id = this.parts.nextId();
    const deadline = timeoutMs ? Date.now() + timeoutMs : 0;
    const request: Request = { ...spec, id, deadline, isDue: true, digests: this.digests };
    this.add(request);
    return request;
  }

  /** Ends a request without calling its callbacks. */
  cancel(request: Request): void {
    this.sendFor(request, ['cancel', request.id]);
    this.remove(request);
  }

  /** Sends a frame about a request, if the gateway currently knows that request. */
  sendFor(request: Request, frame: string | readonly unknown[]): void {
    if (!request.isDue && this.requests.has(request.id)) this.parts.link.send(frame);
  }

  /** Handles a notice. Returns false if it isn't for this session. */
  receive(id: number, kind: NoticeKind, value: unknown): boolean {
    const request = this.requests.get(id);
    if (request) this.receiveReply(request, kind, value);
    else if (id === this.id) this.receiveNotice(kind, value);
    else return kind === 'error' && this.resendCast(id, value as Failure);
    return true;
  }

  /** Starts over, because the gateway doesn't know this session. */
  reset(): void {
    this.id = 0;
    this.isOpen = false;
    for (const request of this.requests.values()) {
      if (request.kind === 'stream' && request.hasItems) this.finish(request, OUTCOME_UNKNOWN);
      else request.isDue = true;
    }
    this.scheduleFlush();
  }

  /** Ends the session and its requests. Without a failure, subscriptions complete. */
  end(failure?: Failure): void {
    if (this.isEnded) return;
    this.isEnded = true;
    clearTimeout(this.idleTimer);
    clearTimeout(this.fetchTimer);
    if (this.id) this.parts.link.send(['close', this.id]);
    this.parts.ended(this.url);
    for (const request of this.requests.values()) {
      if (request.deadline || (request.kind === 'stream' && !failure)) this.abandon(request, failure);
      else this.finish(request, failure);
    }
    this.parts.report(failure);
  }

  private add(request: Request): void {
    if (request.deadline)
      request.timer = setTimeout(() => this.abandon(request), request.deadline - Date.now());
    clearTimeout(this.idleTimer);
    this.requests.set(request.id, request);
    this.scheduleFlush();
  }

  /** The gateway refuses the casts that cross the end of their session, and does so before it opens the next one. */
  private resendCast(id: number, { code }: Failure): boolean {
    const cast = this.sentCasts.get(id);
    if (!cast || this.isOpen || code !== NOT_SENT.code) return false;
    this.add({ ...cast, isDue: true, wasSent: false });
    return true;
  }

  private receiveReply(request: Request, kind: NoticeKind, value: unknown): void {
    this.parts.link.markUseful();
    if (kind === 'patch') {
      request.text = (value as Patch)
        .map((piece) =>
          typeof piece === 'string' ? piece : request.text!.slice(piece[0], piece[0] + piece[1]),
        )
        .join('');
      this.receiveReply(request, 'item', fromTagged(JSON.parse(request.text), MAX_REPLY_DEPTH));
    } else if (kind === 'item') {
      request.hasItems = true;
      guarded(() => request.item?.(value));
    } else if (kind === 'done') this.finish(request, undefined, value);
    else if (kind === 'error') this.requestFailed(request, value as Failure);
  }

  private requestFailed(request: Request, failure: Failure): void {
    const isUnavailable = failure.status === 503 || failure.status === 504;
    if (!isUnavailable || request.deadline || request.kind === 'stream') return this.finish(request, failure);
    // A subscription waits for its worker.
    this.parts.report(failure);
    clearTimeout(request.timer);
    request.timer = setTimeout(() => {
      request.isDue = true;
      this.scheduleFlush();
    }, backoffMs(3));
  }

  private receiveNotice(kind: NoticeKind, value: unknown): void {
    if (kind === 'opened') {
      this.isOpen = this.wasOpen = true;
      this.refusals = 0;
      this.since = value;
      this.requests = new Map([...this.requests].sort(([a], [b]) => a - b));
      this.isUnchecked = false;
      this.parts.report();
      this.flush();
    } else if (kind === 'restarted') {
      // The worker wasn't deleted, so the subscriptions start over, as they would after a reload.
      for (const request of this.requests.values()) request.hasItems = false;
    } else if (kind === 'incarnation') this.setIncarnation(value as string);
    else if (kind === 'expiring') {
      this.isUnchecked = !this.isOpen;
      this.parts.report();
      this.renew();
    } else if (kind === 'changed') this.reset();
    else if (kind === 'error') {
      if ((value as Failure).status === 429 && this.parts.makeRoom(this.id)) this.reset();
      else this.end(value as Failure);
    } else if (kind === 'expired') {
      this.ticket = undefined;
      if (++this.refusals === MAX_REFUSALS) this.end(TICKET_REFUSED);
      else this.reset();
    }
  }

  private setIncarnation(incarnation: string): void {
    // While the session is open, the gateway reports a worker's ending itself.
    const hasEnded = !this.isOpen && this.incarnation !== '' && this.incarnation !== incarnation;
    this.incarnation = incarnation;
    if (hasEnded)
      for (const request of this.requests.values()) if (request.hasItems) this.finish(request, undefined);
  }

  private renew(): void {
    if (this.isFetching) return;
    this.isFetching = true;
    if (this.refusals > 1) this.fetchAfter(this.refusals);
    else void this.fetch(0);
  }

  private fetchAfter(failures: number): void {
    this.fetchTimer = setTimeout(() => void this.fetch(failures + 1), backoffMs(failures));
  }

  private async fetch(failures: number): Promise<void> {
    const result = await fetchTicket(this.url, this.parts.options);
    if (this.isEnded) return;
    this.isRouteFailing = 'reason' in result;
    if ('reason' in result) return this.fetchFailed(result, failures);
    const { ticket, digests } = result;
    if (this.formerSubject === undefined) this.parts.authorized();
    else if (ticket.startsWith(this.formerSubject)) return this.end();
    this.formerSubject = undefined;
    this.isFetching = false;
    this.parts.report();
    const [subject] = ticket.split('.');
    const hasChanged = subject !== (this.subject ?? subject);
    this.subject = subject;
    this.ticket = ticket;
    this.digests = digests;
    for (const request of [...this.requests.values(), ...this.sentCasts.values()])
      request.digests ??= digests;
    // The seats leave before the renewal, which would keep their members for the grace period.
    if (hasChanged) this.forgetUser();
    if (this.id) this.parts.link.send(['renew', this.id, ticket]);
    this.scheduleFlush();
  }

  /** Ends what the previous ticket's user has begun, so that none of it is sent as another user, or to another worker. */
  private forgetUser(): void {
    this.incarnation = '';
    this.ownMembers.clear();
    this.sentCasts.clear();
    this.parts.userChanged();
    for (const request of [...this.requests.values()]) {
      if (hasCaller(request)) this.abandon(request);
      else if (request.kind === 'enter') {
        this.sendFor(request, ['cancel', request.id]);
        this.finish(request, USER_CHANGED);
      }
    }
  }

  private fetchFailed(failure: TicketFailure, failures: number): void {
    const { reason } = failure;
    const isBug = reason === 'invalid' || (reason === 'thrown' && failures >= MAX_THROWS);
    // A route that has worked before and now returns a page, such as a captive portal's, will work again.
    if (reason === 'refused' || (isBug && !this.subject)) return this.end(failure);
    this.parts.report(failure);
    this.fetchAfter(failures);
  }

  /** Waits for a microtask, so that what React's StrictMode starts and immediately stops is never sent. */
  private scheduleFlush(): void {
    if (this.isFlushScheduled) return;
    this.isFlushScheduled = true;
    queueMicrotask(() => {
      this.isFlushScheduled = false;
      this.flush();
    });
  }

  /** Takes the next step toward sending the due requests. */
  private flush(): void {
    const { link, clientId } = this.parts;
    if (this.isEnded || this.requests.size === 0) return;
    if (!this.ticket) this.renew();
    else if (!link.isOpen) link.open();
    else if (!this.id) {
      this.id = this.parts.nextId();
      link.send(['open', this.id, this.ticket, clientId(), this.wasOpen, this.since ?? 0]);
    } else for (const request of this.requests.values()) if (this.isOpen && request.isDue) this.send(request);
  }

  private send(request: Request): void {
    const { link } = this.parts;
    const { kind, id, name, data, deadline } = request;
    const timeoutMs = deadline && deadline - Date.now();
    if (deadline && timeoutMs <= 0) return this.abandon(request);
    if (kind === 'cast' && this.parts.congestion.isLasting) return this.abandon(request);
    if (link.isClosing) return;
    const change = hasCaller(request) && changeBetween(request.digests, this.digests);
    if (change) {
      const { wasSent } = request;
      const message = `the request wasn't sent${wasSent ? ' again' : ''}, because the new ticket has another ${change}`;
      return this.finish(request, { ...(wasSent ? OUTCOME_UNKNOWN : NOT_SENT), message });
    }
    const isRepeat = (kind === 'call' ? request.wasSent : request.hasItems) === true;
    request.incarnation ??= this.incarnation;
    const frame = `["${kind}",${id},${this.id},${JSON.stringify(name)},${data},${isRepeat},${deadline && link.clock.now + timeoutMs},${JSON.stringify(request.incarnation)}]`;
    // The gateway would close the connection, and the request would be resent forever.
    if (exceeds(frame, link.frameBytes)) return this.abandon(request, tooLarge(link.frameBytes));
    link.send(frame);
    request.isDue = false;
    request.wasSent = true;
    if (kind !== 'cast') return;
    this.remove(request);
    for (const cast of this.sentCasts.values()) {
      if (cast.deadline > Date.now()) break;
      this.sentCasts.delete(cast.id);
    }
    this.sentCasts.set(id, request);
  }

  /** Fails a request that got no reply. If a call has been sent, it may have been handled, whatever the reason is. */
  private abandon(request: Request, reason?: Failure): void {
    const isUncertain = request.wasSent && (request.kind === 'call' || !reason);
    this.finish(request, isUncertain ? OUTCOME_UNKNOWN : (reason ?? NOT_SENT));
  }

  private finish(request: Request, failure: Failure | undefined, value?: unknown): void {
    if (request.kind === 'cast') this.parts.report(failure);
    if (this.remove(request)) guarded(() => request.end?.(failure && new SwarmClientError(failure), value));
  }

  private remove(request: Request): boolean {
    if (!this.requests.delete(request.id)) return false;
    clearTimeout(request.timer);
    if (this.requests.size === 0 && !this.isEnded) this.idleTimer = setTimeout(() => this.end(), IDLE_MS);
    return true;
  }
}

/** True for a call, a cast, or a stream, whose handler gets the ticket's caller and request context. */
function hasCaller({ kind, deadline }: Request): boolean {
  return deadline > 0 || kind === 'stream';
}

/** Returns the name of a value that differs between two tickets. */
function changeBetween(first: Ticket['digests'], second: Ticket['digests']): string | undefined {
  if (first === second) return undefined;
  return Object.keys({ ...first, ...second }).find((name) => first?.[name] !== second?.[name]);
}

/** True if the text has more than `maxBytes` in UTF-8. */
export function exceeds(text: string, maxBytes: number): boolean {
  return text.length * 3 > maxBytes && new TextEncoder().encode(text).length > maxBytes;
}
