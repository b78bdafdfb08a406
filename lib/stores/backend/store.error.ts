import { messageOf } from '../../common/errors/thrown.js';

/** The maximum number of worker names to list in an error message. */
const MAX_LISTED_NAMES = 3;

export type StoreOperation = 'claim' | 'save' | 'remove' | 'find' | 'mark';

/**
 * The scope of a store failure.
 *
 * - `outage`: affects every statement of this kind.
 * - `locked`: affects one row, until another transaction ends.
 * - `rejected`: affects one row, because of its content.
 */
export type StoreFailure = 'outage' | 'locked' | 'rejected';

/** The cause of a `StoreError` if the node stopped waiting for the database. */
export class StatementTimeoutError extends Error {}

/**
 * Indicates that a database statement failed or timed out. `cause` is the client's error. The statement may
 * or may not have taken effect, but it's always safe to retry.
 */
export class StoreError extends Error {
  override readonly name = 'StoreError';

  constructor(
    readonly database: string,
    readonly operation: StoreOperation,
    readonly names: readonly string[],
    cause: unknown,
    readonly failure: StoreFailure = 'outage',
  ) {
    // "Could not find" would suggest that the row is missing.
    const verb = operation === 'find' ? 'read' : operation;
    super(`${database} could not ${verb} ${listed(names)}: ${reasonOf(cause)}`, { cause });
  }

  get isTimeout(): boolean {
    return this.cause instanceof StatementTimeoutError;
  }

  /** The client's message, without the operation and the names. */
  get reason(): string {
    return reasonOf(this.cause);
  }
}

/** If a host name has several addresses, Node.js reports a failed connection as an `AggregateError` with an empty message. */
function reasonOf(cause: unknown): string {
  const { message, errors } = (cause ?? {}) as Partial<AggregateError>;
  return !message && Array.isArray(errors) ? errors.map(messageOf).join('; ') : messageOf(cause);
}

function listed(names: readonly string[]): string {
  const text = names
    .slice(0, MAX_LISTED_NAMES)
    .map((name) => `"${name}"`)
    .join(', ');
  return names.length > MAX_LISTED_NAMES ? `${text} and ${names.length - MAX_LISTED_NAMES} more` : text;
}
