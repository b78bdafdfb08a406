// The current stores in one module, like `stores/index` of 0.2.0, so that a test can run with any release.
export * from '../../lib/stores/index.js';
export { memoryStore } from '../../lib/stores/memory-store.js';
export { mongoStore } from '../../lib/stores/mongodb/mongodb-store.js';
export { mysqlStore } from '../../lib/stores/mysql/mysql-store.js';
export { postgresStore } from '../../lib/stores/postgres/postgres-store.js';
export { redisStore } from '../../lib/stores/redis/redis-store.js';
export { sqliteStore } from '../../lib/stores/sqlite/sqlite-store.js';
