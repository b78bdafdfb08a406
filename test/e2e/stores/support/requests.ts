// Request helpers shared by the database-specific tests.
import { expect } from 'vitest';
import { REMINDERS, type StateStore } from '../../../../lib/stores/index.js';
import type { StoreBackend } from '../../../../lib/stores/backend/store-backend.js';
import { decoded, encoded, firstClaim, type NodeStore, TIMEOUT_MS } from './contract.js';

/** Inserts a name for node `a` with fencing token 1, and saves revision 1. */
export async function firstSave(store: NodeStore, name: string, state: unknown): Promise<void> {
  await store.claim([firstClaim(name)], TIMEOUT_MS);
  const save = { name, fence: 1, node: 'a', revision: 1, state: encoded(state) };
  expect(await store.save([save], TIMEOUT_MS)).toEqual([{ isDone: true }]);
}

/** Returns a name's state, or `undefined` if it has no row. Repeats the row's claim, so nothing changes. */
export async function stateOf(store: NodeStore, name: string): Promise<unknown> {
  const [row] = await store.find([name], TIMEOUT_MS);
  if (!row) return undefined;
  const [claimed] = await store.claim([{ name, fence: row.fence, node: row.node }], TIMEOUT_MS);
  return claimed?.isDone ? decoded(claimed.state) : claimed;
}

export function stateWithReminder(due: Date): object {
  return { [REMINDERS]: [{ pattern: 'close', key: '', due, data: null, failures: 0 }] };
}

/** Returns how the backend classifies the error of a statement, which must fail. */
export function isRowErrorOf(store: StoreBackend, statement: Promise<unknown>): Promise<boolean> {
  return statement.then(
    () => expect.unreachable('the statement succeeded'),
    (error: unknown) => store.isRowError(error),
  );
}

export function warningsOf(store: StateStore): Promise<string[]> {
  return (store as StoreBackend).warnings('shop');
}
