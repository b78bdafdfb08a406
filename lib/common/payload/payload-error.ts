import { withoutStack } from '../errors/without-stack.js';
import { PROTO } from './payload-tag.js';

/**
 * The serialized form of an error. The stack is omitted, because it would expose another node's source paths.
 */
export interface ErrorContent {
  readonly name: string;
  readonly message: string;
  /** The error's `code` and its own enumerable primitive fields. */
  readonly fields: ReadonlyArray<readonly [key: string, value: unknown]>;
}

const STANDARD_FIELDS: ReadonlySet<string> = new Set(['name', 'message', 'stack', 'code', 'constructor']);

export function errorContentOf(error: Error): ErrorContent {
  const fields: Array<readonly [string, unknown]> = [];
  const { code } = error as { code?: unknown };
  if (typeof code === 'string' || typeof code === 'number') fields.push(['code', code]);
  for (const key of Object.keys(error)) {
    if (STANDARD_FIELDS.has(key) || key === PROTO) continue;
    const value = (error as unknown as Record<string, unknown>)[key];
    if (isPrimitive(value)) fields.push([key, value]);
  }
  return { name: String(error.name), message: String(error.message), fields };
}

/** Recreates a serialized error as a plain `Error` whose `stack` contains only its name and message. */
export function rebuildError(name: string, message: string, fields: ErrorContent['fields']): Error {
  const error = withoutStack(() => new Error(message));
  if (name !== 'Error') {
    Object.defineProperty(error, 'name', { value: name, writable: true, configurable: true });
    error.stack = message === '' ? name : `${name}: ${message}`;
  }
  for (const [key, value] of fields) {
    if (!STANDARD_FIELDS.has(key) || key === 'code')
      (error as unknown as Record<string, unknown>)[key] = value;
  }
  return error;
}

export function isPrimitive(value: unknown): value is string | number | bigint | boolean | null | undefined {
  return (
    value === null || (typeof value !== 'object' && typeof value !== 'function' && typeof value !== 'symbol')
  );
}
