import { SwarmConfigurationError } from '../errors/index.js';
import { withFields } from '../runtime/with-fields.js';
import { type PostgresClient, PostgresQueries } from './postgres.queries.js';
import {
  postgresStatements,
  type BatchStatement,
  type ChangeStatement,
  type PostgresStatements,
} from './postgres.statements.js';
import type { StateStore } from './state-store.js';
import {
  ROW_FORMAT,
  StoreBackend,
  withNumbers,
  type Row,
  type RowClaim,
  type RowRemoval,
  type RowResult,
  type RowSave,
} from './store-backend.js';

export type { PostgresClient };

/** The name of a table, with or without its schema. Both are quoted, so upper case matters. */
const TABLE = /^[a-z_]\w*(\.[a-z_]\w*)?$/i;

/** States in one table that a person can read. Makes it if it is missing. `table` default: `swarm.workers`. */
export function postgresStore(
  client: PostgresClient,
  options: { readonly table?: string | undefined } = {},
): StateStore {
  const { table = 'swarm.workers' } = options;
  const faults: string[] = [];
  if (typeof client?.query !== 'function')
    faults.push('the client needs a method query(text, values), as a Pool of pg has');
  if (!TABLE.test(table)) faults.push(`table must be like "swarm.workers", not ${JSON.stringify(table)}`);
  if (faults.length > 0) throw new SwarmConfigurationError(faults, 'postgresStore');
  return new PostgresBackend(new PostgresQueries(client), postgresStatements(table));
}

/** A row that a statement has locked, as it was before. */
interface LockedRow extends Row {
  readonly done: boolean;
  /** Only after a claim, as are the reminders. */
  readonly state?: string | null;
  readonly reminders?: string | null;
}

class PostgresBackend extends StoreBackend {
  readonly database = 'PostgreSQL';
  /** Whether the table was there at the last statement. */
  private isTableKnown = false;

  constructor(
    private readonly queries: PostgresQueries,
    private readonly statements: PostgresStatements,
  ) {
    super();
  }

  async claim(cluster: string, requests: readonly RowClaim[]): Promise<RowResult[]> {
    // Without an insert there is nothing to await, so that the claim leaves at once.
    const inserted = requests.some(({ insert }) => insert)
      ? await this.insert(cluster, requests)
      : new Map<string, Row>();
    const others = requests.filter(({ name }) => !inserted.has(name));
    const rows = await this.change(this.statements.claim, cluster, others);
    return Promise.all(
      requests.map(async (request) => {
        const { name, fence, node } = request;
        const [row, newRow] = [rows.get(name), inserted.get(name)];
        if (newRow) return { isDone: true, row: newRow };
        // The row that stood in the way of the insert was removed before it could be claimed.
        if (!row && request.insert) return (await this.claim(cluster, [request]))[0] as RowResult;
        return row?.done
          ? { isDone: true, row: { ...row, fence, node }, state: row.state, reminders: row.reminders }
          : { isDone: false, row };
      }),
    );
  }

  async save(cluster: string, requests: readonly RowSave[]): Promise<RowResult[]> {
    const changes = requests.map((request) => withFields(request, { due_at: request.dueAt?.toISOString() }));
    return this.write(this.statements.save, cluster, changes);
  }

  async remove(cluster: string, requests: readonly RowRemoval[]): Promise<RowResult[]> {
    return this.write(this.statements.remove, cluster, requests);
  }

  async find(cluster: string, names: readonly string[]): Promise<Array<Row | undefined>> {
    const requests = names.map((name) => ({ name }));
    const { find, findOne } = this.statements;
    const rows = await this.run<Row>(find, cluster, requests, names.length === 1 ? findOne : undefined);
    return names.map((name) => rows.get(name));
  }

  async due(cluster: string, at: Date, skip: number, limit: number): Promise<string[]> {
    const values = [cluster, at.toISOString(), skip, limit].map(String);
    const rows = await this.withTable(() =>
      this.queries.run<{ readonly name: string }>(this.statements.due, values),
    );
    return rows.map(({ name }) => name);
  }

