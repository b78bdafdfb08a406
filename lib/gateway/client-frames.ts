// Parses the frames that clients send. Anyone can send them, so every field is checked. A payload stays in its tagged
// form, because an invalid one fails only its own request.
import { attempt } from '../common/errors/attempt.js';
import { REQUEST_KINDS, type RequestKind } from '../client/protocol.js';

export interface RequestFrame {
  readonly kind: RequestKind;
  readonly id: number;
  readonly session: number;
  readonly name: string;
  readonly payload: unknown;
  /** True for a call that has been sent before, or a subscription that has had an item. */
  readonly isRepeat: boolean;
  /** The time on the connection's clock after which a call or a cast must not start. */
  readonly deadline: number;
  /** The worker's incarnation when a call was first sent, or an empty string if the client knew none. */
  readonly incarnation: string;
  /** The frame's approximate size. */
  readonly bytes: number;
}

export interface OpenFrame {
  readonly kind: 'open';
  readonly id: number;
  readonly ticket: string;
  readonly clientId: string;
  /** True if the client has had this session on an earlier connection, or with an earlier ticket. */
  readonly isRepeat: boolean;
  /** The value of the last `opened` notice for this worker, or 0. */
  readonly since: number;
}

export type ClientFrame =
  | RequestFrame
  | { readonly kind: 'ping' }
  | { readonly kind: 'bye' }
  | OpenFrame
  | { readonly kind: 'renew'; readonly id: number; readonly ticket: string }
  | { readonly kind: 'close' | 'cancel' | 'more'; readonly id: number }
  | { readonly kind: 'update'; readonly id: number; readonly payload: unknown };

const CLIENT_ID = /^[\w+/-]{16,32}$/;

/** Returns `undefined` if the text isn't a valid frame. Never throws. */
export function parseClientFrame(text: string): ClientFrame | undefined {
  const fields: unknown = attempt(() => JSON.parse(text));
  if (!Array.isArray(fields)) return undefined;
  const [kind, id, first] = fields as unknown[];
  const { length } = fields;
  if (kind === 'ping' || kind === 'bye') return length === 1 ? { kind } : undefined;
  if (!isId(id)) return undefined;
  switch (kind) {
    case 'open':
      return length === 6 ? openOf(id, fields) : undefined;
    case 'renew':
      return length === 3 && typeof first === 'string' ? { kind, id, ticket: first } : undefined;
    case 'close':
    case 'cancel':
    case 'more':
      return length === 2 ? { kind, id } : undefined;
    case 'update':
      return length === 3 ? { kind, id, payload: first } : undefined;
    default:
      return length === 8 ? requestOf(id, fields, text.length) : undefined;
  }
}

function openOf(
  id: number,
  [, , ticket, clientId, isRepeat, since]: readonly unknown[],
): OpenFrame | undefined {
  if (typeof ticket !== 'string' || typeof isRepeat !== 'boolean' || typeof since !== 'number')
    return undefined;
  if (typeof clientId !== 'string' || !CLIENT_ID.test(clientId)) return undefined;
  return { kind: 'open', id, ticket, clientId, isRepeat, since };
}

function requestOf(id: number, fields: readonly unknown[], bytes: number): RequestFrame | undefined {
  const [given, , session, name, payload, isRepeat, deadline, incarnation] = fields;
  const kind = REQUEST_KINDS.find((known) => known === given);
  if (!kind || !isId(session) || typeof name !== 'string' || typeof incarnation !== 'string')
    return undefined;
  if (typeof isRepeat !== 'boolean' || typeof deadline !== 'number') return undefined;
  return {
    kind,
    id,
    session,
    name,
    payload,
    isRepeat,
    incarnation,
    deadline,
    bytes,
  };
}

function isId(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) > 0;
}
