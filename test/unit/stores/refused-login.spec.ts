import { expect, it } from 'vitest';
import { VirtualRuntime, VirtualScheduler } from '../../../lib/common/runtime/virtual-runtime.js';
import type { StoreBackend } from '../../../lib/stores/index.js';
import { loginRefusalOf as mysqlRefusalOf } from '../../../lib/stores/mysql/mysql-errors.js';
import { loginRefusalOf } from '../../../lib/stores/postgres/postgres-errors.js';
import { postgresStore } from '../../../lib/stores/postgres/postgres-store.js';
import { StatementRunner } from '../../../lib/stores/statement-runner.js';

const refuse = () => Promise.reject(Object.assign(new Error('wrong password'), { code: '28P01' }));

function setUp() {
  const scheduler = new VirtualScheduler(() => 0.5);
  const backend = postgresStore({ query: refuse }) as StoreBackend;
  const run = (statement: () => Promise<unknown>) =>
    new StatementRunner(backend, new VirtualRuntime(scheduler)).run(statement, 5_000);
  return { scheduler, run };
}

it('backs off from a refused login, however many statements are sent', async () => {
  const { scheduler, run } = setUp();
  const logins: number[] = [];
  for (let second = 0; second < 100; second += 0.5) {
    await expect(run(() => (logins.push(second), refuse()))).rejects.toThrow(
      'wrong password; check the user',
    );
    await scheduler.advance(500);
  }
  expect(logins).toEqual([0, 1, 3, 7, 15, 31, 61, 91]);
});

it('keeps using a connection that is already open', async () => {
  const { run } = setUp();
  await run(() => expect(run(refuse)).rejects.toThrow('wrong password'));
  expect(await run(async () => 'rows')).toBe('rows');
});

it.each([
  ['28000', 'no pg_hba.conf entry for host "10.0.0.1", no encryption', 'sslmode=verify-full'],
  ['SELF_SIGNED_CERT_IN_CHAIN', 'self-signed certificate in certificate chain', 'sslrootcert'],
  [undefined, 'The server does not support SSL connections', 'sslmode=disable'],
  ['08P01', 'SASL authentication failed', 'check the user'],
  ['57P03', 'the database system is starting up', 'no refusal'],
  ['P0001', 'user not found', 'no refusal'],
])('classifies %s: %s', (code, message, remedy) => {
  expect(loginRefusalOf({ code, message })?.message ?? 'no refusal').toContain(remedy);
});

it.each(['PUBLIC_KEY_RETRIEVAL_NOT_ALLOWED', 'AUTH_SWITCH_PLUGIN_ERROR'])(
  "classifies a password that MySQL can't check without TLS: %s",
  (code) => {
    const refusal = mysqlRefusalOf({ code, message: 'set `allowPublicKeyRetrieval` to `true`' });
    expect(refusal?.message).toContain('check the user and the password');
  },
);

it('keeps running statements after some have thrown synchronously', async () => {
  const backend = postgresStore({ query: refuse }) as StoreBackend;
  const runner = new StatementRunner(backend, new VirtualRuntime(new VirtualScheduler(() => 0.5)));
  const fail = (): never => {
    throw new Error('closed');
  };
  for (let count = 0; count < 50; count++) await expect(runner.run(fail, 5_000)).rejects.toThrow('closed');
  expect(await runner.run(async () => 'rows', 5_000)).toBe('rows');
});
