import type { PeerCertificate, SecureContextOptions } from 'node:tls';

/**
 * TLS settings for the links between nodes. These are `node:tls` options, and they apply to both outgoing and
 * incoming connections.
 */
export type SwarmTlsOptions = Pick<
  SecureContextOptions,
  'key' | 'cert' | 'ca' | 'pfx' | 'passphrase' | 'crl' | 'ciphers' | 'minVersion' | 'maxVersion'
> & {
  /**
   * Whether to require mutual TLS, in which the dialing node must also present a certificate that `ca`
   * trusts. The listening node always has to present one.
   *
   * Set this to `false` on every node if your certificates are only valid for servers, like those from public
   * certificate authorities. The `secret` alone then controls which nodes can join.
   *
   * @default true
   */
  readonly requestCert?: boolean | undefined;
  /**
   * The name that every node's certificate must be valid for. Set this if the nodes share one certificate or
   * their addresses change. By default, a certificate must match the host being dialed.
   */
  readonly servername?: string | undefined;
  /**
   * Replaces the default host name check for a peer's certificate. Return an error to reject the certificate.
   */
  readonly checkServerIdentity?:
    | ((hostname: string, certificate: PeerCertificate) => Error | undefined)
    | undefined;
};
