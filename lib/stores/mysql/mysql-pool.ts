import { SwarmConfigurationError } from '../../common/errors/index.js';
import {
  CONNECT_TIMEOUT_MS,
  connectionFaults,
  type ConnectionOptions,
  escapeFaults,
  missingDriverError,
  OwnedPool,
  POOL_SIZE,
  urlOf,
} from '../backend/owned-pool.js';
import { type DriverPool, OptionalTlsPool } from './mysql-optional-tls.js';
import type { Mysql2Pool } from './mysql-sessions.js';
import { mysqlOptionsOf } from './mysql-url.js';

interface Driver {
  readonly default?: Driver;
  createPool(options: object): { promise(): DriverPool };
}

/**
 * Returns the store's own pool, and a client that uses it whenever it's open.
 *
 * @throws SwarmConfigurationError if the options are invalid
 */
export function ownMysqlPool(given: ConnectionOptions): { pool: OwnedPool; client: Mysql2Pool } {
  const faults = connectionFaults(given);
  const uri = faults.length === 0 ? urlOf(given.connectionString!) : '';
  faults.push(...escapeFaults(uri));
  if (faults.length === 0 && !URL.canParse(uri))
    faults.push('connectionString must be a URL, such as mysql://user:password@localhost/shop');
  if (faults.length > 0) throw new SwarmConfigurationError(faults, 'mysqlStore');
  const { ssl, isTlsOptional, ...address } = mysqlOptionsOf(uri);
  const options = { ...address, connectionLimit: POOL_SIZE, connectTimeout: CONNECT_TIMEOUT_MS };
  const pool = new OwnedPool(async () => {
    const driver = await loadDriver();
    const create = (tls?: object) =>
      (driver.default ?? driver).createPool({ ...options, ssl: tls }).promise();
    return (): DriverPool => (isTlsOptional ? new OptionalTlsPool(create(ssl), create()) : create(ssl));
  });
  const client = {
    config: { connectionConfig: { database: decodeURIComponent(new URL(uri).pathname.slice(1)) } },
    getConnection: (done: never) => pool.current.pool.getConnection(done),
  };
  return { pool, client };
}

/** Bundlers accept a missing package only if the import is directly inside `try`, and Jest may support only `require`. */
async function loadDriver(): Promise<Driver> {
  try {
    return await import('mysql2' as string);
  } catch (error) {
    try {
      return require('mysql2');
    } catch {
      throw missingDriverError('mysqlStore', 'mysql2', error);
    }
  }
}
