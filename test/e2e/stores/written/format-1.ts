// The expected contents of the database dumps in this directory. They were written by the first release with
// stores, and must never change, because every later release has to be able to read them.
import { readFileSync } from 'node:fs';
import { expect } from 'vitest';
import { REMINDERS, type StateStore } from '../../../../lib/stores/index.js';
import { decoded, nodeStore, TIMEOUT_MS } from '../support/contract.js';
import { dueNames } from '../support/node-store.js';

const FIRST_DUE = 1_850_000_000_000;
const WORKERS = [
  {
    name: 'cart-1',
    args: { customer: 'Zoë "Z" O\'Neil' },
    groups: ['carts', 'paid'],
    revision: 12,
    state: { total: 3, lines: [{ id: 1, price: 2.5, note: null }], 10: 'b', 2: 'a' },
  },
  {
    name: 'cart ü 😀',
    args: new Map([['at', new Date(0)]]),
    groups: [],
    revision: 2 ** 40,
    state: {
      since: new Date(1_800_000_000_000),
      seen: new Set([1n, 2n ** 80n]),
      bytes: Buffer.from('bytes'),
      odd: [undefined, -0, NaN, '\0', '\ud800', { $date: 'x' }],
    },
  },
  { name: 'new', args: null, groups: [], revision: 0, state: null },
  {
    name: 'reminded',
    args: null,
    groups: ['carts'],
    revision: 3,
    state: {
      total: 1,
      [REMINDERS]: [
        { pattern: 'expire', key: '', due: new Date(1_900_000_000_000), data: { of: 'x' }, failures: 0 },
        { pattern: 'ask', key: 'ü', due: new Date(FIRST_DUE), data: new Map([[1n, undefined]]), failures: 2 },
      ],
    },
  },
];

export function writtenFile(name: string): string {
  return readFileSync(new URL(name, import.meta.url), 'utf8');
}

/** Checks that a store loaded from one of the dumps contains all the expected workers. */
export async function expectWritten(store: StateStore): Promise<void> {
  const written = nodeStore(store, 'written');
  expect(await dueNames(written, FIRST_DUE - 1)).toEqual([]);
  expect(await dueNames(written, FIRST_DUE)).toEqual(['reminded']);
  const claims = WORKERS.map(({ name }) => ({ name, fence: 2 ** 52, node: 'b', registration: `r-${name}` }));
  const results = await written.claim(claims, TIMEOUT_MS);
  const found = results.map((result) => {
    if (!result.isDone) return result;
    const { name, args, groups, revision } = result.worker;
    return { name, args: decoded(args), groups, revision, state: decoded(result.state) };
  });
  expect(found).toEqual(WORKERS);
}
