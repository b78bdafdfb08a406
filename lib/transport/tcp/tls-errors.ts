// Turns TLS errors into a one-line explanation and a suggested fix.

/** Matches `node:tls` error codes and OpenSSL certificate verification codes. */
const CODES =
  /^(ERR_SSL|ERR_TLS|CERT_|CRL_|ERROR_IN_|DEPTH_ZERO|SELF_SIGNED|UNABLE_TO|HOSTNAME_MISMATCH|INVALID_|PATH_LENGTH|EPROTO)/;
/** The error code for a valid certificate whose extended key usage doesn't allow this role. */
const OTHER_PURPOSE = 'INVALID_PURPOSE';

const TRUST_REMEDY =
  'set tls on every node, each with a valid certificate from an authority that all nodes list in ca';
export const CLIENT_AUTH_REMEDY =
  'public certificate authorities only issue server certificates: set tls.requestCert to false on every node, or use certificates with the serverAuth and clientAuth extended key usages';
const SERVER_AUTH_REMEDY = 'give every node a certificate with the extended key usage serverAuth';

/** Describes why a connection failed and how to fix it. */
export interface LinkProblem {
  readonly reason: string;
  readonly remedy: string;
}

/** True if the error was caused by a certificate, or by only one side using TLS. */
export function isTlsError({ code = '' }: Error & { code?: string }): boolean {
  return CODES.test(code);
}

/**
 * Returns the explanation and fix for a TLS error.
 *
 * @param role this node's role in the failed connection
 */
export function explainTlsError(error: Error & { code?: string }, role: 'dialler' | 'acceptor'): LinkProblem {
  if (error.code !== OTHER_PURPOSE) return { reason: describeSocketError(error), remedy: TRUST_REMEDY };
  return role === 'acceptor'
    ? {
        reason: `its certificate is not valid for client authentication (${OTHER_PURPOSE})`,
        remedy: CLIENT_AUTH_REMEDY,
      }
    : {
        reason: `its certificate is not valid for server authentication (${OTHER_PURPOSE})`,
        remedy: SERVER_AUTH_REMEDY,
      };
}

/** Matches the errors that different OpenSSL versions report when the peer isn't using TLS. */
const PLAINTEXT_PEER = /WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|RECORD_LAYER_FAILURE/;

/** The first byte of a TLS alert or handshake record, which reveals a TLS peer on a plain connection. */
const TLS_RECORDS = new Set<number | undefined>([0x15, 0x16]);

/** The reason reported for a TLS mismatch, which is expected while TLS is being rolled out. */
export const TLS_MISMATCH = 'only one of the two nodes uses tls';

export function isTlsRecord(firstByte: number | undefined): boolean {
  return TLS_RECORDS.has(firstByte);
}

/** Returns a one-line description of a socket error, without the source locations that OpenSSL adds. */
export function describeSocketError(error: Error & { code?: string; reason?: unknown }): string {
  if (PLAINTEXT_PEER.test(error.code ?? '')) return TLS_MISMATCH;
  return isTlsError(error) && typeof error.reason === 'string' ? error.reason : error.message;
}
