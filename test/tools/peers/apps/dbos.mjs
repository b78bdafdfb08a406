// A workflow of three steps. DBOS has no keyed state, so the last step keeps the counter in a table.
import { createServer } from 'node:http';
import { DBOS } from '@dbos-inc/dbos-sdk';
import { Pool } from 'pg';

const { DATABASE: connectionString, PORT: port } = process.env;
// Idle connections fail when PostgreSQL stops at the end.
const pool = new Pool({ connectionString }).on('error', () => {});
const ADD =
  'insert into counters values ($1, 1) on conflict (key) do update set total = counters.total + 1 returning total';
const totalOf = async (query) => (await pool.query(query)).rows[0]?.total ?? 0;

const handlers = {
  work: DBOS.registerWorkflow(
    async (key) => {
      for (const name of ['first', 'second']) await DBOS.runStep(async () => name, { name });
      return DBOS.runStep(() => totalOf({ name: 'add', text: ADD, values: [key] }), { name: 'third' });
    },
    { name: 'work' },
  ),
  get: (key) => totalOf({ text: 'select total from counters where key = $1', values: [key] }),
};

DBOS.setConfig({ name: 'counter', systemDatabaseUrl: connectionString, logLevel: 'warn' });
await DBOS.launch();
createServer((request, response) => {
  const [, key, pattern] = request.url.split('/');
  // DBOS rejects a workflow that is called as a method of a plain object.
  const handle = handlers[pattern];
  handle(key).then(
    (total) => response.end(JSON.stringify(total)),
    (error) => response.writeHead(500).end(String(error)),
  );
}).listen(Number(port), '127.0.0.1');
