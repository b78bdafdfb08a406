// Runs the MySQL store's transactions on connections from the application's pool.
//
// A pooled connection may have any settings, so each transaction sets the ones that it relies on, and restores them afterward.
// After an unexpected error, the connection is closed instead. That's how the store recovers from a failover that left connections
// silent or read-only.

import {
  ERROR_NUMBERS,
  isConflict,
  isDisconnection,
  isRowError,
  numberOf,
  OpenTransactionError,
} from './mysql-errors.js';
import { RejectedRowError } from '../backend/rejected-row.error.js';
import { STATEMENT_TIMEOUT_MS } from '../backend/store-backend.js';

/** A pool from `mysql2` or `mysql2/promise`. */
export interface Mysql2Pool {
  getConnection(...callback: never[]): unknown;
}

/** A TypeORM DataSource of the type `mysql` or `mariadb`. */
export interface TypeOrmDataSource {
  readonly options: { readonly type: string };
  readonly driver: { obtainMasterConnection(): Promise<unknown> };
}

/** A result row. Every value is read as text, whatever the pool's options for numbers and dates are. */
export type TextRow = ReadonlyArray<string | null>;

interface PooledConnection {
  query(options: object, done: (error: Error | null, result: unknown) => void): unknown;
  release(): void;
  destroy(): void;
}

interface CallbackPool {
  readonly config?: { readonly connectionConfig?: { readonly database?: string } };
  getConnection(done: (error: Error | null, connection: PooledConnection) => void): void;
}

const TIMEOUT_SECONDS = STATEMENT_TIMEOUT_MS / 1_000;
const READ_ONLY = 'the server is read-only';
export const OTHER_DRIVER =
  "the client uses the package mysql or mariadb, but mysqlStore needs mysql2. Install it, and with TypeORM, set connectorPackage: 'mysql2'";
const SETTINGS = {
  autocommit: '0',
  character_set_results: `'utf8mb4'`,
  completion_type: `'NO_CHAIN'`,
  foreign_key_checks: '1',
  sql_big_selects: '1',
  sql_safe_updates: '0',
  // No limit. `default` would be the server's global limit, and the rows beyond it would look deleted.
  sql_select_limit: '18446744073709551615',
  // A read-only server may be a replica with outdated rows, and it still lets administrators write. Checking for that with an
  // invalid mode saves a round trip.
  sql_mode: `if(replace(concat(@@read_only, @@innodb_read_only), 'OFF', '0') = '00', 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION', '${READ_ONLY}')`,
  // Limits the waits that SKIP LOCKED can't avoid: a concurrent insert, a lock that a trigger needs, and a lock on the table.
  innodb_lock_wait_timeout: '1',
  lock_wait_timeout: '2',
  // If this node is paused or partitioned in a transaction, the server would otherwise keep its row locks for eight hours.
  wait_timeout: String(TIMEOUT_SECONDS),
  net_read_timeout: String(TIMEOUT_SECONDS),
  net_write_timeout: String(TIMEOUT_SECONDS),
};
/** The bit of a reply's server status that is set while a transaction is open. */
const IN_TRANSACTION = 1;
/** Statements up to this length are sent without checking `max_allowed_packet`. */
const SMALL_STATEMENT = 256 * 1024;
/** The length of a packet without its statement. */
const PACKET_OVERHEAD = 16;
/** How many closed connections one transaction skips. This is the default size of a pool. */
const MAX_CLOSED_CONNECTIONS = 10;

/** True if the client's pool is known to come from the package `mysql` or `mariadb`. They resemble `mysql2`, but their queries don't. */
export function usesOtherDriver(client: Mysql2Pool | TypeOrmDataSource): boolean {
  const pool = 'getConnection' in client ? client : (client.driver as { readonly pool?: object }).pool;
  return pool !== undefined && ('acquireConnection' in pool || 'activeConnections' in pool);
}

/** Returns the database that a client was configured with. Its connections may since have switched to another one. */
export function databaseOf(client: Mysql2Pool | TypeOrmDataSource): string | undefined {
  return 'getConnection' in client
    ? callbackPoolOf(client).config?.connectionConfig?.database
    : (client.driver as { readonly database?: string }).database;
}

export class MysqlSessions {
  /** Depends on the server's version, so it's looked up again after a connection has failed. */
  private statements: { readonly begin: string; readonly restore: string } | undefined;

  constructor(
    private readonly client: Mysql2Pool | TypeOrmDataSource,
    private readonly tag: string,
  ) {}

  /**
   * Runs `work` in a transaction on the primary server. If `work` takes locks, it has to commit.
   *
   * @param timeoutMs the limit for each statement
   */
  async run<R>(work: (session: MysqlSession) => Promise<R>, timeoutMs = STATEMENT_TIMEOUT_MS): Promise<R> {
    const { connection, session, restore } = await this.open(timeoutMs);
    try {
      const result = await work(session);
      void this.release(session, connection, restore);
      return result;
    } catch (error) {
      // Wait for the rollback, or the next attempt would find its rows locked.
      if (isRowError(error) || isConflict(error)) await this.release(session, connection, restore);
      else this.discard(connection);
      throw error;
    }
  }

