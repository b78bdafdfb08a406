// Checks a request against its session's permit, and sends it to the worker. Nothing else in the gateway reaches a
// worker, so this file decides everything that a client can do.
import { fromTagged, MAX_REQUEST_DEPTH } from '../client/codec.js';
import { MAX_CALL_MS, NOT_SENT } from '../client/protocol.js';
import {
  CallTimeoutError,
  IdempotencyError,
  NodeUnavailableError,
  RemoteError,
  ShuttingDownError,
  WorkerNotFoundError,
} from '../common/errors/index.js';
import { presenceOf } from '../nest/presence/node-presence.js';
import type { WorkerRef } from '../nest/services/worker-ref.interface.js';
import type { Controls, Exchange } from './exchange.interface.js';
import { invalidPayload, notAllowed, outcomeUnknown, Refusal } from './failures.js';
import { relayStream } from './stream-relay.js';
import { FEED_BACKLOG_BYTES, SubscriptionRelay } from './subscription-relay.js';
import { subjectOf } from './tickets.js';

/** @throws Refusal, or an error from the swarm if the request is invalid */
export function serveRequest(exchange: Exchange): Controls {
  const { frame, session } = exchange;
  const { kind, name } = frame;
  const { permit, callerRef } = session;
  const dataFor = (method: string): unknown =>
    permit.data.has(method) ? permit.data.get(method) : decodePayload(frame.payload);

  if (kind === 'call' && permit.call.has(name)) return call(exchange, dataFor(name));
  if (kind === 'cast' && permit.cast.has(name)) {
    timeLeftFor(exchange);
    callerRef.cast(name, dataFor(name));
    return {};
  }
  if (kind === 'stream' && permit.stream.has(name))
    return relayStream(exchange, callerRef.stream(name, dataFor(name)));
  if (kind === 'live' && permit.live.has(name)) {
    const data = dataFor(name);
    return new SubscriptionRelay(exchange, (ref) => ref.live(name, data));
  }
  if (kind === 'feed' && permit.feed.has(name)) {
    const snapshot = permit.feed.get(name);
    const data = snapshot && dataFor(snapshot);
    const open = (ref: WorkerRef) => (snapshot ? ref.feed(name, { snapshot, data }) : ref.feed(name));
    return new SubscriptionRelay(exchange, open, FEED_BACKLOG_BYTES);
  }
  if (kind === 'members' && permit.presence !== undefined)
    return new SubscriptionRelay(exchange, (ref) => presenceOf(ref).batches(), FEED_BACKLOG_BYTES);
  if (kind === 'enter' && permit.presence !== undefined) return enter(exchange);
  throw notAllowed();
}

function call(exchange: Exchange, data: unknown): Controls {
  const { frame, session } = exchange;
  const { id, name, isRepeat } = frame;
  const timeoutMs = timeLeftFor(exchange);
  const mode = session.permit.call.get(name);
  if (mode === 'once' && isRepeat) throw outcomeUnknown();
  const idempotencyKey = mode === 'keyed' ? `${session.clientId}:${id}` : undefined;
  const ref = isRepeat && mode === 'keyed' ? session.repeatRef(frame.incarnation) : session.callerRef;
  ref.call(name, data, { idempotencyKey, timeoutMs }).then(
    (reply) => {
      if (mode === 'keyed') session.checkIncarnation();
      exchange.done(reply);
    },
    (error: unknown) =>
      exchange.fail(mode !== 'readOnly' && isUncertain(error, isRepeat) ? outcomeUnknown() : error),
  );
  return {};
}

/** @throws Refusal if the frame was delayed past its deadline, because the client may have acted on its failure since */
function timeLeftFor({ frame, outbox }: Exchange): number {
  const leftMs = Math.min(frame.deadline - outbox.time, MAX_CALL_MS);
  if (leftMs < 1) throw new Refusal(NOT_SENT);
  return leftMs;
}

/** True if a call that failed with this error may have been applied. */
function isUncertain(error: unknown, isRepeat: boolean): boolean {
  // The first says that it was applied. After the second, the client resends the call to another node.
  if (error instanceof IdempotencyError || error instanceof ShuttingDownError) return false;
  if (!isRepeat) return error instanceof CallTimeoutError || error instanceof NodeUnavailableError;
  // Only a worker that has looked up the key knows about earlier attempts. On release 0.4, a guard can prevent that.
  return !(error instanceof RemoteError) || error.status === 401 || error.status === 403;
}

function enter(exchange: Exchange): Controls {
  const { frame, session } = exchange;
  const { permit } = session;
  // The ID survives a reconnect, and depends on the caller, so nobody can take over another user's member.
  const identity = { id: subjectOf(permit, session.clientId, frame.id), epoch: session.id };
  const presence = presenceOf(frame.isRepeat ? session.existing : session.ref);
  const seat = presence.enter(permit.presence, decodePayload(frame.payload), identity);
  void seat.ended.then((error) =>
    !error || (frame.isRepeat && error instanceof WorkerNotFoundError)
      ? exchange.done()
      : exchange.fail(error),
  );
  exchange.item(identity.id);
  return {
    cancel: (isLost) => (isLost ? seat.drop() : seat.leave()),
    update: (payload) => seat.update(decodePayload(payload)),
  };
}

function decodePayload(payload: unknown): unknown {
  try {
    return fromTagged(payload, MAX_REQUEST_DEPTH);
  } catch {
    throw invalidPayload();
  }
}
