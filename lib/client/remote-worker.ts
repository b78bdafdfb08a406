// Implements `RemoteWorker` by turning each method into a request of the worker's session.
import { type MemberBatch, MemberList } from '../common/presence/member-list.js';
import { reportUncaught } from './callbacks.js';
import type { ObservableSource, RemoteWorker } from './client.interface.js';
import { encode, MAX_REQUEST_DEPTH } from './codec.js';
import { MAX_CALL_MS, type RequestKind } from './protocol.js';
import { reuse } from './reuse.js';
import { enter } from './seat.js';
import type { Session } from './session.js';
import { type Restarts, sourceOf } from './source.js';
import { readStream } from './stream.js';

const CALL_MS = 30_000;
const CAST_MS = 5_000;

/** Returns the function that converts one subscription's items. */
type Converter = (session: Session) => (item: unknown) => unknown;

/**
 * @param key identifies the client and the worker
 * @param sessionOf returns the worker's session, and creates it if necessary
 */
export function remoteWorker(key: string, sessionOf: () => Session, restarts: Restarts): RemoteWorker {
  function source<T>(
    kind: RequestKind,
    name: string,
    payload: unknown,
    converter?: Converter,
  ): ObservableSource<T> {
    const data = encodeRequest(name, payload);
    return sourceOf<T>(
      JSON.stringify([key, kind, name, data]),
      (observer) => {
        const session = sessionOf();
        const convert = converter?.(session);
        const request = session.start({
          kind,
          name,
          data,
          item: (item) => observer.next?.((convert ? convert(item) : item) as T),
          end(error) {
            if (!error) observer.complete?.();
            else if (observer.error) observer.error(error);
            else reportUncaught(error);
          },
        });
        return () => session.cancel(request);
      },
      restarts,
    );
  }

  return {
    call: (name: string, payload?: unknown, options?: unknown) =>
      new Promise((resolve, reject) => {
        const { timeoutMs = CALL_MS } = (options ?? {}) as { timeoutMs?: number };
        if (!(timeoutMs > 0 && timeoutMs <= MAX_CALL_MS))
          throw new RangeError(`timeoutMs must be greater than 0 and at most ${MAX_CALL_MS}`);
        const data = encodeRequest(name, payload);
        sessionOf().start({
          kind: 'call',
          name,
          data,
          timeoutMs: Math.ceil(timeoutMs),
          end: (error, reply) => (error ? reject(error) : resolve(reply)),
        });
      }),
    cast(name: string, payload?: unknown) {
      const data = encodeRequest(name, payload);
      sessionOf().start({ kind: 'cast', name, data, timeoutMs: CAST_MS });
    },
    live: (name: string, payload?: unknown) => source('live', name, payload, keepIdentities),
    feed: (name: string, payload?: unknown) => source('feed', name, payload),
    stream(name: string, payload?: unknown, options?: unknown) {
      const data = encodeRequest(name, payload);
      const { signal } = (options ?? {}) as { signal?: AbortSignal };
      return { [Symbol.asyncIterator]: () => readStream(sessionOf, name, data, signal) };
    },
    members: () => source('members', '', undefined, listMembers),
    enter: (data) => enter(sessionOf, data),
  };
}

/** Returns the encoded payload. With an invalid name, the gateway would close the connection at every resend. */
function encodeRequest(name: unknown, payload: unknown): string {
  if (typeof name !== 'string') throw new TypeError('the name of a method or a feed must be a string');
  return encode(payload, MAX_REQUEST_DEPTH);
}

const keepIdentities: Converter = () => {
  let last: unknown;
  return (result) => (last = reuse(last, result));
};

const listMembers: Converter = ({ ownMembers }) => {
  const members = new MemberList();
  return (batch) => {
    members.apply(batch as MemberBatch);
    return members.list().map(({ id, user, data }) => ({ id, user, data, isSelf: ownMembers.has(id) }));
  };
};
