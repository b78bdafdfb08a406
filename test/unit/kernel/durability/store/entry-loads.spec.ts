import { expect, it } from 'vitest';
import { KEYS } from '../../../../../lib/common/entries/index.js';
import { NodeRuntime } from '../../../../../lib/common/runtime/node-runtime.js';
import { EntryLoads } from '../../../../../lib/kernel/durability/store/entry-loads.js';
import type { ActivationSpec } from '../../../../../lib/kernel/workers/state/activation.interface.js';
import type { StoredWorker } from '../../../../../lib/stores/index.js';

/** A head is one byte here: its number of full pages. */
const codec = { decode: ([pages]: Uint8Array) => ({ [KEYS]: 500 * pages! }) };

/** Loads workers with these numbers of pages together. */
async function load(pageCounts: number[], announced = pageCounts) {
  let pagesRead = 0;
  const extraMs = pageCounts.map(() => 0);
  const host = { extendStart: (name: string, ms: number) => void (extraMs[Number(name)]! += ms) };
  const loads = new EntryLoads(
    { runtime: Object.assign(new NodeRuntime(), { sliceEnd: () => Infinity }), host, codec },
    {
      async entries({ name, cursor = '0' }) {
        const page = Number(cursor) + 1;
        if (pageCounts[Number(name)] === 0) throw new Error('connection lost');
        pagesRead++;
        const entries = Array.from({ length: 10 }, (_, at) => ({
          id: 10 * page + at,
          field: 'f',
          key: null,
          value: '1',
        }));
        return { entries, cursor: page < pageCounts[Number(name)]! ? String(page) : undefined };
      },
    },
  );
  const readyAfter = await Promise.all(
    pageCounts.map((_, at) =>
      loads
        .load({ name: String(at) } as StoredWorker, {} as ActivationSpec, {
          state: Uint8Array.of(announced[at]! - 1),
        })
        .then(
          () => pagesRead,
          ({ message }) => message,
        ),
    ),
  );
  return { readyAfter, extraMs };
}

it('finishes large workers two at a time, and a small one before them', async () => {
  const { readyAfter } = await load([...Array<number>(16).fill(20), 1]);
  for (let at = 0; at < 16; at++) expect(readyAfter[at]).toBeLessThanOrEqual(20 * (at + 2) + 2);
  expect(readyAfter[0]).toBeGreaterThan(30);
  expect(readyAfter[16]).toBeLessThan(readyAfter[0]!);
  expect(readyAfter[15]).toBe(321);
});

it('passes the turn on after a failed load', async () => {
  expect((await load([0, 0, 3], [3, 3, 3])).readyAfter).toEqual(['connection lost', 'connection lost', 3]);
});

it('loads every page even if the head announces fewer', async () => {
  expect((await load([20], [1])).readyAfter).toEqual([20]);
});

it('extends the deadline of a start while it waits for its turn', async () => {
  const { extraMs } = await load([20, 20, 20]);
  expect(extraMs[2]).toBeGreaterThan(2 * extraMs[0]!);
});
