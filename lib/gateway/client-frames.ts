// Parses the frames that clients send. Anyone can send them, so every field is checked. A payload stays in its tagged
// form, because an invalid one fails only its own request.
import { MAX_CALL_MS, REQUEST_KINDS, type RequestKind } from '../client/protocol.js';

export interface RequestFrame {
  readonly kind: RequestKind;
  readonly id: number;
  readonly session: number;
  readonly name: string;
  readonly payload: unknown;
  /** True for a call that has been sent before, or a subscription that has had an item. */
  readonly isRepeat: boolean;
  /** A call's remaining time. */
  readonly timeoutMs: number;
}

export type ClientFrame =
  | RequestFrame
  | { readonly kind: 'ping' }
  | { readonly kind: 'open'; readonly id: number; readonly ticket: string; readonly clientId: string }
  | { readonly kind: 'renew'; readonly id: number; readonly ticket: string }
  | { readonly kind: 'close' | 'cancel' | 'more'; readonly id: number }
  | { readonly kind: 'update'; readonly id: number; readonly payload: unknown };

const CLIENT_ID = /^[\w+/-]{16,32}$/;

/** Returns `undefined` if the text isn't a valid frame. Never throws. */
export function parseClientFrame(text: string): ClientFrame | undefined {
  let fields: unknown;
  try {
    fields = JSON.parse(text);
  } catch {
    return undefined;
  }
  if (!Array.isArray(fields)) return undefined;
  const [kind, id, first, second] = fields as unknown[];
  const { length } = fields;
  if (kind === 'ping') return length === 1 ? { kind } : undefined;
  if (!isId(id)) return undefined;
  switch (kind) {
    case 'open':
      return length === 4 && typeof first === 'string' && typeof second === 'string' && CLIENT_ID.test(second)
        ? { kind, id, ticket: first, clientId: second }
        : undefined;
    case 'renew':
      return length === 3 && typeof first === 'string' ? { kind, id, ticket: first } : undefined;
    case 'close':
    case 'cancel':
    case 'more':
      return length === 2 ? { kind, id } : undefined;
    case 'update':
      return length === 3 ? { kind, id, payload: first } : undefined;
    default:
      return length === 7 ? requestOf(id, fields) : undefined;
  }
}

function requestOf(id: number, fields: readonly unknown[]): RequestFrame | undefined {
  const [given, , session, name, payload, isRepeat, timeoutMs] = fields;
  const kind = REQUEST_KINDS.find((known) => known === given);
  if (!kind || !isId(session) || typeof name !== 'string') return undefined;
  if (typeof isRepeat !== 'boolean' || typeof timeoutMs !== 'number') return undefined;
  return {
    kind,
    id,
    session,
    name,
    payload,
    isRepeat,
    timeoutMs: Math.max(1, Math.min(timeoutMs, MAX_CALL_MS)),
  };
}

function isId(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) > 0;
}
