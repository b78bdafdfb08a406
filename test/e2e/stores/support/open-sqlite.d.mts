import type { SqliteDatabase } from '../../../../lib/stores/sqlite/sqlite-store.js';

export declare function openSqlite(file: string): Promise<SqliteDatabase & { close(): void }>;
