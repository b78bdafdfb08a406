// Makes sure that a PostgreSQL table exists and isn't locked before statements use it.
import type { TableCreation } from '../backend/table-creation.js';
import { isConflict, isRowError } from './postgres-errors.js';
import type { PostgresQueries } from './postgres-queries.js';

/** The default compression is over half of PostgreSQL's work for a large state. This needs version 14, built with lz4. */
export const WITH_LZ4 = ' compression lz4';

export interface TableStatements {
  readonly name: string;
  /** Returns one row whose `status` is `ready`, `locked`, `no table`, or `no schema`. */
  readonly status: string;
  readonly makeSchema?: string;
  /** The statements that create the table and its indexes, to be run in order. */
  readonly make: readonly string[];
}

/** A statement can't time out its own wait for a table lock, so this also checks whether any statement is already waiting. */
export function tableStatusText(table: string, schema?: string): string {
  return `select case
  when ${schema === undefined ? 'false' : `to_regnamespace('${schema}') is null`} then 'no schema'
  when to_regclass('${table}') is null then 'no table'
  when exists (
    select from pg_locks where locktype = 'relation' and relation = to_regclass('${table}') and not granted
      and database = (select oid from pg_database where datname = current_database())
  ) then 'locked'
  else 'ready' end as status`;
}

export class PostgresTable {
  /** The result of the last check. After a statement fails or times out, the table is checked again before the next statement. */
  private state: 'unchecked' | 'ready' | 'failed' = 'unchecked';

  /** @param checkServer throws if the server must not be used. It's called before each check of the table. */
  constructor(
    private readonly queries: PostgresQueries,
    private readonly statements: TableStatements,
    private readonly creation: TableCreation,
    private readonly checkServer?: () => Promise<void>,
  ) {}

  get name(): string {
    return this.statements.name;
  }

  get isReady(): boolean {
    return this.state === 'ready';
  }

  /** Runs a query that needs the table. */
  async use<R>(query: () => Promise<R>): Promise<R> {
    if (this.state !== 'ready') await this.prepare();
    try {
      return await query();
    } catch (error) {
      if (!isRowError(error) && !isConflict(error)) this.state = 'failed';
      throw error;
    }
  }

  async isMissing(): Promise<boolean> {
    return isMissing(await this.status());
  }

  statementTimedOut(): void {
    this.state = 'failed';
  }

  /** Creates the table if it's missing. Users who may not create tables can run the same SQL beforehand. */
  private async prepare(): Promise<void> {
    const { name, creation } = this;
    await this.checkServer?.();
    const checked = creation.startCheck(name);
    const status = await this.status();
    // Nodes that start together briefly wait for each other's `create index`, so lock waits matter only after
    // a statement has failed.
    if (status === 'locked' && this.state === 'failed')
      throw new Error('another transaction has locked the table');
    if (isMissing(status)) {
      creation.assertAllowed(name);
      await this.make(status === 'no schema');
    }
    checked(isMissing(status));
    this.state = 'ready';
  }

  private async make(needsSchema: boolean): Promise<void> {
    const { makeSchema, make } = this.statements;
    try {
      // `create schema if not exists` needs the privilege even if the schema exists.
      if (needsSchema && makeSchema) await this.create(makeSchema);
      for (const statement of make) await this.create(statement);
    } catch (error) {
      // An administrator may have created the table in the meantime.
      if (isMissing(await this.status())) throw error;
    }
  }

  /**
   * Despite `if not exists`, PostgreSQL fails a statement that races with another node's. The second attempt then succeeds. It also
   * succeeds on a server that doesn't support lz4.
   */
  private async create(statement: string): Promise<void> {
    await this.queries.run(statement, []).catch(() => this.queries.run(statement.replace(WITH_LZ4, ''), []));
  }

  private async status(): Promise<string | undefined> {
    const [row] = await this.queries.run<{ readonly status: string }>(this.statements.status, []);
    return row?.status;
  }
}

function isMissing(status: string | undefined): boolean {
  return status !== 'ready' && status !== 'locked';
}
