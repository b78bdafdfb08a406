// Mutually authenticates each connection using the cluster's secret, before any other message is parsed.
//
// It's a challenge-response protocol based on ISO/IEC 9798-4. Each side responds to the other's random nonce
// with a fixed-length HMAC, and only short messages are accepted until then. The dialer responds first, so a
// host that merely connects gets nothing that it could use to guess the secret offline.
//
// Every later handshake message carries an HMAC-SHA256 over both nonces, the sender's role, the message kind,
// the previous HMAC, and the body, which includes the sender's ID. This prevents both replay and reflection
// attacks.
import { Buffer } from 'node:buffer';
import { createHmac, hkdfSync, randomBytes, timingSafeEqual } from 'node:crypto';
import { KEY_BYTES, type LinkKeys } from './batch-cipher.js';
import { UnitKind } from './wire.js';

/**
 * Thrown when the other side of a connection fails to authenticate. The message gives the reason and never
 * includes a secret.
 */
export class HandshakeStrangerError extends Error {
  override readonly name = 'HandshakeStrangerError';
}

/** The nonce size. It matches the hash size, beyond which a longer nonce adds no security. */
export const NONCE_BYTES = 32;
/** Length of an HMAC-SHA256. */
export const PROOF_BYTES = 32;

/**
 * Key derivation labels, which give each purpose its own key. Changing them breaks compatibility with other
 * nodes.
 */
const HANDSHAKE_KEY = 'nestjs-swarm handshake 1';
const BATCHES_KEY = 'nestjs-swarm batches 1';

/** The keys that are derived from one secret. */
interface SecretKey {
  readonly handshake: Buffer;
  /** The base key from which each link derives a separate key for each direction. */
  readonly batches: Buffer;
}

const OTHER_SECRET = 'the two nodes have different secrets';

const NOTHING = Buffer.alloc(0);
/** A placeholder for the previous MAC, used to compute the first MAC of a handshake. */
const NO_PROOF = Buffer.alloc(PROOF_BYTES);

/** A node's role in a handshake. */
export type HandshakeRole = 'dialler' | 'acceptor';

/**
 * The keys derived from the cluster's secrets. The first key is used for signing and all are accepted, so a
 * secret can be rotated one node at a time.
 */
export class SecretKeys {
  private readonly keys: readonly SecretKey[];

  constructor(secrets: readonly string[]) {
    const keyOf = (secret: string, name: string) => createHmac('sha256', secret).update(name).digest();
    this.keys = secrets.map((secret) => ({
      handshake: keyOf(secret, HANDSHAKE_KEY),
      batches: keyOf(secret, BATCHES_KEY),
    }));
  }

  get isEmpty(): boolean {
    return this.keys.length === 0;
  }

  /** Creates the authentication state for a new connection. */
  proof(role: HandshakeRole): SecretProof {
    return new SecretProof(this.keys, role);
  }
}

/** Creates and verifies the handshake MACs for one side of a connection. */
export class SecretProof {
  /** The random challenge to send to the peer. */
  readonly nonce = randomBytes(NONCE_BYTES);
  private peerNonce: Buffer | undefined;
  /** The key that the peer signs with. It can differ from this node's key during secret rotation. */
  private peerKey: SecretKey | undefined;
  private previousProof: Buffer = NO_PROOF;

  constructor(
    private readonly keys: readonly SecretKey[],
    readonly role: HandshakeRole,
  ) {}

  /** True once the peer has sent its nonce, which is an input to every MAC. */
  get hasPeerNonce(): boolean {
    return this.peerNonce !== undefined;
  }

  /** True once the peer has proved that it knows the secret. */
  get isProved(): boolean {
    return this.peerKey !== undefined;
  }

