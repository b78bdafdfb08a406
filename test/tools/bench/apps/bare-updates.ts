// The baseline for the MySQL and MongoDB stores: each call is one update that replaces a row's state, and is as durable as a save.
import { requireClient } from '../../../e2e/support/clients.js';
import { rateOf } from './load.js';
import { payloadOf } from './payload.js';

type Update = (name: string, state: object) => Promise<unknown>;

async function mysqlRows(uri: string, names: readonly string[], connectionLimit: number): Promise<Update> {
  const pool = requireClient('mysql2/promise').createPool({ uri, connectionLimit });
  await pool.query('create table bare_rows (name varbinary(100) primary key, state longtext)');
  await pool.query('insert into bare_rows (name) values ?', [names.map((name) => [name])]);
  return (name, state) =>
    pool.execute('update bare_rows set state = ? where name = ?', [JSON.stringify(state), name]);
}

async function mongoRows(url: string, names: readonly string[], maxPoolSize: number): Promise<Update> {
  const client = new (requireClient('mongodb').MongoClient)(url, { maxPoolSize, w: 'majority' });
  const rows = client.db().collection('bare_rows');
  await rows.insertMany(names.map((_id) => ({ _id })));
  return (_id, state) => rows.updateOne({ _id }, { $set: { state } });
}

export function bareUpdates() {
  let update: () => Promise<unknown>;
  return {
    /** Creates rows whose state is the same size as that of the benchmark's stateful workers. */
    makeBareRows: async (url: string, count: number, bytes: number, connections: number) => {
      const names = Array.from({ length: count }, (_, index) => `row-${index}`);
      const write = await (url.startsWith('mysql:') ? mysqlRows : mongoRows)(url, names, connections);
      const data = payloadOf('object', bytes);
      let total = 0;
      update = () => write(names[++total % count]!, { total, data });
    },
    /** Updates the rows round-robin with `width` statements in flight, and returns statements per second. */
    updateBareRows: (width: number, forMs: number) => rateOf(width, forMs, update),
  };
}
