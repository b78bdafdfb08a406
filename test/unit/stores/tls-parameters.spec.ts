import { createRequire } from 'node:module';
import { expect, it, onTestFinished, vi } from 'vitest';
import { SwarmConfigurationError } from '../../../lib/common/errors/index.js';
import { mysqlOptionsOf } from '../../../lib/stores/mysql/mysql-url.js';
import { ownPostgresPool } from '../../../lib/stores/postgres/postgres-pool.js';

const { Client } = createRequire(import.meta.url)('pg');
const mysqlTls = (query: string) => mysqlOptionsOf(`mysql://host/app?${query}`).ssl;

/** Opening a pool doesn't connect. */
async function postgresTls(query: string, variable = ''): Promise<unknown> {
  vi.stubEnv('PGSSLMODE', variable);
  onTestFinished(() => void vi.unstubAllEnvs());
  const { pool } = ownPostgresPool(`postgres://host/app?${query}`);
  onTestFinished(await pool.open());
  return new Client(Reflect.get(pool.current, 'options')).ssl;
}

it.each(['ssl=require', 'ssl=false', 'ssl={}'])('rejects %s, which would crash pg', async (query) => {
  await expect(postgresTls(query, 'require')).rejects.toThrow(SwarmConfigurationError);
});

it.each([
  'sslMode=REQUIRED',
  'SSLMODE=require',
  'ssl-mode=REQUIRED',
  'sslaccept=strict',
  'tls=true',
  'useSSL=true',
  'a=1&amp;sslmode=require',
  ' sslmode=require',
  'a=1?sslmode=require',
])('rejects %s only if pg would connect in plain text', async (query) => {
  await expect(postgresTls(query)).rejects.toThrow(SwarmConfigurationError);
  expect(await postgresTls(query, 'require')).toBe(true);
  expect(await postgresTls(`${query}&ssl=true`)).toBe(true);
});

it.each(['ssl=0', 'useSSL=false', 'sslsni=1', 'application_name=tls', 'sslmode=disable&sslaccept=strict'])(
  'lets pg connect in plain text with %s',
  async (query) => {
    expect(await postgresTls(query)).toBe(false);
  },
);

it.each(['sslrootcert=system', 'sslrootcert=system&sslmode=require'])(
  'verifies the server with %s',
  async (query) => {
    expect(await postgresTls(query)).toEqual({});
    expect(mysqlTls(query)).toEqual({ rejectUnauthorized: true, verifyIdentity: true });
  },
);

it('translates ssl=1 and ssl=require for mysql2', () => {
  expect(mysqlTls('ssl=1')).toEqual({ rejectUnauthorized: true, verifyIdentity: true });
  expect(mysqlTls('ssl=require')).toEqual({ rejectUnauthorized: false });
});

it.each([
  ['', true],
  ['ssl-mode=PREFERRED', true],
  ['ssl-mode=DISABLED', false],
  ['ssl-mode=PREFERRED&sslaccept=strict', false],
  ['ssl={}', false],
  ['socketPath=/run/mysqld.sock', false],
])('makes TLS optional for MySQL with "%s": %s', (query, isOptional) => {
  expect(mysqlOptionsOf(`mysql://host/app?${query}`).isTlsOptional === true).toBe(isOptional);
});

it.each(['ssl=yes', 'ssl={ca}', 'a=1?sslmode=require'])('rejects %s for MySQL', (query) => {
  expect(() => mysqlTls(query)).toThrow(SwarmConfigurationError);
});
