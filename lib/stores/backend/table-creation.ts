// Decides whether a SQL store may create a missing table, and reports the tables that it has created. A table may be missing because
// an ORM's migration has dropped it, and every worker then starts empty.
import type { StoreBackend } from './store-backend.js';

export interface SqlStoreOptions {
  readonly createTables?: boolean | undefined;
}

export function tableOptionFaults({ createTables = true }: SqlStoreOptions): string[] {
  return typeof createTables === 'boolean'
    ? []
    : [`createTables must be true or false, not ${JSON.stringify(createTables)}`];
}

export class TableCreation {
  private readonly usedTables = new Set<string>();

  constructor(
    private readonly backend: Pick<StoreBackend, 'onTableCreated'>,
    private readonly options: SqlStoreOptions,
  ) {}

  /** Call this before you check whether the table exists, because a concurrent check may create it. */
  isInUse(table: string): boolean {
    return this.usedTables.has(table);
  }

  /** Throws if a missing table must not be created. */
  assertAllowed(table: string): void {
    if (this.options.createTables === false)
      throw new Error(
        `the table ${table} is missing, and createTables is false. If it was dropped, restore it from a backup. Otherwise, create it as shown in docs/databases.md`,
      );
  }

  /** Notes that a table exists now. */
  checked(name: string, wasMissing: boolean, wasInUse: boolean): void {
    const isNews = wasInUse || !this.isInUse(name);
    this.usedTables.add(name);
    if (wasMissing && isNews) this.backend.onTableCreated?.({ name, wasInUse });
  }
}
