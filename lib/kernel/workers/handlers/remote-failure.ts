import { attempt } from '../../../common/errors/attempt.js';
import { RemoteError, type RemoteFailure } from '../../../common/errors/index.js';
import { httpFieldsOf } from '../../../common/errors/remote.error.js';
import { isRpcException, RPC_EXCEPTION } from '../../../common/errors/rpc-exception.js';
import { isErrorLike, messageOf, errorNameOf } from '../../../common/errors/thrown.js';
import { errorContentOf } from '../../../common/payload/payload-error.js';

/** These limits keep an error's details, along with its payload, below what a link accepts. */
const MAX_FIELDS = 32;
const MAX_FIELD_CHARS = 4_000;

/**
 * Converts any value thrown by a handler into a description that can be sent to the caller. Never throws.
 *
 * Nest exceptions are recognized by their methods instead of their class, because a handler may use a
 * different copy of Nest.
 *
 * @param withStack true to include the stack trace (the `debug` option)
 */
export function toRemoteFailure(error: unknown, withStack: boolean): RemoteFailure {
  try {
    return describe(error, withStack);
  } catch {
    return { name: 'Error', message: 'the handler threw something that cannot be described' };
  }
}

/** Returns `RemoteError.fields` for any value thrown by a handler, or `undefined` if it has none. Never throws. */
export function primitiveFieldsOf(thrown: unknown): RemoteError['fields'] | undefined {
  return attempt(() => {
    if (thrown instanceof RemoteError) return thrown.fields;
    if (!isErrorLike(thrown)) return undefined;
    const fields = errorContentOf(thrown as Error).fields.filter(
      ([, value]) => typeof value !== 'string' || value.length <= MAX_FIELD_CHARS,
    );
    return Object.fromEntries(fields.slice(0, MAX_FIELDS));
  });
}

function describe(error: unknown, withStack: boolean): RemoteFailure {
  // The handler rethrew an error from a call to another worker, so pass it on unchanged.
  if (error instanceof RemoteError) return error.remote;
  if (error === null || (typeof error !== 'object' && typeof error !== 'function')) {
    return { name: 'Error', message: messageOf(error), payload: error };
  }
  if (!isErrorLike(error)) {
    return { name: errorNameOf(error), message: messageOf(error), payload: error, ...codeOf(error) };
  }
  return {
    name: errorNameOf(error),
    message: String(error.message),
    ...codeOf(error),
    ...nestFieldsOf(error),
    ...(withStack && typeof error.stack === 'string' ? { stack: error.stack } : {}),
  };
}

function codeOf(error: object): { code?: string | number } {
  const code: unknown = (error as { code?: unknown }).code;
  return typeof code === 'string' || typeof code === 'number' ? { code } : {};
}

function nestFieldsOf(error: object): Partial<RemoteFailure> {
  const fields = httpFieldsOf(error);
  if (fields) return fields;
  const { getError } = error as Readonly<Record<string, unknown>>;
  if (typeof getError !== 'function') return {};
  const isSubclass = isRpcException(error) && errorNameOf(error) !== RPC_EXCEPTION;
  return { payload: getError.call(error) as unknown, ...(isSubclass && { base: RPC_EXCEPTION }) };
}
