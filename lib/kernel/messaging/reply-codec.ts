// Serializes a handler's return value for a remote caller, or copies it for a local one. Bytes that arrived
// over a link are forwarded unchanged.
import { NodeUnavailableError } from '../../common/errors/index.js';
import type { WireError } from '../../protocol/frame.js';
import type { NodeId } from '../../protocol/node-info.js';
import type { PayloadCodec, PayloadRules } from '../../common/payload/payload.interface.js';
import { payloadSizeError } from '../../protocol/payload-limit.js';
import type { Body } from '../workers/mailbox/message.js';
import { toWireError } from './wire-error.js';

export const NO_BODY: Uint8Array = new Uint8Array(0);

export class ReplyCodec {
  private readonly rules: PayloadRules;

  constructor(
    private readonly codec: PayloadCodec,
    maxPayloadBytes: number,
  ) {
    this.rules = { root: 'answer', instances: 'reply', maxBytes: maxPayloadBytes };
  }

  /**
   * Like `encode`, but also enforces the destination node's payload limit.
   *
   * @throws UnserializableError, PayloadTooLargeError
   */
  encodeFor(answer: Body | undefined, to: NodeId, maxBytes: number): Uint8Array {
    if (!answer) return NO_BODY;
    const bytes = this.encode(answer);
    const tooLarge = payloadSizeError(to, maxBytes, 'answer', bytes.length);
    if (tooLarge) throw tooLarge;
    return bytes;
  }

  /** @throws UnserializableError, PayloadTooLargeError */
  encode(answer: Body): Uint8Array {
    return 'bytes' in answer ? answer.bytes : this.codec.encode(answer.value, this.rules, true);
  }

  /**
   * Returns a copy of the reply for a local caller.
   *
   * @throws UnserializableError, PayloadTooLargeError
   */
  toValue(answer: Body | undefined): unknown {
    if (!answer) return undefined;
    if ('bytes' in answer) return this.codec.decode(answer.bytes, answer.isOwn);
    return this.codec.copy(answer.value, this.rules);
  }
}

/**
 * Returns the small error to send when a call was handled but the link has no room for its reply. It isn't a
 * `LinkOverloadedError`, because that would tell the caller that retrying is safe.
 */
export function unsentReplyError(self: NodeId, to: NodeId): WireError {
  const reason = `the call was handled, but its reply was not sent: the link to ${to} is overloaded`;
  return toWireError(new NodeUnavailableError(self, reason));
}

/**
 * Returns the error for a call that was in progress when this node shut down. It isn't a `ShuttingDownError`,
 * because that would tell the caller that retrying is safe.
 */
export function interruptedCallError(self: NodeId): NodeUnavailableError {
  const reason = 'it shut down before the reply arrived: the message may or may not have been handled';
  return new NodeUnavailableError(self, reason);
}
