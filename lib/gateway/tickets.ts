// Writes and reads the content of tickets. Any node may read a ticket, so the content is part of the client protocol.
import { Buffer } from 'node:buffer';
import { createHash } from 'node:crypto';
import type { Ticket } from '../client/ticket.interface.js';
import { PayloadTooLargeError } from '../common/errors/index.js';
import type { PayloadCodec } from '../common/payload/payload.interface.js';
import type { ClientIdentity } from '../nest/services/client-access.js';
import type { Permit } from './permit.js';
import type { TicketCipher } from './ticket-cipher.js';
import { unpooled } from '../common/payload/state-bytes.js';

/** The room that a frame needs besides its ticket. */
const FRAME_OVERHEAD_BYTES = 128;
/** How far ahead a ticket's issuer may be. A node whose clock is off by more is unfit. */
export const MAX_SKEW_MS = 60_000;

export interface TicketContent {
  readonly permit: Permit;
  readonly identity: ClientIdentity;
  /** A wall-clock time. */
  readonly expiresAt: number;
  /** Orders the ticket among its caller's refreshes. See `Refreshes`. */
  readonly stamp: number;
  /** See `MissedRefreshes.issuer`. */
  readonly issuer: number;
}

export interface OpenedTicket extends TicketContent {
  /**
   * Equal for tickets that allow the same caller to do the same. It ignores the request context, which
   * subscriptions don't use.
   */
  readonly fingerprint: string;
}

export class Tickets {
  constructor(
    private readonly cipher: TicketCipher,
    private readonly codec: PayloadCodec,
    private readonly frameBytes: number,
  ) {}

  /** @throws UnserializableError, or PayloadTooLargeError if a client couldn't send the ticket */
  write({ permit, identity, expiresAt, stamp, issuer }: TicketContent): Ticket<never> {
    const rules = { root: 'grant', instances: 'flatten', maxBytes: this.frameBytes } as const;
    const content = [
      Date.now(),
      expiresAt,
      this.codec.encode(permit, rules),
      identity.caller,
      identity.context,
      stamp,
      issuer,
    ];
    const ticket = this.cipher.seal(subjectOf(permit), this.codec.encode(content, rules));
    const maxBytes = this.frameBytes - FRAME_OVERHEAD_BYTES;
    if (ticket.length > maxBytes) throw new PayloadTooLargeError('the ticket', ticket.length, maxBytes);
    return { ticket, digests: this.digestsOf(permit, identity) };
  }

  /** Returns `undefined` if the ticket is invalid, has expired, or is from the future. */
  read(ticket: string): OpenedTicket | undefined {
    const content = this.cipher.open(ticket);
    if (!content) return undefined;
    const [issuedAt, expiresAt, permit, caller, context, stamp, issuer] = this.codec.decode(content) as [
      number,
      number,
      Uint8Array,
      Uint8Array,
      Uint8Array | undefined,
      number,
      number?,
    ];
    // A ticket of 0.5.0 has the same key, but lacks the fields that show whether it's revoked.
    if (issuer === undefined) return undefined;
    const now = Date.now();
    if (expiresAt <= now || issuedAt > now + MAX_SKEW_MS) return undefined;
    return {
      permit: this.codec.decode(permit) as Permit,
      identity: { caller: unpooled(caller), context: context && unpooled(context) },
      expiresAt: expiresAt - Math.max(0, issuedAt - now),
      stamp,
      issuer,
      fingerprint: createHash('sha256').update(permit).update(caller).digest('base64url'),
    };
  }

  /** These aren't part of the subject, because the client takes any change of that for another user. */
  private digestsOf(permit: Permit, { caller, context }: ClientIdentity): Record<string, string> {
    const digestOf = (bytes: Uint8Array): string => subjectOf(permit, Buffer.from(bytes).toString('base64'));
    const digests: Record<string, string> = { caller: digestOf(caller) };
    const rules = { root: 'context', instances: 'flatten', maxBytes: Infinity } as const;
    for (const [key, value] of Object.entries(context ? (this.codec.decode(context) as object) : {}))
      digests[`context.${key}`] = digestOf(this.codec.encode(value, rules));
    return digests;
  }
}

/** Returns a digest of a permit's worker and caller. It doesn't depend on the secret, so it survives a rotation. */
export function subjectOf({ name, callerId }: Permit, ...more: readonly unknown[]): string {
  const text = JSON.stringify([name, callerId, ...more]);
  return createHash('sha256').update(text).digest('base64url').slice(0, 16);
}