  /** Returns warnings about a client that can't recover from an outage. */
  warnings(): string[] {
    const { client } = this;
    if ('getConnection' in client) return [];
    const { replication } = client.options as {
      readonly replication?: { readonly restoreNodeTimeout?: number };
    };
    if (!replication || replication.restoreNodeTimeout) return [];
    return [
      'The DataSource of mysqlStore has replicas, so it gives up on its primary forever after a few failed connections, for example ' +
        'while MySQL restarts. Set replication.restoreNodeTimeout to 1000',
    ];
  }

  /**
   * Takes a connection and applies the store's settings. If a firewall or the server has closed an idle connection, the pool may
   * only notice when it's used. Nothing has been read or written by then, so it's safe to take the next one.
   */
  private async open(timeoutMs: number) {
    for (let skipped = 0; ; skipped++) {
      const connection = await this.connect();
      // Only the package `mysql` has this. A DataSource may have had no pool to check when the store was created.
      if ('_protocol' in connection) {
        connection.release();
        throw new Error(OTHER_DRIVER);
      }
      const session = new MysqlSession(connection, timeoutMs, this.tag);
      try {
        const statements = (this.statements ??= await statementsFor(session));
        await begin(session, statements.begin);
        return { connection, session, restore: statements.restore };
      } catch (error) {
        this.discard(connection);
        if (!isDisconnection(error) || skipped === MAX_CLOSED_CONNECTIONS) throw error;
      }
    }
  }

  private release(session: MysqlSession, connection: PooledConnection, restore: string): Promise<void> {
    return session.end(restore).then(
      () => connection.release(),
      () => this.discard(connection),
    );
  }

  private discard(connection: PooledConnection): void {
    this.statements = undefined;
    connection.destroy();
  }

  /** Bypasses TypeORM's query runners, which may read from a replica or join a transaction. */
  private connect(): Promise<PooledConnection> {
    const { client } = this;
    if (!('getConnection' in client))
      return client.driver.obtainMasterConnection() as Promise<PooledConnection>;
    return new Promise((resolve, reject) => {
      callbackPoolOf(client).getConnection((error, connection) =>
        error ? reject(error) : resolve(connection),
      );
    });
  }
}

export class MysqlSession {
  private isCommitted = false;
  private maxPacketBytes: number | undefined;

  constructor(
    private readonly connection: PooledConnection,
    private readonly timeoutMs: number,
    private readonly tag: string,
  ) {}

  /**
   * Runs a statement whose text is ASCII.
   *
   * @throws RejectedRowError if it exceeds `max_allowed_packet`. The server would just close the connection.
   */
  async query<R = TextRow[]>(statement: string): Promise<R> {
    const sql = this.tag + statement;
    if (sql.length > SMALL_STATEMENT) {
      this.maxPacketBytes ??= Number((await this.query('select @@max_allowed_packet'))[0]?.[0]);
      if (sql.length + PACKET_OVERHEAD > this.maxPacketBytes)
        throw new RejectedRowError(
          `it needs a statement of ${sql.length} bytes, but the server's max_allowed_packet is ${this.maxPacketBytes}`,
        );
    }
    const options = { sql, timeout: this.timeoutMs, rowsAsArray: true, nestTables: false, typeCast };
    return new Promise((resolve, reject) => {
      this.connection.query(options, (error, result) => (error ? reject(error) : resolve(result as R)));
    });
  }

  async commit(): Promise<void> {
    await this.query('commit');
    this.isCommitted = true;
  }

  async end(restore: string): Promise<void> {
    if (!this.isCommitted) await this.query('rollback');
    await this.query(restore);
  }
}

/** A pool from `mysql2/promise` wraps one with callbacks. */
function callbackPoolOf(client: Mysql2Pool): CallbackPool {
  return ((client as { readonly pool?: unknown }).pool ?? client) as CallbackPool;
}

function typeCast(field: { buffer(): Buffer | null }): string | null {
  return field.buffer()?.toString() ?? null;
}

async function begin(session: MysqlSession, statement: string): Promise<void> {
  const { serverStatus } = await session
    .query<{ readonly serverStatus: number }>(statement)
    .catch((cause: unknown) => {
      const isReadOnly =
        numberOf(cause) === ERROR_NUMBERS.INVALID_SETTING && String(cause).includes(READ_ONLY);
      throw isReadOnly ? new Error(`${READ_ONLY}. Connect the store to the primary`, { cause }) : cause;
    });
  if (serverStatus & IN_TRANSACTION) throw new OpenTransactionError();
}

async function statementsFor(session: MysqlSession): Promise<{ begin: string; restore: string }> {
  // MariaDB has this name only since 11.1.
  const isolation = await session.query('do @@transaction_isolation').then(
    () => 'transaction_isolation',
    (error: unknown) => {
      if (numberOf(error) !== ERROR_NUMBERS.UNKNOWN_SETTING) throw error;
      return 'tx_isolation';
    },
  );
  // At stricter levels, looking for a missing name locks the gap around it, and nodes that insert at the same time deadlock.
  const settings = Object.entries({ ...SETTINGS, [isolation]: `'READ-COMMITTED'` });
  const set = settings.map(
    ([name, value]) => `@swarm_${name} = @@session.${name}, session ${name} = ${value}`,
  );
  const restore = settings.map(([name]) => `session ${name} = @swarm_${name}`);
  return { begin: `set ${set.join(', ')}`, restore: `set ${restore.join(', ')}` };
}
