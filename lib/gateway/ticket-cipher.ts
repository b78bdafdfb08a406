// Encrypts and authenticates tickets. A ticket is `<subject>.<salt, tag, and ciphertext>` in base64url. Its AES-256-GCM
// key and nonce are derived from the secret, the random salt, and the cluster, so no key is used twice,
// and a ticket means nothing to another cluster that shares the secret.
import { Buffer } from 'node:buffer';
import { createCipheriv, createDecipheriv, createHash, hkdfSync, randomBytes } from 'node:crypto';

const SALT_BYTES = 16;
const TAG_BYTES = 16;
const KEY_BYTES = 32;
const NONCE_BYTES = 12;
const TICKET = /^([\w-]+)\.([\w-]+)$/;

export class TicketCipher {
  private readonly secrets: readonly string[];
  private readonly purpose: Buffer;

  /** @param secrets the first encrypts, and all of them decrypt */
  constructor(secrets: readonly string[], cluster: string) {
    // A secret that is read from a file often ends with a line break.
    this.secrets = secrets.map((secret) => secret.trim());
    // The 1 is the version of the ticket's format. Changing it invalidates the tickets of open pages.
    this.purpose = createHash('sha256').update(`nestjs-swarm ticket 1 ${cluster}`).digest();
  }

  /** @param subject base64url text that the client can read, but not change */
  seal(subject: string, content: Uint8Array): string {
    const salt = randomBytes(SALT_BYTES);
    const cipher = createCipheriv('aes-256-gcm', ...this.keyAndNonce(this.secrets[0]!, salt));
    cipher.setAAD(Buffer.from(subject));
    const ciphertext = Buffer.concat([cipher.update(content), cipher.final()]);
    return `${subject}.${Buffer.concat([salt, cipher.getAuthTag(), ciphertext]).toString('base64url')}`;
  }

  /** Returns a ticket's content, or `undefined` if `seal` didn't produce exactly this ticket. */
  open(ticket: string): Buffer | undefined {
    const [, subject = '', text = ''] = TICKET.exec(ticket) ?? [];
    const bytes = Buffer.from(text, 'base64url');
    if (bytes.length < SALT_BYTES + TAG_BYTES || bytes.toString('base64url') !== text) return undefined;
    for (const secret of this.secrets) {
      const [key, nonce] = this.keyAndNonce(secret, bytes.subarray(0, SALT_BYTES));
      const decipher = createDecipheriv('aes-256-gcm', key, nonce, { authTagLength: TAG_BYTES });
      decipher.setAAD(Buffer.from(subject));
      decipher.setAuthTag(bytes.subarray(SALT_BYTES, SALT_BYTES + TAG_BYTES));
      const content = decipher.update(bytes.subarray(SALT_BYTES + TAG_BYTES));
      try {
        return Buffer.concat([content, decipher.final()]);
      } catch {
        // The tag doesn't match this secret.
      }
    }
    return undefined;
  }

  private keyAndNonce(secret: string, salt: Uint8Array): [key: Buffer, nonce: Buffer] {
    const bytes = Buffer.from(hkdfSync('sha256', secret, salt, this.purpose, KEY_BYTES + NONCE_BYTES));
    return [bytes.subarray(0, KEY_BYTES), bytes.subarray(KEY_BYTES)];
  }
}