  async reminders(cluster: string, names: readonly string[]): Promise<Array<string | null | undefined>> {
    const requests = names.map((name) => ({ name }));
    const rows = await this.run<LockedRow>(this.statements.reminders, cluster, requests);
    return names.map((name) => rows.get(name)?.reminders);
  }

  /** Inserts rows for new names, and returns those rows. */
  private async insert(cluster: string, requests: readonly RowClaim[]): Promise<Map<string, Row>> {
    const rows = requests.flatMap(({ name, fence, node, insert }) =>
      insert ? [withFields(insert, { name, fence, node, revision: 0, format: ROW_FORMAT })] : [],
    );
    const inserted = await this.run(this.statements.insert, cluster, rows);
    return new Map(rows.filter(({ name }) => inserted.has(name)).map((row) => [row.name, row]));
  }

  private async write(
    statement: ChangeStatement,
    cluster: string,
    requests: readonly RowRemoval[],
  ): Promise<RowResult[]> {
    const rows = await this.change(statement, cluster, requests);
    return requests.map(({ name }) => {
      const row = rows.get(name);
      return row?.done ? { isDone: true } : { isDone: false, row };
    });
  }

  private async change(
    statement: ChangeStatement,
    cluster: string,
    requests: ReadonlyArray<{ readonly name: string }>,
  ): Promise<Map<string, LockedRow>> {
    const [first] = requests;
    if (first && requests.length === 1) {
      const rows = await this.run<LockedRow>(statement, cluster, requests, statement.quickText);
      if (rows.size > 0) return rows;
      const [known] = await this.find(cluster, [first.name]);
      if (!known) return new Map();
    }
    return this.run(statement, cluster, requests);
  }

  /**
   * Runs a statement for all names, and returns its rows by name.
   *
   * @param quickText the statement for one name
   */
  private async run<R extends Row>(
    statement: BatchStatement,
    cluster: string,
    requests: readonly object[],
    quickText?: string,
  ): Promise<Map<string, R>> {
    if (requests.length === 0) return new Map();
    const { columns } = statement;
    const values = (requests as ReadonlyArray<Record<string, unknown>>).flatMap((request) =>
      columns.map((column) => textOrNull(request[column])),
    );
    const rows = await this.withTable(() =>
      quickText === undefined
        ? this.queries.run<R>(statement.textFor(requests.length), [cluster, ...values])
        : this.queries.runPrepared<R>(quickText, [cluster, ...values]),
    );
    return new Map(rows.map((row) => [row.name, withNumbers(row)]));
  }

  /** Runs a query when the table exists. */
  private async withTable<R>(query: () => Promise<R>): Promise<R> {
    if (!this.isTableKnown) await this.makeTable();
    try {
      return await query();
    } catch (error) {
      this.isTableKnown = false;
      throw error;
    }
  }

  /** Makes the table if it is missing. Users who may not make tables can run the same SQL beforehand. */
  private async makeTable(): Promise<void> {
    if (!(await this.hasTable())) {
      try {
        for (const statement of this.statements.makeTable) {
          // PostgreSQL answers with an error, in spite of `if not exists`, when another node makes the same thing at the same time. That
          // thing exists then, so a second attempt succeeds.
          await this.queries.run(statement, []).catch(() => this.queries.run(statement, []));
        }
      } catch (error) {
        // A user who may not make a schema may have been given the table in the meantime.
        if (!(await this.hasTable())) throw error;
      }
    }
    this.isTableKnown = true;
  }

  private async hasTable(): Promise<boolean> {
    const [row] = await this.queries.run<{ readonly exists: boolean }>(this.statements.hasTable, []);
    return row?.exists === true;
  }
}

function textOrNull(value: unknown): string | null {
  return value === undefined || value === null ? null : String(value);
}
