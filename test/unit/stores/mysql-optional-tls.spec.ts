import { expect, it } from 'vitest';
import { NO_TLS } from '../../../lib/stores/mysql/mysql-errors.js';
import { type DriverPool, OptionalTlsPool } from '../../../lib/stores/mysql/mysql-optional-tls.js';

/** Returns a function that connects, and returns the pools that were tried. Each attempt fails with the next of its codes. */
function connector() {
  let [codes, tried]: [string[], string[]] = [[], []];
  const poolOf = (name: string): DriverPool => ({
    pool: {
      getConnection(done) {
        const code = codes.shift();
        tried.push(name);
        done(code ? Object.assign(new Error(code), { code }) : null);
      },
    },
    end: async () => undefined,
  });
  const { pool } = new OptionalTlsPool(poolOf('secure'), poolOf('plain'));
  return (...failures: string[]): string[] => {
    [codes, tried] = [failures, []];
    pool.getConnection((error) => tried.push(error?.code ?? 'connected'));
    return tried;
  };
}

it("doesn't fall back to plain text after a failed handshake", () => {
  expect(connector()('HANDSHAKE_SSL_ERROR')).toEqual(['secure', 'HANDSHAKE_SSL_ERROR']);
});

it('uses a server without TLS in plain text, until a connection fails', () => {
  const connect = connector();
  expect(connect(NO_TLS)).toEqual(['secure', 'plain', 'connected']);
  expect(connect()).toEqual(['plain', 'connected']);
  expect(connect('ECONNREFUSED')).toEqual(['plain', 'ECONNREFUSED']);
  expect(connect()).toEqual(['secure', 'connected']);
});
