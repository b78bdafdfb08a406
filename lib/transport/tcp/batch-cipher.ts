// Encrypts and authenticates every write on a link between nodes that share a secret. The handshake only proves
// who opened the link. Without this, a host that was dialed by mistake, such as at a reused IP address, could
// forward the handshake to a real node and then hijack the link.
//
// The units in one write form a *batch*, which is sealed with AES-256-GCM. A batch is only processed after its tag
// is verified, and a bad tag closes the link. An on-path attacker can still delay or cut the link, but a cut is
// detectable because the authenticated `Bye` is missing.
//
// Invariant: no nonce is used twice with a key. Each direction of each connection has its own key
// (`SecretProof.linkKeys`), the nonce is the batch's sequence number, and the key is replaced before that number
// wraps. So a batch also fails verification if it's dropped, replayed, reordered, or from another link or direction.
//
// A batch ends once it reaches 32 KiB, although a single unit of any size fits. This limits how much
// unverified data the receiver buffers, and lets it process the first frames while the rest arrive.
//
// TLS 1.3 already encrypts and authenticates every byte, so on those links, the handshake binds the TLS session
// instead (`tls-session.ts`).
import { Buffer } from 'node:buffer';
import {
  createCipheriv,
  createDecipheriv,
  createSecretKey,
  hkdfSync,
  type CipherGCM,
  type DecipherGCM,
  type KeyObject,
} from 'node:crypto';
import { attempt } from '../../common/errors/attempt.js';
import { BATCH_HEADER_BYTES, TAG_BYTES, UNIT_HEADER_BYTES, UnitKind } from './wire.js';

/** The key size for AES-256. */
export const KEY_BYTES = 32;
/** With the largest batches, a key encrypts about as much as TLS 1.3 allows (RFC 8446, section 5.5). */
const BATCHES_PER_KEY = 2 ** 22;

/** A connection's keys: `own` for outgoing batches, and `peer` for incoming ones. */
export interface LinkKeys {
  readonly own: Uint8Array;
  readonly peer: Uint8Array;
}

/** Provides the cipher for each batch in one direction of a link. Batches must be processed in order. */
abstract class BatchCipher<Cipher> {
  private count = 0;
  private readonly nonce = Buffer.alloc(12);
  private key: KeyObject;
  private prepared: Cipher | undefined;

  /** @param key unique to this connection and direction */
  constructor(
    key: Uint8Array,
    private readonly batchesPerKey = BATCHES_PER_KEY,
  ) {
    this.key = createSecretKey(key);
  }

  /**
   * Creates the cipher for the next batch ahead of time. Creating it is about half the cost of a small batch, and
   * can be done while the node is waiting for a reply.
   */
  prepare(): void {
    this.prepared ??= this.advance();
  }

  protected abstract create(key: KeyObject, nonce: Buffer): Cipher;

  protected nextCipher(): Cipher {
    const cipher = this.prepared ?? this.advance();
    this.prepared = undefined;
    return cipher;
  }

  private advance(): Cipher {
    if (this.count === this.batchesPerKey) {
      const nextKey = hkdfSync('sha256', this.key, '', 'nestjs-swarm next key 1', KEY_BYTES);
      this.key = createSecretKey(Buffer.from(nextKey));
      this.count = 0;
    }
    this.nonce.writeUInt32BE(this.count, 8);
    this.count += 1;
    return this.create(this.key, this.nonce);
  }
}

/** Seals a link's outgoing batches. */
export class BatchSealer extends BatchCipher<CipherGCM> {
  /**
   * Turns `pieces[from..]` into a batch. The first piece is overwritten, so it must be the link's own memory, and
   * start with room for the header and the tag. The others are replaced in the array but never changed, because
   * they can be a saved state, or a body that other links send too.
   */
  seal(pieces: Uint8Array[], from: number): void {
    const cipher = this.nextCipher();
    const first = pieces[from] as Uint8Array;
    const units = first.subarray(BATCH_HEADER_BYTES);
    units.set(cipher.update(units));
    let length = 1 - UNIT_HEADER_BYTES + first.length;
    for (let index = from + 1; index < pieces.length; index += 1) {
      const piece = pieces[index] as Uint8Array;
      pieces[index] = cipher.update(piece);
      length += piece.length;
    }
    cipher.final();
    for (let index = 0; index < 4; index += 1) first[index] = length >>> (8 * index);
    first[UNIT_HEADER_BYTES - 1] = UnitKind.Batch;
    first.set(cipher.getAuthTag(), UNIT_HEADER_BYTES);
  }

  protected create(key: KeyObject, nonce: Buffer): CipherGCM {
    return createCipheriv('aes-256-gcm', key, nonce);
  }
}

/** Verifies and decrypts a link's incoming batches. */
export class BatchOpener extends BatchCipher<DecipherGCM> {
  /** Returns the units of the batch in `bytes[start, end)`, or `undefined` if its tag is invalid. */
  open(bytes: Buffer, start: number, end: number): Buffer | undefined {
    if (end - start < TAG_BYTES) return undefined;
    const cipher = this.nextCipher();
    cipher.setAuthTag(bytes.subarray(start, start + TAG_BYTES));
    const units = cipher.update(bytes.subarray(start + TAG_BYTES, end));
    // Throwing is how `final` reports an invalid tag.
    return attempt(() => cipher.final()) && units;
  }

  protected create(key: KeyObject, nonce: Buffer): DecipherGCM {
    return createDecipheriv('aes-256-gcm', key, nonce);
  }
}
