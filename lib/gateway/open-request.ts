// One request of a client, from its frame to its last notice.
import { encode, MAX_REPLY_DEPTH } from '../client/codec.js';
import type { CallerRefs } from './caller-refs.js';
import type { CallerShare, CallerShares } from './caller-share.js';
import type { RequestFrame } from './client-frames.js';
import type { Controls, Exchange, Updates } from './exchange.interface.js';
import { outcomeUnknown } from './failures.js';
import type { SendQueue } from './send-queue.js';
import { serveRequest } from './serve-request.js';
import type { Session } from './session.js';

/** A node's watchers all get the same batch of members, so it's encoded once. */
const BATCH_TEXTS = new WeakMap<object, string>();

export interface RequestOwner {
  readonly shares: CallerShares;
  /** Tells the client that the request or session with this ID has failed. */
  report(id: number, error: unknown): void;
  afterUpdates(call: OpenRequest, reply: () => void): void;
  requestEnded(request: OpenRequest, wasStarted: boolean): void;
}

export class OpenRequest implements Exchange {
  readonly callerRefs: CallerRefs;
  private controls: Controls = {};
  private isStarted = false;
  private isEnded = false;

  constructor(
    readonly frame: RequestFrame,
    readonly session: Session,
    readonly sendQueue: SendQueue,
    private readonly owner: RequestOwner,
  ) {
    this.callerRefs = session.callerRefs;
  }

  get share(): CallerShare {
    return this.owner.shares.of(this.session.permit);
  }

  get updates(): Updates | undefined {
    return this.controls.updates;
  }

  /** Starts a call once its caller's share has room. Does nothing if it has already started or ended. */
  enqueue(): void {
    if (this.isStarted || this.isEnded) return;
    this.share.addCall(this, this.session.permit.call.get(this.frame.name) === 'readOnly');
  }

  /** Does nothing if the request has already started or ended. */
  start(): void {
    if (this.isStarted || this.isEnded) return;
    this.isStarted = true;
    try {
      this.controls = serveRequest(this);
    } catch (error) {
      return this.refuse(error);
    }
    if (this.isEnded) this.controls.cancel?.(true);
    else if (this.frame.kind === 'cast') this.end(false);
  }

  /** Fails a request that hasn't been sent to its worker. That says nothing about a call's earlier attempts. */
  refuse(error: unknown): void {
    this.fail(this.frame.kind === 'call' && this.frame.isRepeat ? outcomeUnknown() : error);
  }

  item(value: unknown): number {
    const text = this.encoded(value);
    if (text !== undefined) this.sendQueue.send(this.frame.id, 'item', text);
    return text?.length ?? 0;
  }

  done(value?: unknown): void {
    const text = this.encoded(value);
    if (text === undefined) return;
    this.sendQueue.send(this.frame.id, 'done', text);
    this.end(false);
  }

  fail(error: unknown): void {
    // A cast can fail after it has waited in its caller's share.
    if (this.isEnded && this.frame.kind !== 'cast') return;
    this.owner.report(this.frame.id, error);
    this.end(false);
  }

  /** Ends the request without a notice. A running call continues, and counts toward the limit until it has finished. */
  cancel(isLost: boolean): void {
    if (this.frame.kind !== 'call' || !this.isStarted) this.end(isLost);
  }

  afterUpdates(reply: () => void): void {
    this.owner.afterUpdates(this, reply);
  }

  more(): void {
    this.controls.more?.();
  }

  update(payload: unknown): void {
    try {
      this.controls.update?.(payload);
    } catch (error) {
      this.fail(error);
    }
  }

  /** Returns `undefined` if the request has ended, or has just failed because the value can't be serialized. */
  private encoded(value: unknown): string | undefined {
    if (this.isEnded) return undefined;
    try {
      if (this.frame.kind !== 'members' || !value) return encode(value, MAX_REPLY_DEPTH);
      const text = BATCH_TEXTS.get(value) ?? encode(value, MAX_REPLY_DEPTH);
      BATCH_TEXTS.set(value, text);
      return text;
    } catch (error) {
      this.fail(error);
      return undefined;
    }
  }

  private end(isLost: boolean): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.controls.cancel?.(isLost);
    this.owner.requestEnded(this, this.isStarted);
  }
}
