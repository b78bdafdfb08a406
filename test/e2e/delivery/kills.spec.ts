// Runs the transfers of docs/recipes, and a task with one call, in real processes, which get SIGKILL after each kind of step.
import { randomUUID } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { root } from '../../package/support/run.js';
import { waitUntil } from '../../support/wait-until.js';
import type { Crash } from '../apps/delivery/main.js';
import type { AppProcess } from '../support/app-process.js';
import { AppSwarm } from '../support/app-swarm.js';
import { PATIENCE_MS, PATIENT_ENV } from '../support/patience.js';
import { bundleRecipes, compileRecipes } from './support/recipes.js';
import { ACCOUNTS, isReplicated, OPENING_BALANCE, transferAt } from './support/task-faults.js';

const HOSTS = 3;
const TRANSFERS = 1_000;
const STEPS = [
  'Transfer.start',
  'Account.withdraw',
  'Transfer.withdraw',
  'Account.deposit',
  'Transfer.deposit',
  'Account.refund',
  'Transfer.refund',
];

let folder: string;
/** The application, relative to the other test applications. */
let app: string;
let swarm: AppSwarm;
/** A client-only node, which is never killed. */
let client: AppProcess;

beforeAll(async () => {
  folder = await compileRecipes();
  app = relative(join(root, 'build/test/e2e/apps'), join(await bundleRecipes(folder), 'main'));
});
afterAll(() => rm(folder, { recursive: true, force: true }));
afterEach(() => swarm.end());

async function boot(): Promise<void> {
  swarm = new AppSwarm({ app, env: PATIENT_ENV });
  [client] = await Promise.all([
    swarm.add({ HOSTING: 'false' }),
    ...Array.from({ length: HOSTS }, () => swarm.add()),
  ]);
}

/** Runs `work`, during which one host is killed right after its third run of `handler`. Then replaces that host. */
async function withKillAfter<T>(handler: string, work: () => Promise<T>): Promise<T> {
  await swarm.all('ready', HOSTS + 1);
  await waitUntil(() => isReplicated(swarm), 'every worker has a replica', PATIENCE_MS);
  await swarm.all('arm', { handler, runs: 3, lock: join(folder, randomUUID()) } satisfies Crash);
  const killed = Promise.race(swarm.apps.map((node) => node.exited.then(() => node)));
  const result = await work();
  swarm.forget(await killed);
  await swarm.add();
  return result;
}

const callAccount = (id: string, pattern: string, data?: unknown): Promise<number> =>
  client.ask('call', 'Account', `account:${id}`, pattern, data);

it('applies each of 1,000 transfers once, with a kill after each kind of step', async () => {
  await boot();
  await swarm.all('ready', HOSTS + 1);
  for (const id of ACCOUNTS) {
    await callAccount(id, 'setOpen', true);
    await callAccount(id, 'deposit', OPENING_BALANCE);
  }
  const expected = new Map([['unopened', 0], ...ACCOUNTS.map((id) => [id, OPENING_BALANCE] as const)]);
  const transfers = Array.from({ length: TRANSFERS }, (_, index) => ({ id: index, ...transferAt(index) }));
  const perKill = Math.ceil(TRANSFERS / STEPS.length);

  for (const step of STEPS) {
    const batch = transfers.splice(0, perKill);
    const statuses = await withKillAfter(step, () =>
      Promise.all(batch.map(({ id, from, to, cents }) => client.ask('transfer', id, { from, to, cents }))),
    );
    expect(statuses, step).toEqual(batch.map(({ status }) => status));
    for (const { from, to, cents } of batch.filter(({ status }) => status === 'completed')) {
      expected.set(from, expected.get(from)! - cents);
      expected.set(to, expected.get(to)! + cents);
    }
    const balances = await Promise.all([...expected.keys()].map((id) => callAccount(id, 'read')));
    expect(
      balances.reduce((sum, cents) => sum + cents),
      step,
    ).toBe(OPENING_BALANCE * ACCOUNTS.length);
    expect(balances, step).toEqual([...expected.values()]);
  }
}, 600_000);

it("applies each task's call once, with a kill after each kind of step", async () => {
  await boot();
  const customers = Array.from({ length: 20 }, (_, index) => `c${index}`);
  const buy = (name: string, cents: number) => client.ask<number>('call', 'Customer', name, 'buy', cents);
  const points = () =>
    Promise.all(customers.map((name) => client.ask<number>('call', 'Loyalty', `loyalty:${name}`, 'read')));
  // Each purchase earns another power of four, so a duplicate shows in the total.
  let total = 0;
  let next = 1;

  for (const step of ['Customer.buy', 'Loyalty.award', 'Customer.award']) {
    const purchases = [next, next * 4, next * 16];
    next *= 64;
    total += purchases.reduce((sum, value) => sum + value);
    await withKillAfter(step, async () => {
      await Promise.all(customers.flatMap((name) => purchases.map((value) => buy(name, value * 100))));
      const isDelivered = async () => (await points()).every((value) => value >= total);
      await waitUntil(isDelivered, 'all points are awarded', PATIENCE_MS);
    });
    expect(await Promise.all(customers.map((name) => buy(name, 0))), step).toEqual(
      customers.map(() => total * 100),
    );
    expect(await points(), step).toEqual(customers.map(() => total));
  }
});
