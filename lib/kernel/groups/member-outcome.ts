// The outcomes of a call to a group's members. On each node, replies wait for the slowest member, so a reply
// produced under a lease is dropped if the lease could expire before it reaches the caller (guarantee P2).
import { NodeUnavailableError, type SwarmError } from '../../common/errors/index.js';
import type { Row } from '../registry/row.js';
import type { Body } from '../workers/mailbox/message.js';
import { asSwarmError } from '../messaging/wire-error.js';

/** One member's result or error, as returned to the caller. */
export type MemberOutcome =
  | { readonly row: Row; readonly value: unknown }
  | { readonly row: Row; readonly error: Error };

/** One member's reply, as collected on the member's node. */
export interface MemberReply<A = Body> {
  readonly name: string;
  readonly error: SwarmError | undefined;
  readonly answer: A | undefined;
  /** Monotonic time when the reply expires, or `undefined` if it never does. */
  readonly goodUntil: number | undefined;
}

export type Outcome = { readonly value: unknown } | { readonly error: SwarmError };

/** The outcomes that one node returned for its members. */
export interface NodeOutcomes {
  /** The members that were called. */
  readonly rows: readonly Row[];
  /** Keyed by member name. */
  readonly outcomes: ReadonlyMap<string, Outcome>;
}

/** Calls `make` and returns its result or error as an `Outcome`. */
export function outcomeOf(make: () => unknown): Outcome {
  try {
    return { value: make() };
  } catch (error) {
    return { error: asSwarmError(error, 'answer') };
  }
}

/**
 * Returns an outcome for every member that was called. If a member's node reported no outcome, that member
 * gets a `NodeUnavailableError`.
 */
export function outcomesByRow({ rows, outcomes }: NodeOutcomes): MemberOutcome[] {
  return rows.map((row) => {
    const { name, node } = row;
    const outcome = outcomes.get(name);
    if (!outcome)
      return { row, error: new NodeUnavailableError(node, `it returned no result for "${name}"`) };
    return 'error' in outcome ? { row, error: outcome.error } : { row, value: outcome.value };
  });
}

export function isExpired({ goodUntil }: Pick<MemberReply, 'goodUntil'>, now: number): boolean {
  return goodUntil !== undefined && now > goodUntil;
}

/**
 * Returns the earliest expiration time among the replies that are still valid, or `undefined` if none of them
 * expires.
 */
export function earliestExpiry(replies: readonly MemberReply[], now: number): number | undefined {
  let earliest: number | undefined;
  for (const reply of replies) {
    if (reply.goodUntil === undefined || isExpired(reply, now)) continue;
    earliest = Math.min(earliest ?? Infinity, reply.goodUntil);
  }
  return earliest;
}
