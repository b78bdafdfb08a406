// Checks this node's own TLS settings. A peer that rejects a certificate just closes the connection, and `node:tls`
// silently ignores an empty key and an unreadable `ca`, so nothing else can name these causes.
import { X509Certificate } from 'node:crypto';
import { Socket } from 'node:net';
import { createSecureContext, type PeerCertificate, TLSSocket } from 'node:tls';

import { CLIENT_AUTH_REMEDY, type TlsProblem } from './tls-errors.js';
import type { SwarmTlsOptions } from './tls-options.js';

/**
 * The OID of the clientAuth extended key usage (RFC 5280, 4.2.1.12). A client certificate that lists usages
 * must include it.
 */
const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2';
const PEM_BLOCK = /-----BEGIN [^]+?-----END [A-Z\d ]+-----/g;
const PEM_REMEDY = "pass each file's PEM text with its line breaks, not its path";

export class OwnCertificate {
  /** This node's certificate, and then its issuers, as far as `cert` and `ca` have them. */
  private readonly chain: X509Certificate[] = [];
  private readonly authorities: readonly X509Certificate[];

  constructor(private readonly tls: SwarmTlsOptions) {
    this.authorities = certificatesIn(tls.ca);
    // A renewed authority can be listed beside its former certificate.
    const known = [...certificatesIn(tls.cert), ...this.authorities].toSorted((a, b) => endOf(b) - endOf(a));
    const issuerOf = (issued: X509Certificate) => known.find((other) => issued.checkIssued(other));
    for (let next = leafOf(tls); next && !this.chain.includes(next); next = issuerOf(next))
      this.chain.push(next);
  }

  /** The time at which the first certificate of the chain expires. */
  get expiresAt(): number {
    return Math.min(...this.chain.map(endOf));
  }

  /** Returns why links must fail at this wall-clock time, if that's known. */
  problemAt(now: number): TlsProblem | undefined {
    const { key, pfx, ca, requestCert = true } = this.tls;
    const [own] = this.chain;
    if (!pfx && !(own && key))
      return { reason: "tls.key or tls.cert is empty, or they don't match", remedy: PEM_REMEDY };
    if (ca && !pfx && this.authorities.length === 0)
      return { reason: 'tls.ca contains no certificate', remedy: PEM_REMEDY };
    const invalid = this.chain.find((one) => now < Date.parse(one.validFrom) || now > endOf(one));
    if (invalid)
      return {
        reason: `${invalid === own ? '' : 'an issuer of '}this node's certificate is only valid from ${invalid.validFrom} to ${invalid.validTo}`,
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
  // Bun's sockets have no certificate until they connect.
  if (process.versions['bun'] !== undefined) return certificatesIn(tls.cert)[0];
  // Only a socket exposes the certificate of a `pfx`, or that the key has none. It never connects.
  const socket = new TLSSocket(new Socket(), { secureContext: createSecureContext(tls) });
  const raw = (socket.getCertificate() as Partial<PeerCertificate> | null)?.raw;
  socket.destroy();
  return raw && new X509Certificate(raw);
}

function endOf({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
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
