// The part of the store contract for the entries of collections, and for saves that leave columns unchanged.
import { describe, expect, it } from 'vitest';
import {
  type EntryChanges,
  RECORDS,
  REMINDERS,
  RowFormat,
  type SaveRequest,
  type StoreBackend,
  type StoreEntry,
} from '../../../../lib/stores/index.js';
import { toReadable } from '../../../../lib/stores/json/readable-payload.js';
import {
  type Database,
  decoded,
  encoded,
  firstClaim,
  type NodeStore,
  nodeStore,
  TIMEOUT_MS,
  dueNames,
} from './node-store.js';

export function entryOf(id: number, value: unknown = id, key?: unknown): StoreEntry {
  const field = key === undefined ? 'lines' : 'members';
  return {
    id,
    field,
    key: key === undefined ? null : toReadable(encoded(key)),
    value: toReadable(encoded(value)),
  };
}

/** Returns node `a`'s request to change the entries of a row that has the previous revision. */
export function entrySave(name: string, revision: number, changes: Partial<EntryChanges>): SaveRequest {
  const entries = { format: RowFormat.entries, replacesAll: false, written: [], deleted: [], ...changes };
  const base = { revision: revision - 1 };
  return { name, fence: 1, node: 'a', revision, state: encoded({ revision }), base, entries };
}

/** Reads all pages of a row's entries, and returns them in ID order. */
export async function entriesOf(store: NodeStore, name: string, limit = 1_000): Promise<StoreEntry[]> {
  const [row] = await store.find([name], TIMEOUT_MS);
  const { fence, node, revision } = row!;
  const entries = new Map<number, StoreEntry>();
  let cursor: string | undefined;
  do {
    const page = await store.entries({ name, fence, node, ifRevision: revision, cursor, limit }, TIMEOUT_MS);
    for (const { id, field, key, value } of page!.entries) entries.set(id, { id, field, key, value });
    ({ cursor } = page!);
  } while (cursor !== undefined);
  return [...entries.values()].sort((a, b) => a.id - b.id);
}

/** Converts a row of node `a` to entries in `revision`, changes them in the next one, and reads them back. */
export async function expectEntries(store: NodeStore, name: string, revision: number): Promise<void> {
  await store.prepareEntries(TIMEOUT_MS);
  await store.save(
    [entrySave(name, revision, { replacesAll: true, written: [entryOf(1), entryOf(2)] })],
    TIMEOUT_MS,
  );
  await store.save([entrySave(name, revision + 1, { written: [entryOf(3)], deleted: [1] })], TIMEOUT_MS);
  expect(await entriesOf(store, name)).toEqual([entryOf(2), entryOf(3)]);
}

