// Connects to MySQL or MariaDB with each supported client.
import { DataSource, type DataSourceOptions } from 'typeorm';
import { type Mysql2Pool, mysqlStore } from '../../../../lib/stores/mysql/mysql-store.js';
import { requireClient } from '../../support/clients.js';
import { type Database, describeStore } from './contract.js';

type Query = <R = Array<Record<string, unknown>>>(sql: string, values?: unknown[]) => Promise<[R]>;

/** The parts of `mysql2/promise` that tests use. */
export interface Pool extends Mysql2Pool {
  readonly pool: Mysql2Pool & {
    on(event: string, listener: (connection: { query(sql: string): void }) => void): void;
  };
  readonly query: Query;
  getConnection(): Promise<{ readonly query: Query; release(): void; destroy(): void }>;
  end(): Promise<void>;
}

export function urlOf(
  { host, port }: { host: string; port: number },
  database = 'app',
  user = 'app',
): string {
  return `mysql://${user}@${host}:${port}/${database}`;
}

export function newPool(uri: string, options: object = {}): Pool {
  return requireClient('mysql2/promise').createPool({ uri, ...options }) as Pool;
}

export function newDataSource(options: object): Promise<DataSource> {
  return new DataSource({
    type: 'mysql',
    driver: requireClient('mysql2'),
    connectorPackage: 'mysql2',
    ...options,
  } as DataSourceOptions).initialize();
}

/** Options of the driver and the session that would break a store that relied on the defaults. */
export function unusualPool(url: string): Pool {
  const pool = newPool(url, {
    charset: 'latin1_swedish_ci',
    flags: ['-FOUND_ROWS'],
    timezone: '+09:00',
    supportBigNumbers: true,
    bigNumberStrings: true,
    namedPlaceholders: true,
    nestTables: true,
    typeCast: () => 'cast',
  });
  pool.pool.on('connection', (connection) => {
    connection.query(`set autocommit = 0, completion_type = 'CHAIN', foreign_key_checks = 0, sql_safe_updates = 1,
      sql_select_limit = 1, sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES', time_zone = '-07:00'`);
    connection.query('set session transaction isolation level serializable');
  });
  return pool;
}

export function describeMysqlContract(title: string, urlFor: () => string, skipReason?: string): void {
  const database = (
    table: string,
    client: Parameters<typeof mysqlStore>[0],
    end: () => Promise<void>,
  ): Database => {
    const operator = newPool(urlFor());
    const where = `where cluster = 'shop' and name = ?`;
    return {
      open: () => mysqlStore(client, { table }),
      columns: {
        async write(name, column, value) {
          await operator.query(`update ${table} set ${column} = ? ${where}`, [value, name]);
        },
        read: async (name, column) =>
          (await operator.query(`select ${column} from ${table} ${where}`, [name]))[0][0]?.[column],
      },
      end: () => operator.end().then(end),
    };
  };
  const clients: Record<string, () => Promise<Database>> = {
    async mysql2() {
      const pool = newPool(urlFor());
      return database('app.with_promises', pool, () => pool.end());
    },
    async 'an unusual mysql2 pool with callbacks'() {
      const pool = unusualPool(urlFor());
      return database('With_Callbacks', pool.pool, () => pool.end());
    },
    async TypeORM() {
      const source = await newDataSource({ url: urlFor() });
      return database('with_typeorm', source, () => source.destroy());
    },
  };
  for (const [client, start] of Object.entries(clients))
    describeStore(`${title} with ${client}`, start, skipReason);
}
