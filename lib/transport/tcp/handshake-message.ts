import { Buffer } from 'node:buffer';
import { readHelloWithSession, readRefusalWithPeer } from '../../protocol/codec/hello-codec.js';
import { MalformedFrameError } from '../../protocol/malformed-frame.error.js';
import type { Hello, NodeInfo, Refusal } from '../../protocol/node-info.js';
import { UnitKind } from './wire.js';

/** A handshake message that carries the sender's hello. */
export interface HelloMessage {
  readonly kind:
    | typeof UnitKind.Hello
    | typeof UnitKind.Welcome
    | typeof UnitKind.Nudge
    | typeof UnitKind.Self;
  readonly hello: Hello;
  /** The TLS session ID as seen by the sender. See `tls-session.ts`. */
  readonly session?: string | undefined;
}

/** Any message exchanged during the handshake. */
export type HandshakeMessage =
  | HelloMessage
  | { readonly kind: typeof UnitKind.Refuse; readonly refusal: Refusal; readonly peer: NodeInfo | undefined }
  | { readonly kind: typeof UnitKind.Confirm };

/** Encodes a handshake message's body as JSON, which nodes of any version can read. */
export function encodeHandshake(message: HandshakeMessage): Buffer {
  switch (message.kind) {
    case UnitKind.Confirm:
      return Buffer.alloc(0);
    case UnitKind.Refuse:
      return Buffer.from(JSON.stringify({ ...message.refusal, peer: message.peer }));
    default:
      return Buffer.from(JSON.stringify({ ...message.hello, session: message.session }));
  }
}

/**
 * Decodes a handshake message, validating known fields and ignoring unknown ones.
 *
 * @throws MalformedFrameError
 */
export function decodeHandshake(kind: number, body: Buffer): HandshakeMessage {
  switch (kind) {
    case UnitKind.Confirm:
      return { kind };
    case UnitKind.Refuse:
      return { kind, ...readRefusalWithPeer(body) };
    case UnitKind.Hello:
    case UnitKind.Welcome:
    case UnitKind.Nudge:
    case UnitKind.Self:
      return { kind, ...readHelloWithSession(body) };
    default:
      throw new MalformedFrameError('Handshake', 'kind', `${kind} is not a handshake message`);
  }
}