export function describeEntries(databaseOf: () => Database, newName: () => string): void {
  const open = (cluster?: string) => nodeStore(databaseOf().open(), cluster);

  // Stores may have different statements for one request and for several.
  describe.each([1, 2])('entries, in batches of %i', (count) => {
    /** Inserts workers that have the entries 1, 2, and 3 at revision 1. */
    async function workers() {
      const store = open();
      await store.prepareEntries(TIMEOUT_MS);
      const names = Array.from({ length: count }, newName);
      const saveAll = (request: (name: string) => SaveRequest) => store.save(names.map(request), TIMEOUT_MS);
      const save = (revision: number, changes: Partial<EntryChanges>) =>
        saveAll((name) => entrySave(name, revision, changes));
      const all = <T>(value: T) => names.map(() => value);
      const expectStored = async (
        revision: number,
        entries: readonly StoreEntry[],
        format: number = RowFormat.entries,
      ) => {
        for (const name of names) {
          const [record] = await store.read([name], { withState: true }, TIMEOUT_MS);
          expect(record).toMatchObject({ revision, format, state: `{"revision":${revision}}` });
          expect(await entriesOf(store, name)).toEqual(entries);
        }
      };
      await store.claim(
        names.map((name) => firstClaim(name)),
        TIMEOUT_MS,
      );
      expect(await save(1, { replacesAll: true, written: FIRST })).toEqual(all({ isDone: true }));
      return { store, names, saveAll, save, all, expectStored };
    }
    const FIRST = [entryOf(1), entryOf(2, { posts: 0 }, 'ann'), entryOf(3)];

    it('saves only the groups and the due time of group members', async () => {
      const { store, names, saveAll, all, expectStored } = await workers();
      const reminders = toReadable(
        encoded([{ pattern: 'close', key: '', due: new Date(5), data: null, failures: 0 }]),
      );
      const change = { base: { revision: 1 }, state: encoded({}), groups: ['a'], keeps: { reminders } };
      await saveAll((name) => ({ ...entrySave(name, 1, {}), ...change }));
      await expectStored(1, FIRST);
      expect(await store.find(names, TIMEOUT_MS)).toMatchObject(all({ groups: ['a'] }));
      const due = await store.due(5, undefined, TIMEOUT_MS);
      expect(due.map(({ name }) => name)).toEqual(expect.arrayContaining(names));
      await saveAll((name) => entrySave(name, 2, {}));
    });

    it('inserts, overwrites, and deletes entries together with the state', async () => {
      const { save, expectStored } = await workers();
      await expectStored(1, FIRST);
      await save(2, { written: [entryOf(2, { posts: 1 }, 'ann'), entryOf(5)], deleted: [1, 4] });
      await expectStored(2, [entryOf(2, { posts: 1 }, 'ann'), entryOf(3), entryOf(5)]);
      await save(3, { written: [entryOf(6)] });
      await save(4, { deleted: [2, 3] });
      await save(5, {});
      await expectStored(5, [entryOf(5), entryOf(6)]);
    });

    it.each([0, 3, 700])(
      'returns the first of %i entries with a claim, and the rest after its cursor',
      async (length) => {
        const { store, names, save } = await workers();
        const written = Array.from({ length }, (_, id) => entryOf(id, `"é${id}`, id % 2 ? undefined : id));
        await save(2, { replacesAll: true, written });
        const claims = names.map((name) => ({ name, fence: 2, node: 'b', withEntries: true }));
        const pages = (await store.claim(claims, TIMEOUT_MS)).map((one) =>
          one.isDone ? one.firstPage : undefined,
        );
        // SQLite has no round trips to save.
        expect(pages.some(Boolean)).toBe((databaseOf().open() as StoreBackend).database !== 'SQLite');
        for (const [at, first] of pages.entries()) {
          const request = { ...claims[at]!, ifRevision: 2, cursor: first?.cursor, limit: 10_000 };
          const rest = first && !first.cursor ? [] : (await store.entries(request, TIMEOUT_MS))!.entries;
          const byId = new Map([...(first?.entries ?? []), ...rest].map((entry) => [entry.id, entry]));
          expect([...byId.values()].sort((a, b) => a.id - b.id)).toMatchObject(written);
        }
      },
    );

    it('replaces all entries, including those whose IDs are reused', async () => {
      const { save, expectStored } = await workers();
      await save(2, { replacesAll: true, written: [entryOf(2, 'other'), entryOf(9)] });
      await expectStored(2, [entryOf(2, 'other'), entryOf(9)]);
    });

    it('changes nothing unless the row has the claim and exactly the base revision', async () => {
      const { saveAll, save, all, expectStored } = await workers();
      await save(2, {});
      const refusals = [{ base: { revision: 1 } }, { base: { revision: 3 } }, { fence: 2 }, { node: 'b' }];
      for (const changes of [
        { written: [entryOf(1, 'no'), entryOf(4)], deleted: [2] },
        { replacesAll: true },
      ])
        for (const refused of refusals)
          expect(
            await saveAll((name) => ({ ...entrySave(name, 4, changes), base: { revision: 2 }, ...refused })),
          ).toMatchObject(all({ isDone: false, worker: { revision: 2, format: 2, fence: 1, node: 'a' } }));
      await expectStored(2, FIRST);
    });

    it('changes nothing unless the worker has the entry that the save builds on', async () => {
      const { saveAll, all, expectStored } = await workers();
      const save = (ifEntry: number, changes: Partial<EntryChanges>) =>
        saveAll((name) => ({ ...entrySave(name, 2, changes), ifEntry }));
      for (const changes of [{ written: [entryOf(5)] }, { deleted: [1] }, {}])
        for (const missing of [0, 4])
          expect(await save(missing, changes)).toMatchObject(
            all({ isDone: false, worker: { revision: 1, format: 2, fence: 1, node: 'a' } }),
          );
      await expectStored(1, FIRST);
      expect(await save(3, { written: [entryOf(5)], deleted: [1, 2] })).toEqual(all({ isDone: true }));
      await expectStored(2, [entryOf(3), entryOf(5)]);
    });

    it('refuses a save that would leave the entries behind', async () => {
      const { saveAll, all, expectStored } = await workers();
      const results = await saveAll((name) => ({
        name,
        fence: 1,
        node: 'a',
        revision: 2,
        state: encoded({}),
      }));
      expect(results).toMatchObject(all({ isDone: false, worker: { revision: 1, format: 2 } }));
      await expectStored(1, FIRST);
    });

    it('converts a row back to the plain format', async () => {
      const { saveAll, save, expectStored } = await workers();
      await save(2, { format: RowFormat.plain, replacesAll: true });
      await expectStored(2, [], RowFormat.plain);
      await saveAll((name) => ({ ...entrySave(name, 3, {}), entries: undefined }));
      await expectStored(3, [], RowFormat.plain);
    });

    it('deletes the entries with their row', async () => {
      const { store, names, save, all, expectStored } = await workers();
      const removals = names.map((name) => ({ name, fence: 1, node: 'a' }));
      expect(await store.remove(removals, TIMEOUT_MS)).toEqual(all({ isDone: true }));
      expect(await save(2, { written: [entryOf(4)] })).toEqual(all({ isDone: false, worker: undefined }));
      await store.claim(
        names.map((name) => firstClaim(name)),
        TIMEOUT_MS,
      );
      await save(1, {});
      await expectStored(1, []);
    });
  });

  describe('entries', () => {
    async function inserted(
      store: NodeStore,
      written: readonly StoreEntry[],
      name = newName(),
    ): Promise<string> {
      await store.prepareEntries(TIMEOUT_MS);
      await store.claim([firstClaim(name)], TIMEOUT_MS);
      expect(await store.save([entrySave(name, 1, { replacesAll: true, written })], TIMEOUT_MS)).toEqual([
        { isDone: true },
      ]);
      return name;
    }

    it('handles each request of a mixed batch independently', async () => {
      const store = open();
      const names: string[] = [];
      for (let count = 0; count < 4; count++) names.push(await inserted(store, [entryOf(1), entryOf(2)]));
      const plain = newName();
      await store.claim([firstClaim(plain)], TIMEOUT_MS);
      const requests = [
        entrySave(names[0]!, 2, { written: [entryOf(3)] }),
        entrySave(names[1]!, 2, { deleted: [1] }),
        entrySave(names[2]!, 2, { replacesAll: true, written: [entryOf(2, 'new')] }),
        entrySave(names[3]!, 3, { replacesAll: true, written: [entryOf(4)] }),
        { ...entrySave(plain, 1, {}), entries: undefined },
      ];
      const results = await store.save(requests, TIMEOUT_MS);
      expect(results.map(({ isDone }) => isDone)).toEqual([true, true, true, false, true]);
      expect(await Promise.all(names.map((name) => entriesOf(store, name)))).toEqual([
        [entryOf(1), entryOf(2), entryOf(3)],
        [entryOf(2)],
        [entryOf(2, 'new')],
        [entryOf(1), entryOf(2)],
      ]);
      expect(await store.find([plain], TIMEOUT_MS)).toMatchObject([{ revision: 1, format: 1 }]);
    });

    it("doesn't take the entry of another worker or cluster for a missing one", async () => {
      const store = open();
      const id = Number.MAX_SAFE_INTEGER;
      const names = [await inserted(store, [entryOf(1)]), await inserted(store, [entryOf(id)]), newName()];
      await inserted(open('other entries'), [entryOf(id)], names[0]);
      const unconditional = entrySave(await inserted(store, []), 2, {});
      const saves = names.map((name) => Object.assign(entrySave(name, 2, {}), { ifEntry: id }));
      const results = await store.save([...saves, unconditional], TIMEOUT_MS);
      expect(results.map(({ isDone }) => isDone)).toEqual([false, true, false, true]);
      const checks = names.map((name) => ({ name, ifEntry: id }));
      expect(await store.checkEntries(checks, TIMEOUT_MS)).toEqual([false, true, false]);
    });

    it('round-trips unusual names, IDs, fields, keys, and values', async () => {
      const store = open();
      const values = [
        null,
        undefined,
        '',
        'null',
        'a\nb\r\t"\\',
        '\0',
        '\ud800',
        '😀\u2028',
        -0,
        1e21,
        0.1,
        [[]],
        new Date(1),
        { b: 1, a: 2 },
        'long '.repeat(50_000),
      ];
      const keys = ['', 'null', '1', 1, -1.5, NaN, '\0', "it's\n", '😀'];
      const written = [
        ...values.map((value, at) => Object.assign(entryOf(1 + at), { value: toReadable(encoded(value)) })),
        ...keys.map((key, at) => entryOf(2 ** 48 + at, at, key)),
        { ...entryOf(Number.MAX_SAFE_INTEGER), field: `@swarm 'ü' "😀" \\ \n %s` },
      ];
      const name = await inserted(store, written, `${newName()} 'ü' "😀" \\ {1} #1`);
      expect(await entriesOf(store, name, 4)).toEqual(written);
    });

    it('saves, pages through, and deletes thousands of entries', async () => {
      const store = open();
      const written = Array.from({ length: 9_000 }, (_, at) => entryOf(at + 1));
      const name = await inserted(store, written);
      const page = await store.entries({ name, fence: 1, node: 'a', ifRevision: 1, limit: 100 }, TIMEOUT_MS);
      expect(page!.entries.length).toBeLessThan(1_000);
      expect(await entriesOf(store, name, 3_000)).toEqual(written);
      await store.save([entrySave(name, 2, { deleted: written.slice(1).map(({ id }) => id) })], TIMEOUT_MS);
      expect(await entriesOf(store, name)).toEqual([entryOf(1)]);
    });

    it('refuses a page once the row has been saved, claimed, or deleted', async () => {
      const store = open();
      const name = await inserted(store, [entryOf(1)]);
      const pageOf = (fence: number, ifRevision: number) =>
        store.entries({ name, fence, node: 'a', ifRevision, limit: 9 }, TIMEOUT_MS);
      await store.save([entrySave(name, 2, {})], TIMEOUT_MS);
      expect(await pageOf(1, 1)).toBeUndefined();
      expect(await store.claim([{ name, fence: 2, node: 'a' }], TIMEOUT_MS)).toMatchObject([
        { isDone: true, worker: { format: 2 } },
      ]);
      expect(await pageOf(1, 2)).toBeUndefined();
      expect(await pageOf(2, 2)).toMatchObject({ entries: [entryOf(1)] });
      await store.remove([{ name, fence: 2, node: 'a' }], TIMEOUT_MS);
      expect(await pageOf(2, 2)).toBeUndefined();
    });

    it('isolates the entries of clusters from each other', async () => {
      const [store, other] = [open(), open('other entries')];
      const name = await inserted(store, [entryOf(1), entryOf(2)]);
      await inserted(other, [entryOf(1, 'other'), entryOf(2)], name);
      await other.save([entrySave(name, 2, { deleted: [2] })], TIMEOUT_MS);
      expect(await entriesOf(other, name)).toEqual([entryOf(1, 'other')]);
      await other.remove([{ name, fence: 1, node: 'a' }], TIMEOUT_MS);
      expect(await entriesOf(store, name)).toEqual([entryOf(1), entryOf(2)]);
    });
  });

  describe.each([1, 2])('unchanged columns, in batches of %i', (count) => {
    const LARGE = 'x'.repeat(5_000);
    const reminder = { pattern: 'close', key: '', due: new Date(5), data: LARGE, failures: 0 };
    const WHOLE = { text: LARGE, [REMINDERS]: [reminder], [RECORDS]: Buffer.from(LARGE) };

    it.each([
      ['state', { text: 'new' }, ['reminders', 'answers']],
      ['reminders', { [REMINDERS]: [{ ...reminder, failures: 1 }] }, ['state', 'answers']],
      ['answers', { [RECORDS]: Buffer.from('new') }, ['state', 'reminders']],
    ])('writes only a changed %s column, and only onto the base revision', async (_, change, omitted) => {
      const backend = databaseOf().open() as StoreBackend;
      const sent: string[][] = [];
      const spy = Object.create(backend) as StoreBackend;
      spy.save = (cluster, requests) => {
        sent.push(
          (['state', 'reminders', 'answers'] as const).filter((column) => requests[0]![column] === undefined),
        );
        return backend.save(cluster, requests);
      };
      const store = nodeStore(spy, `unchanged ${newName()}`);
      const claims = Array.from({ length: count }, (_name, at) => firstClaim(`cart-${at}`));
      const save = (revision: number, state: object, base?: SaveRequest['base']) =>
        store.save(
          claims.map(({ name }) => ({ name, fence: 1, node: 'a', revision, state: encoded(state), base })),
          TIMEOUT_MS,
        );
      await store.claim(claims, TIMEOUT_MS);
      const [first] = await save(1, WHOLE);
      const digests = first!.isDone ? first!.digests : undefined;
      const changed = { ...WHOLE, ...change };

      expect(await save(2, changed, { revision: 1, digests })).toMatchObject(
        claims.map(() => ({ isDone: true })),
      );
      // As if the reply to that save had been lost.
      expect(await save(3, WHOLE, { revision: 1, digests })).toMatchObject(
        claims.map(() => ({ isDone: false, worker: { revision: 2 } })),
      );

      expect(sent.slice(0, 2)).toEqual([[], omitted]);
      for (const result of await store.claim(claims, TIMEOUT_MS))
        expect(result.isDone && decoded(result.state)).toEqual(changed);
      expect(await dueNames(store, 5)).toHaveLength(count);
    });
  });
}
