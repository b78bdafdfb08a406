import { RowFormat } from './store-backend.js';

/**
 * Returns the statement that a SQL store runs before it creates the entries table. If that table was dropped, any node may
 * still be saving only changed entries. A row that has gone back in time, as after a restore, makes them write everything.
 */
export function outdateRowsText(workers: string): string {
  return `update ${workers} set revision = case revision when 1 then 0 else 1 end where format = ${RowFormat.entries} and revision > 0`;
}
