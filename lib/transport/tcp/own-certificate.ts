// Checks this node's own TLS settings. A peer that rejects a certificate just closes the connection, and `node:tls`
// silently ignores an empty key and an unreadable `ca`, so nothing else can name these causes.
import { X509Certificate } from 'node:crypto';
import { Socket } from 'node:net';
import { versions } from 'node:process';
import { createSecureContext, type PeerCertificate, TLSSocket } from 'node:tls';

import { CLIENT_AUTH_REMEDY, type LinkProblem } from './tls-errors.js';
import type { SwarmTlsOptions } from './tls-options.js';

/**
 * The OID of the clientAuth extended key usage (RFC 5280, 4.2.1.12). A client certificate that lists usages
 * must include it.
 */
const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2';
const PEM_BLOCK = /-----BEGIN [^]+?-----END [A-Z\d ]+-----/g;
const PEM_REMEDY = "pass each file's PEM text with its line breaks, not its path";

export class OwnCertificate {
  /** When the certificate or one of its issuers expires, or `Infinity` if that's unknown. */
  readonly expiresAt: number;
  private readonly own: X509Certificate | undefined;
  private readonly authorities: readonly X509Certificate[];

  constructor(private readonly tls: SwarmTlsOptions) {
    this.own = leafOf(tls);
    this.authorities = certificatesIn(tls.ca);
    // Without `ca`, the system's authorities may offer a path that is unknown here.
    const issuers = tls.ca ? [...certificatesIn(tls.cert), ...this.authorities] : [];
    this.expiresAt = this.own ? expiryOf(this.own, issuers) : Infinity;
  }

  /** Returns why links must fail at this wall-clock time, if that's known. */
  problemAt(now: number): LinkProblem | undefined {
    const { key, pfx, ca, requestCert = true } = this.tls;
    const { own, expiresAt } = this;
    if (!pfx && !(own && key))
      return { reason: "tls.key or tls.cert is empty, or they don't match", remedy: PEM_REMEDY };
    if (ca && !pfx && this.authorities.length === 0)
      return { reason: 'tls.ca contains no certificate', remedy: PEM_REMEDY };
    if (own && (now < Date.parse(own.validFrom) || now > expiresAt))
      return {
        reason: `this node's certificate chain is only valid from ${new Date(own.validFrom).toJSON()} to ${new Date(expiresAt).toJSON()}`,
        remedy: 'deploy a new certificate, or correct the clock',
      };
    // A certificate that lists no usages is valid for all of them. `keyUsage` is then undefined, despite its type.
    const usages = own?.keyUsage as readonly string[] | undefined;
    if (!requestCert || (usages?.includes(CLIENT_AUTH) ?? true)) return undefined;
    return {
      reason: "this node's certificate is not valid for client authentication",
      remedy: CLIENT_AUTH_REMEDY,
    };
  }
}

function leafOf(tls: SwarmTlsOptions): X509Certificate | undefined {
  // Bun's sockets have no certificate until they connect, and with several keys, a socket only has the last one's.
  if (versions['bun'] !== undefined || Array.isArray(tls.key)) return certificatesIn(tls.cert)[0];
  // Only a socket exposes the certificate of a `pfx`, or that the key has none. It never connects.
  const socket = new TLSSocket(new Socket(), { secureContext: createSecureContext(tls) });
  const raw = (socket.getCertificate() as Partial<PeerCertificate> | null)?.raw;
  socket.destroy();
  return raw && new X509Certificate(raw);
}

/** A renewed or cross-signed issuer has several certificates, and the path that lasts longest counts. */
function expiryOf(certificate: X509Certificate, known: readonly X509Certificate[]): number {
  const end = Date.parse(certificate.validTo);
  const others = known.filter(({ subject }) => subject !== certificate.subject);
  const ends = others.filter((one) => certificate.checkIssued(one)).map((one) => expiryOf(one, others));
  return ends.length > 0 ? Math.min(end, Math.max(...ends)) : end;
}

function certificatesIn(option: SwarmTlsOptions['ca']): X509Certificate[] {
  const texts = [option || []]
    .flat()
    .map((pem) => (typeof pem === 'string' ? pem : new TextDecoder().decode(pem)));
  return [...texts.join('\n').matchAll(PEM_BLOCK)].flatMap(([block]) => {
    try {
      return new X509Certificate(block);
    } catch {
      // `node:tls` can't use this block as a certificate either.
      return [];
    }
  });
}
