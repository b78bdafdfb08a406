// A pool that a store creates from a connection string. It exists only while a node uses the store, so importing a module
// opens nothing, and a closed application leaves nothing that keeps its process alive.
import { SwarmConfigurationError } from '../../common/errors/index.js';
import { messageOf } from '../../common/errors/thrown.js';

/** A node runs four statements at a time for its workers, and one for the roster. */
export const POOL_SIZE = 5;
export const CONNECT_TIMEOUT_MS = 5_000;

/** Options for a store that has a pool of its own. */
export interface ConnectionOptions {
  /** The database's URL. It's required, but may be typed as `undefined`, like an environment variable. */
  readonly connectionString: string | undefined;
  /** The table name, optionally qualified with a schema or a database. */
  readonly table?: string | undefined;
  /** Whether the store creates its missing tables. By default, it does unless `NODE_ENV` is `production`. */
  readonly createTables?: boolean | undefined;
  /** True to use a database whose settings can lose acknowledged changes, for development or a cache. By default, it's refused. */
  readonly acceptDataLoss?: boolean | undefined;
}

/** True if a store was given options instead of a client. */
export function isConnectionOptions(given: unknown): given is ConnectionOptions {
  return (
    typeof given === 'object' &&
    given !== null &&
    'connectionString' in given &&
    !('query' in given || 'getConnection' in given)
  );
}

/** Never quotes the string, which has a password. */
export function connectionFaults({ connectionString, ...others }: ConnectionOptions): string[] {
  const faults = Object.keys(others)
    .filter((key) => !['table', 'createTables', 'acceptDataLoss'].includes(key))
    .map(
      (key) => `${key} is not a known option; put it in the connection string, or pass a pool of your own`,
    );
  if (typeof connectionString !== 'string' || urlOf(connectionString) === '')
    faults.push('connectionString must be a non-empty string; check that its environment variable is set');
  else if (!isWellFormed(urlOf(connectionString)))
    faults.push(
      'connectionString must be a URL of the form scheme://user:password@host/database, with nothing around it, and special characters in the password percent-encoded',
    );
  // `pg` takes every % literally if one of them doesn't start an escape.
  else if (!/%(?![\da-f]{2})/i.test(connectionString)) faults.push(...escapeFaults(connectionString));
  return faults;
}

/** Removes the spaces and quotes that some readers of `.env` files keep. */
export function urlOf(connectionString: string): string {
  return connectionString
    .trim()
    .replace(/^(["'`])(.*)\1$/s, '$2')
    .trim();
}

/** Returns the name of a parameter that asks for TLS, even if it's misspelled or follows a wrong separator. */
export function tlsDemandOf(url: string): string | undefined {
  const parameters = new URLSearchParams(url.replace(/^[^?]*/, '').replaceAll(/[?;]/g, '&'));
  return [...parameters].find(
    ([key, value]) =>
      /(ssl|tls)[-_]?(mode|accept|ca|root[-_]?cert|enabled?|required?)?\s*$/i.test(key) &&
      !/^(|0|false|null|no|off|disabled?|allow|prefer|preferred)$/i.test(value),
  )?.[0];
}

export function escapeFaults(url: string): string[] {
  try {
    decodeURIComponent(url.split('?')[0]!);
    return [];
  } catch {
    return ["connectionString has a % that doesn't start a valid escape; write it as %25"];
  }
}

/** A driver would take a malformed URL's password for something else, and log it. `pg` also accepts a socket's path, and no host. */
function isWellFormed(text: string): boolean {
  if (/^(socket:)?\/(?!\/)/.test(text)) return true;
  const url = text.replace('@/', '@host/');
  return /^[\w+]+:\/\/[^#]*$/.test(url) && URL.canParse(url) && !new URL(url).pathname.includes('@');
}

export function missingDriverError(store: string, driver: string, cause: unknown): Error {
  return new SwarmConfigurationError(
    [`connectionString needs the package ${driver}; run \`npm install ${driver}\` (${messageOf(cause)})`],
    store,
  );
}

export class OwnedPool<Pool extends { end(): Promise<void> } = { end(): Promise<void> }> {
  private pool: Pool | undefined;
  private users = 0;

  /** @param load imports the driver, and resolves to a function that creates a pool without connecting */
  constructor(private readonly load: () => Promise<() => Pool>) {}

  get current(): Pool {
    if (!this.pool) throw new Error("the store's pool is closed, because no node is running");
    return this.pool;
  }

  /** Opens the pool for a node. Call the result once, after that node has stopped. */
  async open(): Promise<() => Promise<void>> {
    const create = await this.load();
    const pool = (this.pool ??= create());
    this.users++;
    return async () => {
      if (--this.users > 0) return;
      this.pool = undefined;
      await pool.end();
    };
  }
}
