// Checks that the MySQL and MongoDB stores share, because both have traps in how they compare names and fail a batch.
import { expect } from 'vitest';
import { type SaveRequest, type StateStore, StoreError } from '../../../../lib/stores/index.js';
import { encoded, firstClaim, type NodeStore, nodeStore, TIMEOUT_MS } from './contract.js';
import { stateOf, stateWithReminder } from './requests.js';
import { expectMarks, expectScans, insertAll, scanned } from './scan-contract.js';
import { dueNames } from './node-store.js';

export function saveOf(name: string, state: unknown, revision = 1): SaveRequest {
  return { name, fence: 1, node: 'a', revision, state: encoded(state) };
}

/** Saves the states in one batch, and returns each outcome: `done`, `refused`, or the failure and its message. */
export async function saveAll(
  node: NodeStore,
  states: Record<string, unknown>,
  revision = 1,
): Promise<string[]> {
  const requests = Object.entries(states).map(([name, state]) => saveOf(name, state, revision));
  return (await node.save(requests, TIMEOUT_MS)).map(describeOutcome);
}

export function describeOutcome(outcome: { readonly isDone: boolean } | StoreError): string {
  if (outcome instanceof StoreError) return `${outcome.failure}: ${outcome.reason}`;
  return outcome.isDone ? 'done' : 'refused';
}

export async function expectListing(store: StateStore): Promise<void> {
  await expectScans(store);
  await expectMarks(store);
}

export async function expectSimilarNamesToDiffer(store: StateStore): Promise<void> {
  const long = 'x'.repeat(1_023);
  const names = [
    'cart',
    'Cart',
    'cart ',
    'cárt',
    'ca\u0301rt',
    'ß',
    'ss',
    '😀',
    '😁',
    '$cart',
    'a.b',
    '?',
    '1',
    '01',
    `${long}a`,
    `${long}b`,
  ];
  // The roster's key is longer than its cluster's name.
  for (const cluster of [`@roster:${long}a`, `@roster:${long}A`]) {
    const node = nodeStore(store, cluster);
    expect(await scanned(node)).toEqual([]);
    await insertAll(node, names);
    await saveAll(node, Object.fromEntries(names.map((name) => [name, { name }])));
    for (const name of names) expect(await stateOf(node, name)).toEqual({ name });
    expect(await scanned(node, { limit: 3 })).toEqual(names.toSorted());
    for (const other of ['A', 'a '])
      expect(await node.save([{ ...saveOf('cart', {}, 2), node: other }], TIMEOUT_MS)).toMatchObject([
        { isDone: false },
      ]);
  }
}

export async function expectDistantReminders(store: StateStore): Promise<void> {
  const node = nodeStore(store, 'distant');
  const times = { after2038: new Date('2040-01-01T00:00:00.001Z'), last: new Date(8.64e15) };
  await insertAll(node, Object.keys(times));
  await saveAll(node, { after2038: stateWithReminder(times.after2038), last: stateWithReminder(times.last) });
  expect(await dueNames(node, times.after2038.getTime() - 1)).toEqual([]);
  expect(await dueNames(node, times.after2038.getTime())).toEqual(['after2038']);
  expect(await stateOf(node, 'last')).toEqual(stateWithReminder(times.last));
}

/** @param lock deletes the row `locked` and inserts the row `inserted`, in a transaction that stays open */
export async function expectLockedRowsToBeSkipped(
  store: StateStore,
  lock: () => Promise<unknown>,
): Promise<void> {
  const node = nodeStore(store);
  await insertAll(node, ['free', 'locked', 'other']);
  await lock();
  const requests = ['free', 'locked', 'missing', 'other'].map((name) => saveOf(name, {}));
  const [done, locked] = [{ isDone: true }, { failure: 'locked' }];
  const outcomes = [done, locked, { isDone: false, worker: undefined }, done];
  expect(await node.save(requests, TIMEOUT_MS)).toMatchObject(outcomes);
  const claims = requests.map(({ name }) => ({ name, fence: 2, node: 'a' }));
  expect(await node.claim(claims, TIMEOUT_MS)).toMatchObject(outcomes);
  expect(await node.find(['locked', 'inserted'], TIMEOUT_MS)).toMatchObject([{ fence: 1 }, undefined]);
  expect(
    await node.remove(claims.with(1, { name: 'locked', fence: 1, node: 'a' }), TIMEOUT_MS),
  ).toMatchObject(outcomes);
  expect(await node.claim([firstClaim('new'), firstClaim('inserted')], TIMEOUT_MS)).toMatchObject([
    done,
    locked,
  ]);
}

export async function expectConcurrentFirstUse(open: () => StateStore): Promise<void> {
  const starts = Array.from({ length: 8 }, async (_, index) => {
    const node = nodeStore(open());
    const [claimed] = await node.claim([firstClaim(`cart-${index}`)], TIMEOUT_MS);
    return describeOutcome(claimed!);
  });
  expect(await Promise.all(starts)).toEqual(starts.map(() => 'done'));
}
