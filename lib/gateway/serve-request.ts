// Checks a request against its session's permit, and sends it to the worker. Every request passes through here,
// so this file decides everything that a client can do.
import { Buffer } from 'node:buffer';
import { encode, fromTagged, MAX_REQUEST_DEPTH } from '../client/codec.js';
import { tooLarge } from '../client/protocol.js';
import { WorkerNotFoundError } from '../common/errors/index.js';
import { MAX_PRESENCE_BYTES } from '../common/presence/presence-limits.js';
import { presenceOf, type SeatIdentity } from '../nest/presence/node-presence.js';
import type { Controls, Exchange } from './exchange.interface.js';
import { invalidPayload, notAllowed, Refusal } from './failures.js';
import { serveCall, timeLeftFor } from './serve-call.js';
import { relayStream } from './stream-relay.js';
import { SubscriptionRelay } from './subscription-relay.js';
import { subjectOf } from './tickets.js';

/** @throws Refusal, or an error from the swarm if the request is invalid */
export function serveRequest(exchange: Exchange): Controls {
  const { frame, session } = exchange;
  const { kind, name } = frame;
  const { permit } = session;
  const callerRef = exchange.callerRefs.ref;
  const dataFor = (method: string): unknown =>
    permit.data.has(method) ? permit.data.get(method) : decodePayload(frame.payload);

  if (kind === 'call' && permit.call.has(name)) {
    serveCall(exchange, dataFor(name));
    return {};
  }
  if (kind === 'cast' && permit.cast.has(name)) {
    timeLeftFor(exchange);
    const send = (): void => {
      try {
        callerRef.cast(name, dataFor(name));
      } catch (error) {
        exchange.fail(error);
      }
    };
    // These bypass the mailbox, so they must not wait for it either.
    if (permit.readOnlyCasts?.has(name)) send();
    else exchange.share.addCast(send, frame.bytes);
    return {};
  }
  if (kind === 'stream' && permit.stream.has(name))
    return relayStream(exchange, callerRef.stream(name, dataFor(name)));
  if (kind === 'live' && permit.live.has(name)) {
    const data = dataFor(name);
    const release = exchange.share.addQuery(
      name,
      permit.data.has(name) ? '' : encode(data, MAX_REQUEST_DEPTH),
    );
    const updates = new SubscriptionRelay(exchange, (ref, options) => ref.live(name, data, options));
    const cancel = (): void => {
      release();
      updates.cancel();
    };
    return { updates, cancel };
  }
  if (kind === 'feed' && permit.feed.has(name)) {
    const snapshot = permit.feed.get(name);
    const data = snapshot && dataFor(snapshot);
    const updates = new SubscriptionRelay(exchange, (ref, options) =>
      snapshot ? ref.feed(name, { ...options, snapshot, data }) : ref.feed(name, options),
    );
    return { updates, cancel: () => updates.cancel() };
  }
  if (kind === 'members' && permit.presence !== undefined)
    return new SubscriptionRelay(exchange, (ref) => presenceOf(ref).batches());
  if (kind === 'enter' && permit.presence !== undefined) return enter(exchange);
  throw notAllowed();
}

function enter(exchange: Exchange): Controls {
  const { frame, session } = exchange;
  const { permit } = session;
  // The ID survives a reconnect, and depends on the caller, so nobody can take over another user's member.
  const id = subjectOf(permit, session.clientId, frame.id);
  const identity: SeatIdentity = {
    id,
    epoch: session.id,
    quota: [subjectOf(permit), exchange.share.maxDroppedSeats],
    // After an item, the client takes a missing worker for a deleted one, so the worker must have existed.
    reached() {
      session.checkIncarnation();
      exchange.item(id);
    },
  };
  const presence = presenceOf(frame.isRepeat ? session.existing : session.ref);
  const seat = presence.enter(permit.presence, decodeMemberData(frame.payload), identity);
  void seat.ended.then((error) =>
    !error || (frame.isRepeat && error instanceof WorkerNotFoundError)
      ? exchange.done()
      : exchange.fail(error),
  );
  return {
    cancel: (isLost) => (isLost ? seat.drop() : seat.leave()),
    update: (payload) => seat.update(decodeMemberData(payload)),
  };
}

/** Measures the data as the client does, so that what one accepts, the other does too. */
function decodeMemberData(payload: unknown): unknown {
  const data = decodePayload(payload);
  if (Buffer.byteLength(encode(data, MAX_REQUEST_DEPTH)) > MAX_PRESENCE_BYTES)
    throw new Refusal(tooLarge(MAX_PRESENCE_BYTES));
  return data;
}

function decodePayload(payload: unknown): unknown {
  try {
    return fromTagged(payload, MAX_REQUEST_DEPTH);
  } catch {
    throw invalidPayload();
  }
}
