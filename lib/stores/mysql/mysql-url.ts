// Translates a URL's TLS parameters, as MySQL, libpq, and Prisma spell them. mysql2 would ignore them, and connect in plain text.
import { readFileSync } from 'node:fs';
import { SwarmConfigurationError } from '../../common/errors/index.js';
import { messageOf } from '../../common/errors/thrown.js';
import { tlsDemandOf } from '../backend/owned-pool.js';

/** Each level demands more than the one before. */
const LEVELS = [
  /^(sslmode=disabled?|(ssl|usessl|tls)=(false|0))$/,
  /^(sslmode=(allow|prefer|preferred)|requiressl=(false|0))$/,
  /^(ssl(mode)?=required?|sslaccept=acceptinvalidcerts)$/,
  /^(sslmode=verifyca$|sslca=|sslrootcert=(?!system$))/,
  /^(sslmode=verify(identity|full)|sslaccept=strict|ssl=(true|1)|sslrootcert=system)$/,
];
const [UNSET, PLAIN, PREFERRED, ENCRYPTED, SIGNED] = [-1, 0, 1, 2, 3];
/** The values of `ssl` that mysql2 accepts: its only profile, JSON options, or nothing. */
const DRIVER_VALUE = /^(Amazon RDS|"Amazon RDS"|\s*\{.*|null|)$/s;

export interface MysqlUrlOptions {
  readonly uri: string;
  readonly ssl?: object;
  /** True if a server without TLS is used in plain text. This isn't an option of mysql2. */
  readonly isTlsOptional?: true;
}

/**
 * Returns mysql2's options for a URL. If several parameters apply, the strictest wins. Without any, TLS is preferred, as in MySQL's
 * own client, because after a restart, the server accepts a user's first login only over a secure connection.
 *
 * @throws SwarmConfigurationError if a TLS parameter is unknown, or its file can't be read
 */
export function mysqlOptionsOf(text: string): MysqlUrlOptions {
  const url = new URL(text);
  let level = UNSET;
  let ca: string | undefined;
  for (const [key, value] of new URL(text).searchParams) {
    const parameter = `${key}=${value}`.toLowerCase().replaceAll(/[-_]/g, '');
    const demanded = LEVELS.findIndex((pattern) => pattern.test(parameter));
    if (!/ssl|tls/i.test(key) || (key === 'ssl' && DRIVER_VALUE.test(value))) continue;
    if (demanded < 0) throw invalid(`the TLS parameter ${key}, or its value, isn't supported`);
    if (demanded === SIGNED && /^ssl(ca|rootcert)=/.test(parameter))
      ca = read(key, () => readFileSync(value, 'utf8'));
    level = Math.max(level, demanded);
    url.searchParams.delete(key);
  }
  // mysql2's own parameter always encrypts.
  const own = url.searchParams.get('ssl');
  if (own?.includes('{')) read('ssl', () => JSON.parse(own));
  const stray = level < ENCRYPTED && !own && tlsDemandOf(text);
  if (stray) throw invalid(`the TLS parameter ${stray} must follow an &`);
  if (level === PLAIN || (own && level <= ENCRYPTED)) return { uri: url.href };
  // The server regards a Unix socket as secure.
  if (level <= PREFERRED && url.searchParams.has('socketPath')) return { uri: url.href };
  const ssl = {
    ...read('ssl', () => JSON.parse(own || '{}') as object),
    ...(ca !== undefined && { ca }),
    ...(level > SIGNED && { verifyIdentity: true }),
    rejectUnauthorized: level >= SIGNED,
  };
  return { uri: url.href, ssl, ...(level <= PREFERRED && { isTlsOptional: true }) };
}

function read<T>(key: string, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    // A syntax error quotes the text, which may have a private key.
    throw invalid(
      `the TLS parameter ${key} can't be read (${error instanceof SyntaxError ? 'not JSON' : messageOf(error)})`,
    );
  }
}

function invalid(problem: string): Error {
  return new SwarmConfigurationError(
    [`${problem}; use ssl-mode=VERIFY_IDENTITY and ssl-ca, or pass a pool of your own`],
    'mysqlStore',
  );
}
