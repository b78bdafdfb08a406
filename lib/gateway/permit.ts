// Checks a grant against its worker's class, and turns it into the form that a ticket carries.
import { types } from 'node:util';
import type { Type } from '@nestjs/common';
import { isObservable } from 'rxjs';
import { SwarmConfigurationError } from '../common/errors/index.js';
import { isThenable } from '../common/runtime/thenables.js';
import { suggestionFor } from '../nest/options/option-suggestions.js';
import { feedsOf } from '../nest/pipeline/worker-feeds.js';
import { type HandlerMethod, workerMethodsOf } from '../nest/pipeline/worker-methods.js';
import { acceptsKeys } from '../nest/services/client-access.js';
import type { Grant } from './grant.interface.js';

/** What makes it safe to resend a call: it changes nothing, it has an idempotency key, or nothing does. */
export type CallMode = 'readOnly' | 'keyed' | 'once';

/** A checked grant. It has only Maps and Sets, so a client's name can't match a property of a prototype. */
export interface Permit {
  readonly name: string;
  readonly type: string;
  readonly callerId: string;
  readonly create: { readonly args: unknown } | undefined;
  readonly call: ReadonlyMap<string, CallMode>;
  readonly cast: ReadonlySet<string>;
  /** Absent if there are none, so that it doesn't change the grant's fingerprint. */
  readonly readOnlyCasts?: ReadonlySet<string>;
  readonly live: ReadonlySet<string>;
  readonly stream: ReadonlySet<string>;
  /** Maps each feed to its snapshot method. */
  readonly feed: ReadonlyMap<string, string | undefined>;
  readonly data: ReadonlyMap<string, unknown>;
  /** The user that the client enters as, or `undefined` if it may not use presence. */
  readonly presence: unknown;
}

const MEMBERS = [
  'caller',
  'create',
  'call',
  'cast',
  'live',
  'stream',
  'feed',
  'data',
  'presence',
  'expiresAt',
];

/** Makes the permits of one worker class. */
export class ClassPermits {
  /** By method name only. If a pattern could be granted too, it would bypass the payload that `data` fixes. */
  private readonly handlers: ReadonlyMap<string, HandlerMethod>;
  private readonly feeds: ReadonlySet<string>;
  private readonly writeMode: CallMode;

  constructor(private readonly worker: Type<object>) {
    this.handlers = new Map(workerMethodsOf(worker).handlers.map((handler) => [handler.name, handler]));
    this.feeds = new Set(feedsOf(worker, []).feeds?.keys());
    this.writeMode = acceptsKeys(worker) ? 'keyed' : 'once';
  }

  /** @throws SwarmConfigurationError listing everything that is wrong with the grant */
  permitOf(name: string, type: string, grant: Grant<unknown>): Permit {
    const faults = [...this.problemsOf(grant)];
    if (faults.length > 0)
      throw new SwarmConfigurationError(faults, `a ticket for ${this.worker.name} cannot be issued`);
    const { caller, create, call = [], cast, live, stream, data = {}, presence } = grant;
    const modeOf = (method: string): CallMode =>
      this.handlers.get(method)?.isReadOnly ? 'readOnly' : this.writeMode;
    const readOnlyCasts = new Set(cast?.filter((method) => modeOf(method) === 'readOnly'));
    return {
      name,
      type,
      callerId: String(caller.id),
      create: create ? { args: create === true ? undefined : create.args } : undefined,
      call: new Map(call.map((method) => [method, modeOf(method)])),
      cast: new Set(cast),
      ...(readOnlyCasts.size > 0 && { readOnlyCasts }),
      live: new Set(live),
      stream: new Set(stream),
      feed: new Map(grantedFeeds(grant)),
      data: new Map(Object.entries(data)),
      // `user ?? null` and `isMember && user` mean "no presence".
      presence: presence === null || presence === false ? undefined : presence,
    };
  }

  private *problemsOf(grant: Grant<unknown>): Iterable<string> {
    for (const key of Object.keys(grant).filter((member) => !MEMBERS.includes(member)))
      yield `${key} is not part of a grant${suggestionFor('', key, [{ prefix: '', names: MEMBERS }])}`;
    const { create, expiresAt, data = {} } = grant;
    if (!['undefined', 'boolean', 'object'].includes(typeof create))
      yield 'create must be a boolean or { args }';
    // These would otherwise allow creation, or let the client choose the payload.
    for (const [key, value] of Object.entries({ create, data }))
      if (isThenable(value) || isObservable(value))
        yield `${key} is a promise or an Observable; await its value`;
    if (types.isMap(data)) yield 'data must be an object, not a Map';
    if (expiresAt !== undefined && Number.isNaN(expiresAt?.getTime?.() ?? NaN))
      yield 'expiresAt must be a valid Date';
    for (const kind of ['call', 'cast', 'live', 'stream'] as const) {
      const { [kind]: methods = [] } = grant;
      if (!Array.isArray(methods)) yield `${kind} must be an array of method names`;
      else for (const method of methods) yield* this.methodProblem(kind, method);
    }
    for (const [feed, snapshot] of grantedFeeds(grant)) {
      if (!this.feeds.has(feed)) yield `feed: "${feed}" is not a @SwarmFeed() property`;
      if (snapshot !== undefined) yield* this.methodProblem('feed', snapshot);
    }
    // A misspelled name would let the client choose the payload.
    for (const method of Object.keys(data)) yield* this.methodProblem('data', method);
  }

  private *methodProblem(kind: keyof Permit, method: string): Iterable<string> {
    const handler = this.handlers.get(method);
    if (!handler)
      yield `${kind}: "${method}" is not the name of a method with @MessagePattern() or @EventPattern()`;
    else if (kind === 'cast' || kind === 'data') return;
    else if (handler.accepts === 'event')
      yield `${kind}: "${method}" has @EventPattern(); list it under cast`;
    else if (kind !== 'call' && !handler.isReadOnly)
      yield `${kind}: "${method}" needs @ReadOnly(), so that a slow client can't block the worker`;
  }
}

function grantedFeeds({ feed = {} }: Grant<unknown>): Array<[feed: string, snapshot: string | undefined]> {
  return Object.entries(feed)
    .filter(([, snapshot]) => snapshot !== undefined)
    .map(([name, snapshot]) => [name, snapshot === true ? undefined : snapshot]);
}
