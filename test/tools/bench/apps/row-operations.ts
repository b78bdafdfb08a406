// The baselines for stored workers: each call replaces a PostgreSQL row's state, with one statement or in a transaction that reads it first.
import { Pool } from 'pg';
import { rateOf } from './load.js';
import { payloadOf } from './payload.js';

interface State {
  readonly total: number;
  readonly data: unknown;
}

export function rowOperations(port: number) {
  let pool: Pool;
  let data: unknown;

  async function add(name: string): Promise<number> {
    const client = await pool.connect();
    try {
      await client.query('begin');
      const { rows } = await client.query<{ state: State }>(
        'select state from bench.rows where name = $1 for update',
        [name],
      );
      const { total } = rows[0]!.state;
      const state = JSON.stringify({ total: total + 1, data });
      await client.query('update bench.rows set state = $2 where name = $1', [name, state]);
      await client.query('commit');
      return total + 1;
    } finally {
      client.release();
    }
  }

  return {
    /** Creates rows whose state is the same size as that of the benchmark's stateful workers. */
    makeRows: async (count: number, bytes: number, connections: number) => {
      pool = new Pool({ host: '127.0.0.1', port, user: 'postgres', database: 'postgres', max: connections });
      await pool.query('create schema bench');
      await pool.query('create table bench.rows (name text primary key, state json not null)');
      data = payloadOf('object', bytes);
      const state = JSON.stringify({ total: 0, data });
      await pool.query(
        "insert into bench.rows select 'row-' || number, $2 from generate_series(0, $1::int - 1) as number",
        [count, state],
      );
    },
    /**
     * Updates the rows round-robin with `width` transactions in flight, and returns transactions per second.
     */
    changeRows: (count: number, width: number, forMs: number) => {
      let calls = 0;
      return rateOf(width, forMs, () => add(`row-${calls++ % count}`));
    },
    /** Like `changeRows`, with one prepared statement for each call. */
    updateRows: (count: number, width: number, forMs: number) => {
      let total = 0;
      return rateOf(width, forMs, () =>
        pool.query({
          name: 'update',
          text: 'update bench.rows set state = $2 where name = $1',
          values: [`row-${++total % count}`, JSON.stringify({ total, data })],
        }),
      );
    },
  };
}
