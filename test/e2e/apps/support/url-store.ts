import type { StateStore } from 'nestjs-swarm';
import { requireClient } from '../../support/clients.js';

/** Returns the store for a `mysql://` or `mongodb://` URL. */
export async function urlStore(url: string): Promise<StateStore> {
  if (url.startsWith('mysql:')) {
    const { mysqlStore } = await import('nestjs-swarm/mysql');
    const pool = requireClient('mysql2/promise').createPool({ uri: url, connectionLimit: 4 });
    // The benchmarks run with NODE_ENV=production.
    return mysqlStore(pool, { createTables: true });
  }
  const { mongoStore } = await import('nestjs-swarm/mongodb');
  return mongoStore(new (requireClient('mongodb').MongoClient)(url).db());
}
