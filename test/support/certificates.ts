// Generates test certificates with the system's `openssl`.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export interface Certificate {
  readonly key: string;
  readonly cert: string;
}

/** A temporary certificate authority that issues certificates for tests. */
export class Authority {
  private readonly folder = mkdtempSync(join(tmpdir(), 'nestjs-swarm-certificates-'));
  /**
   * Issued certificates. They're cached because spawning `openssl` from a process as large as the test runner
   * is slow.
   */
  private readonly issued = new Map<string, Certificate>();
  /** The authority's own certificate, to pass as the `ca` option. */
  readonly cert: string;

  constructor(name = 'test authority', days = 2) {
    const subject = ['-subj', `/CN=${name}`];
    this.openssl(
      'req',
      '-x509',
      ...NEW_KEY,
      '-keyout',
      'ca.key',
      '-out',
      'ca.crt',
      '-days',
      `${days}`,
      ...subject,
    );
    this.cert = this.read('ca.crt');
  }

  /**
   * Issues a certificate for the given subject alternative names, such as `DNS:swarm.test` and
   * `IP:127.0.0.1`.
   */
  issue(...subjects: readonly string[]): Certificate {
    return this.issueFor(subjects.join(','));
  }

  /**
   * Issues a certificate that can be restricted to one usage. Public authorities, for example, don't issue
   * client certificates.
   */
  issueFor(names: string, usage?: 'serverAuth' | 'clientAuth'): Certificate {
    const extensions = `subjectAltName=${names}\n${usage ? `extendedKeyUsage=${usage}\n` : ''}`;
    const certificate = this.issued.get(extensions) ?? this.sign(extensions, `c${this.issued.size}`);
    this.issued.set(extensions, certificate);
    return certificate;
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true });
  }

  private sign(extensions: string, file: string): Certificate {
    writeFileSync(join(this.folder, `${file}.ext`), extensions);
    this.openssl('req', ...NEW_KEY, '-keyout', `${file}.key`, '-out', `${file}.csr`, '-subj', '/CN=node');
    const signed = ['-CA', 'ca.crt', '-CAkey', 'ca.key', '-CAcreateserial', '-days', '2'];
    this.openssl(
      'x509',
      '-req',
      '-in',
      `${file}.csr`,
      ...signed,
      '-extfile',
      `${file}.ext`,
      '-out',
      `${file}.crt`,
    );
    return { key: this.read(`${file}.key`), cert: this.read(`${file}.crt`) };
  }

  private openssl(...args: readonly string[]): void {
    execFileSync('openssl', args, { cwd: this.folder, stdio: ['ignore', 'ignore', 'pipe'] });
  }

  private read(file: string): string {
    return readFileSync(join(this.folder, file), 'utf8');
  }
}

const NEW_KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'];