  /**
   * Records the peer's challenge.
   *
   * @throws HandshakeStrangerError if it's a duplicate, has the wrong length, or reflects this node's own
   * nonce
   */
  receiveNonce(nonce: Buffer): void {
    if (this.peerNonce !== undefined) throw new HandshakeStrangerError('it sent a second challenge');
    if (nonce.length !== NONCE_BYTES)
      throw new HandshakeStrangerError(`its nonce has ${nonce.length} bytes, not ${NONCE_BYTES}`);
    if (timingSafeEqual(nonce, this.nonce)) throw new HandshakeStrangerError('it echoed the challenge');
    this.peerNonce = Buffer.from(nonce);
  }

  /** Returns the response to the peer's challenge. */
  answer(): Buffer {
    return this.mac(this.key, NO_PROOF, this.role, UnitKind.Proof, NOTHING);
  }

  /**
   * Verifies the peer's response to this node's challenge.
   *
   * @throws HandshakeStrangerError if it doesn't match any secret
   */
  verifyResponse(answer: Buffer): void {
    let found: SecretKey | undefined;
    // Check every key, so that timing doesn't reveal which one matched.
    for (const key of this.keys)
      if (this.isValid(key, answer, NO_PROOF, UnitKind.Proof, NOTHING)) found = key;
    if (found === undefined) throw new HandshakeStrangerError(OTHER_SECRET);
    this.peerKey = found;
  }

  /** Returns a message body prefixed with its MAC. */
  sign(kind: number, body: Buffer): Buffer {
    this.previousProof = this.mac(this.key, this.previousProof, this.role, kind, body);
    return Buffer.concat([this.previousProof, body]);
  }

  /**
   * Verifies a message's MAC and returns the body without it.
   *
   * @throws HandshakeStrangerError
   */
  verify(kind: number, signed: Buffer): Buffer {
    if (this.peerKey === undefined)
      throw new HandshakeStrangerError('it sent a message before authenticating');
    const given = signed.subarray(0, PROOF_BYTES);
    const body = signed.subarray(PROOF_BYTES);
    if (!this.isValid(this.peerKey, given, this.previousProof, kind, body))
      throw new HandshakeStrangerError(OTHER_SECRET);
    this.previousProof = Buffer.from(given);
    return body;
  }

  /** Derives the keys for the link's batches. Call this after the last handshake message. */
  linkKeys(): LinkKeys {
    if (this.peerKey === undefined)
      throw new Error('cannot derive link keys before the peer has authenticated');
    // The last MAC covers the whole handshake, including both nonces, so a peer can't make this node reuse a key.
    const salt = this.previousProof;
    const of = ({ batches }: SecretKey, role: HandshakeRole): Buffer =>
      Buffer.from(hkdfSync('sha256', batches, salt, `nestjs-swarm batches of the ${role} 1`, KEY_BYTES));
    return { own: of(this.key, this.role), peer: of(this.peerKey, this.peerRole) };
  }

  private get peerRole(): HandshakeRole {
    return this.role === 'dialler' ? 'acceptor' : 'dialler';
  }

  private get key(): SecretKey {
    const [key] = this.keys;
    if (key === undefined) throw new Error('cannot authenticate without a secret');
    return key;
  }

  private isValid(key: SecretKey, given: Buffer, previousProof: Buffer, kind: number, body: Buffer): boolean {
    const expected = this.mac(key, previousProof, this.peerRole, kind, body);
    return given.length === PROOF_BYTES && timingSafeEqual(given, expected);
  }

  private mac(
    key: SecretKey,
    previousProof: Buffer,
    role: HandshakeRole,
    kind: number,
    body: Buffer,
  ): Buffer {
    if (this.peerNonce === undefined)
      throw new HandshakeStrangerError('it sent a message before authenticating');
    const [dialler, acceptor] =
      this.role === 'dialler' ? [this.nonce, this.peerNonce] : [this.peerNonce, this.nonce];
    return createHmac('sha256', key.handshake)
      .update(dialler)
      .update(acceptor)
      .update(previousProof)
      .update(Buffer.from([role === 'dialler' ? 1 : 2, kind]))
      .update(body)
      .digest();
  }
}
