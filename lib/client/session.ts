// A client's use of one worker: its ticket, and its unfinished requests.
//
// The gateway forgets a session when the connection is lost, or when the ticket expires or changes. The session then
// opens again under a new ID, so that late notices are ignored, and resends its requests in their original order.
import { backoffMs } from './backoff.js';
import { guarded } from './callbacks.js';
import { SwarmClientError } from './client.error.js';
import type { ClientOptions } from './client.interface.js';
import { fetchTicket } from './fetch-ticket.js';
import type { Link } from './link.js';
import { type Failure, NOT_SENT, type NoticeKind, OUTCOME_UNKNOWN, tooLarge } from './protocol.js';
import type { Request, RequestSpec } from './request.js';

/** How long a session without requests stays open. */
const IDLE_MS = 30_000;
/** If the gateway refuses this many tickets in a row, the nodes' secrets or clocks differ. */
const MAX_REFUSALS = 5;

const TICKET_REFUSED: Failure = {
  status: 401,
  code: 'ERR_SWARM_TICKET_REFUSED',
  message: "the gateway refuses the route's tickets; check the nodes' secrets and clocks",
};

export interface SessionParts {
  readonly options: ClientOptions;
  readonly link: Link;
  /** Random. Together with a request's ID, it identifies a call or a member. */
  readonly clientId: string;
  /** Returns a new ID for a session or a request. */
  nextId(): number;
  ended(url: string): void;
}

export class Session {
  /** The IDs of the members that this session has entered, including those that have left but may still be listed. */
  readonly ownMembers = new Set<unknown>();
  private readonly requests = new Map<number, Request>();
  /** The session's ID on the current connection, or 0. */
  private id = 0;
  /** True once the gateway has accepted the ticket. Requests wait for that, so a refusal leaves no doubt about them. */
  private isOpen = false;
  private ticket: string | undefined;
  /** The readable part of the latest ticket, which is equal for tickets of the same caller and worker. */
  private subject: string | undefined;
  /** Identifies the worker from its creation to its ending, or is empty. Only that worker can recognize a resent call. */
  private incarnation = '';
  private wasOpen = false;
  private refusals = 0;
  private isFetching = false;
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

  start(spec: RequestSpec): Request {
    const { timeoutMs } = spec;
    const id = this.parts.nextId();
    const request: Request = { ...spec, id, deadline: timeoutMs ? Date.now() + timeoutMs : 0, isDue: true };
    if (timeoutMs) request.timer = setTimeout(() => this.abandon(request), timeoutMs);
    clearTimeout(this.idleTimer);
    this.requests.set(id, request);
    this.scheduleFlush();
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
    else return false;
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
  }

  private receiveReply(request: Request, kind: NoticeKind, value: unknown): void {
    this.parts.link.markUseful();
    if (kind === 'item') {
      request.hasItems = true;
      guarded(() => request.item?.(value));
    } else if (kind === 'done') this.finish(request, undefined, value);
    else if (kind === 'error') this.requestFailed(request, value as Failure);
  }

  private requestFailed(request: Request, failure: Failure): void {
    const isUnavailable = failure.status === 503 || failure.status === 504;
    if (!isUnavailable || request.deadline || request.kind === 'stream') return this.finish(request, failure);
    // A subscription waits for its worker.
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
      this.flush();
    } else if (kind === 'incarnation') this.setIncarnation(value as string);
    else if (kind === 'expiring') this.renew();
    else if (kind === 'changed') this.reset();
    else if (kind === 'error') this.end(value as Failure);
    else if (kind === 'expired') {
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
    // A route that has worked before and now returns a page, such as a captive portal's, will work again.
    if (result === undefined || (typeof result === 'object' && result.status === 500 && this.subject))
      return this.fetchAfter(failures);
    this.isFetching = false;
    if (typeof result !== 'string') return this.end(result);
    const [subject] = result.split('.');
    const hasChanged = subject !== (this.subject ?? subject);
    this.subject = subject;
    this.ticket = result;
    if (this.id) this.parts.link.send(['renew', this.id, result]);
    // A message must never be sent as another user, or to another worker.
    if (hasChanged) {
      this.incarnation = '';
      for (const request of [...this.requests.values()]) if (request.deadline) this.abandon(request);
    }
    this.scheduleFlush();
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
    else if (!this.id)
      link.send(['open', (this.id = this.parts.nextId()), this.ticket, clientId, this.wasOpen]);
    else for (const request of this.requests.values()) if (this.isOpen && request.isDue) this.send(request);
  }

  private send(request: Request): void {
    const { link } = this.parts;
    const { kind, id, name, data, deadline } = request;
    const timeoutMs = deadline && deadline - Date.now();
    if (deadline && timeoutMs <= 0) return this.abandon(request);
    const isRepeat = (kind === 'call' ? request.wasSent : request.hasItems) === true;
    request.incarnation ??= this.incarnation;
    const frame = `["${kind}",${id},${this.id},${JSON.stringify(name)},${data},${isRepeat},${deadline && link.time + timeoutMs},${JSON.stringify(request.incarnation)}]`;
    // The gateway would close the connection, and the request would be resent forever.
    if (exceeds(frame, link.frameBytes)) return this.abandon(request, tooLarge(link.frameBytes));
    link.send(frame);
    request.isDue = false;
    request.wasSent = true;
    if (kind === 'cast') this.remove(request);
  }

  /** Fails a request that got no reply. If a call has been sent, it may have been handled, whatever the reason is. */
  private abandon(request: Request, reason?: Failure): void {
    const isUncertain = request.wasSent && (request.kind === 'call' || !reason);
    this.finish(request, isUncertain ? OUTCOME_UNKNOWN : (reason ?? NOT_SENT));
  }

  private finish(request: Request, failure: Failure | undefined, value?: unknown): void {
    if (this.remove(request)) guarded(() => request.end?.(failure && new SwarmClientError(failure), value));
  }

  private remove(request: Request): boolean {
    if (!this.requests.delete(request.id)) return false;
    clearTimeout(request.timer);
    if (this.requests.size === 0 && !this.isEnded) this.idleTimer = setTimeout(() => this.end(), IDLE_MS);
    return true;
  }
}

/** True if the text has more than `maxBytes` in UTF-8. */
export function exceeds(text: string, maxBytes: number): boolean {
  return text.length * 3 > maxBytes && new TextEncoder().encode(text).length > maxBytes;
}
