const made: unique symbol = Symbol('made');

/**
 * An opaque handle to the database that persists worker state. Create one with `postgresStore`,
 * `mysqlStore`, `mongoStore`, `sqliteStore`, `redisStore`, or `memoryStore`.
 */
export abstract class StateStore {
  protected readonly [made] = 'store' as const;
}
