import { attempt } from '../../../common/errors/attempt.js';
import { PayloadTooLargeError, RemoteError, type RemoteFailure } from '../../../common/errors/index.js';
import type { ActivationParts } from './hosted-type.js';
import { primitiveFieldsOf, toRemoteFailure } from './remote-failure.js';
import type { Audience } from '../../../protocol/audience.js';

/**
 * Maximum size of an exception's payload. This is half of a link's size limit for all of an error's details.
 */
const MAX_ERROR_PAYLOAD_BYTES = 512 * 1024;

/** A handler's error, converted for the caller. */
export interface HandlerFailure {
  /**
   * True if the exception has a status code or a payload meant for the caller. Such an exception counts as a
   * reply and isn't logged.
   */
  readonly isDeliberate: boolean;
  readonly error: RemoteError;
}

export function handlerFailure(thrown: unknown, parts: ActivationParts, audience?: Audience): HandlerFailure {
  const failure = toRemoteFailure(thrown, parts.debug);
  const isDeliberate = failure.statusCode !== undefined || failure.payload !== undefined;
  return {
    isDeliberate,
    error: new RemoteError(
      encodable(audience ? forUser(failure, parts) : failure, parts),
      primitiveFieldsOf(thrown),
    ),
  };
}

/** Leaves the hidden fields out of the failure's payload. */
function forUser(failure: RemoteFailure, { codec }: ActivationParts): RemoteFailure {
  if (failure.payload === undefined) return failure;
  const rules = { root: 'payload', instances: 'public', maxBytes: MAX_ERROR_PAYLOAD_BYTES } as const;
  try {
    return { ...failure, payload: codec.copy(failure.payload, rules) };
  } catch {
    // Its JSON would have the hidden fields, so the user gets only the status and the message.
    const { payload: _, ...rest } = failure;
    return rest;
  }
}

/** Drops the failure's payload if it can't be serialized, so that the other details can still be sent. */
function encodable(failure: RemoteFailure, { codec, maxPayloadBytes }: ActivationParts): RemoteFailure {
  if (failure.payload === undefined) return failure;
  const maxBytes = Math.min(maxPayloadBytes, MAX_ERROR_PAYLOAD_BYTES);
  const sent = (payload: unknown): unknown =>
    codec.decode(codec.encode(payload, { root: 'payload', instances: 'flatten', maxBytes }));
  try {
    const payload =
      failure.statusCode === undefined ? sent(failure.payload) : sentAsJson(failure.payload, sent);
    return { ...failure, payload };
  } catch {
    const { payload: _, ...rest } = failure;
    return rest;
  }
}

/**
 * Copies an HTTP exception's payload so that an HTTP client gets the same JSON from any node. Payloads that
 * contain functions or rely on `toJSON` are replaced by their JSON form. Other payloads preserve values such
 * as `Date`.
 */
function sentAsJson(payload: unknown, sent: (payload: unknown) => unknown): unknown {
  // An `Error` has no useful JSON.
  const json = payload instanceof Error ? undefined : jsonOf(payload);
  let copy: unknown;
  try {
    copy = sent(payload);
  } catch (error) {
    if (json === undefined || error instanceof PayloadTooLargeError) throw error;
    return sent(JSON.parse(json));
  }
  return json === undefined || jsonOf(copy) === json ? copy : sent(JSON.parse(json));
}

/** Stringifies a value, or returns `undefined` if JSON can't represent it (a `bigint`, for example). */
function jsonOf(value: unknown): string | undefined {
  return attempt(() => JSON.stringify(value));
}
