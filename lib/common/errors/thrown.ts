// Converts thrown values to text for error messages and logs. User code can throw anything, including values
// with no message, getters that throw, and huge strings. These functions limit the length of their results
// and don't throw unless documented otherwise.
import { truncate } from './truncate.js';

/** The fallback text for a value that throws when inspected. */
export const INDESCRIBABLE = 'something that cannot be described';
/** The maximum length of an error message. Some libraries produce pages of text. */
const MESSAGE_CHARS = 4_000;
/** The maximum length of a stack trace, including its message. */
const STACK_CHARS = 16_000;
/** The maximum length of the description of a non-error object. */
const OBJECT_CHARS = 200;
/**
 * The maximum number of values in an object that is described as JSON. Serializing a larger object would be
 * wasteful, because only a few characters of the result are shown.
 */
const OBJECT_VALUES = 10_000;

export interface ErrorLike {
  readonly message: unknown;
  readonly stack?: unknown;
}

/**
 * Returns a description of a thrown value, truncated to 4,000 characters. Uses an error's message, falling
 * back to its code or name. For other objects, uses the `message` property or their JSON.
 */
export function messageOf(thrown: unknown): string {
  return describeSafely(() => truncate(textOf(thrown), MESSAGE_CHARS));
}

/** Like `messageOf`, but prefixes an error's message with its name and quotes a thrown string. */
export function namedMessageOf(thrown: unknown): string {
  return describeSafely(() => {
    if (typeof thrown === 'string') return JSON.stringify(messageOf(thrown));
    return isErrorLike(thrown)
      ? truncate(`${errorNameOf(thrown)}: ${textOf(thrown)}`, MESSAGE_CHARS)
      : messageOf(thrown);
  });
}

/** Returns an error's stack trace, truncated to 16,000 characters. Falls back to `messageOf`. */
export function stackOf(thrown: unknown): string {
  return describeSafely(() => {
    const stack = isErrorLike(thrown) ? thrown.stack : undefined;
    return typeof stack === 'string' && stack !== '' ? truncate(stack, STACK_CHARS) : messageOf(thrown);
  });
}

/** Returns the thrown value if it's safe to inspect, or a placeholder error if inspecting it would throw. */
export function inspectableError(thrown: unknown): unknown {
  try {
    if (!isErrorLike(thrown)) return thrown;
    const texts: unknown[] = [(thrown as { name?: unknown }).name, thrown.message, thrown.stack ?? ''];
    return texts.some((text) => typeof text === 'symbol') ? replacementError() : thrown;
  } catch {
    return replacementError();
  }
}

/**
 * True if the value is an error, including one from another realm (a vm context or Jest sandbox), which fails
 * `instanceof Error`. May throw.
 */
export function isErrorLike(value: unknown): value is ErrorLike {
  return value instanceof Error || Object.prototype.toString.call(value) === '[object Error]';
}

/** Returns an error's `name`, or its class name if `name` is just 'Error', as it is in many subclasses. */
export function errorNameOf(thrown: object): string {
  return describeSafely(() => {
    const own: unknown = (thrown as { name?: unknown }).name;
    if (typeof own === 'string' && own !== '' && own !== 'Error') return own;
    const constructorName: unknown = (thrown.constructor as { name?: unknown } | undefined)?.name;
    return typeof constructorName === 'string' && constructorName !== '' ? constructorName : 'Error';
  }, 'Error');
}

function replacementError(): Error {
  return new Error(`${INDESCRIBABLE} was thrown`);
}

function describeSafely(text: () => string, fallback = INDESCRIBABLE): string {
  try {
    return text();
  } catch {
    return fallback;
  }
}

function textOf(thrown: unknown): string {
  if (thrown === null || (typeof thrown !== 'object' && typeof thrown !== 'function')) return String(thrown);
  if (!isErrorLike(thrown)) return textOfObject(thrown);
  // When connecting fails for several addresses, Node.js throws an error that has a code but no message.
  return String(thrown.message) || codeOf(thrown) || errorNameOf(thrown);
}

function codeOf(error: object): string {
  const { code } = error as { code?: unknown };
  return typeof code === 'string' ? code : '';
}

function textOfObject(thrown: object): string {
  const { message } = thrown as { message?: unknown };
  if (typeof message === 'string') return message;
  return truncate(jsonOf(thrown) ?? Object.prototype.toString.call(thrown), OBJECT_CHARS);
}

function jsonOf(value: object): string | undefined {
  let left = OBJECT_VALUES;
  try {
    return JSON.stringify(value, (_, item: unknown) => {
      if (left-- === 0) throw new RangeError('too many values');
      return typeof item === 'string' ? truncate(item, OBJECT_CHARS) : item;
    });
  } catch {
    return undefined;
  }
}
