import { describe, expect, it } from 'vitest';
import { SLICE_MS } from '../../../../lib/common/runtime/slices.js';
import { NameSearch } from '../../../../lib/kernel/registry/name-search.js';
import { RegistryIndex } from '../../../../lib/kernel/registry/registry-index.js';
import { Row, RowStatus } from '../../../../lib/kernel/registry/row.js';
import { ManualRuntime } from '../../common/runtime/support/manual-runtime.js';
import { content } from './support/tracker-node.js';

/** Builds a search over these names that counts the rows it scans. */
function searchAmong(names: readonly string[], type: (name: string) => string = () => 'Device') {
  const runtime = new ManualRuntime();
  const index = new RegistryIndex({ rowChanged: () => undefined, rowContested: () => undefined });
  const rows = names.map((name) => new Row(content(name, { type: type(name) }), 'a'));
  for (const row of rows) index.add(row);
  const seen = { rows: 0, midScan: (): void => undefined };
  const search = new NameSearch(runtime, {
    get: (name) => index.get(name),
    *visibleRows() {
      for (const row of index.visibleRows()) {
        if (++seen.rows === 2_000) seen.midScan();
        runtime.spend(0.01);
        yield row;
      }
    },
  });
  const find = async (query: Partial<Parameters<NameSearch['find']>[0]>) => {
    const found = search.find({ prefix: '', limit: 50, ...query });
    const state = { isDone: false };
    void found.finally(() => (state.isDone = true));
    while (!state.isDone) {
      await Promise.resolve();
      runtime.pass(0);
    }
    return found;
  };
  return { runtime, index, rows, seen, find };
}

const names = Array.from({ length: 5_000 }, (_, index) => `lamp-${(index * 7) % 5_000}`);
const sorted = [...names].sort();

describe('NameSearch', () => {
  it('returns all names in sorted pages without blocking the event loop', async () => {
    const { find, runtime, seen } = searchAmong(names);
    const read: string[] = [];
    for (let hasMore = true; hasMore;) {
      const page = await find({ after: read.at(-1) });
      expect(page.names.length).toBeLessThanOrEqual(50);
      read.push(...page.names);
      hasMore = page.hasMore;
    }
    expect(read).toEqual(sorted);
    expect(runtime.longestTaskMs).toBeLessThan(SLICE_MS + 1);
    expect(seen.rows).toBe(names.length);
  });

  it('scans once for a whole listing, however long it takes', async () => {
    const { find, runtime, seen } = searchAmong(names);
    const read: string[] = [];
    for (let hasMore = true; hasMore; runtime.pass(4_000)) {
      const page = await find({ after: read.at(-1), limit: 700, listing: 'one' });
      read.push(...page.names);
      hasMore = page.hasMore;
    }
    expect([read, seen.rows]).toEqual([sorted, names.length]);
  });

  it("doesn't serve a listing from another listing's scan", async () => {
    const { find, index } = searchAmong(['a1']);
    await find({ listing: 'one' });
    index.add(new Row(content('a2'), 'a'));
    expect((await find({ listing: 'two' })).names).toEqual(['a1', 'a2']);
  });

  it('fills a page from one scan, although the first names are unregistered during it', async () => {
    const { find, index, seen } = searchAmong(sorted);
    seen.midScan = () => {
      for (const name of sorted.slice(0, 1_500)) index.remove(index.get(name)!);
    };
    expect(await find({ limit: 1_000 })).toEqual({ names: sorted.slice(1_500, 2_500), hasMore: true });
    expect(seen.rows).toBe(names.length);
  });

  it('returns a name once if it is registered again during the scan', async () => {
    const { find, index, seen } = searchAmong(names);
    seen.midScan = () => {
      for (const name of names.slice(0, 1_500)) {
        index.remove(index.get(name)!);
        index.add(new Row(content(name), 'a'));
      }
    };
    expect(await find({ limit: names.length })).toEqual({ names: sorted, hasMore: false });
    expect(seen.rows).toBe(names.length + 1_500);
  });

  it('serves longer prefixes from the cached scan of a shorter one', async () => {
    const { find, seen } = searchAmong(names);
    expect(await find({ prefix: 'lamp-12', limit: 2 })).toEqual({
      names: ['lamp-12', 'lamp-120'],
      hasMore: true,
    });
    const before = seen.rows;
    expect((await find({ prefix: 'lamp-123' })).names).toEqual(
      sorted.filter((name) => name.startsWith('lamp-123')),
    );
    expect(await find({ prefix: 'lamp-12x' })).toEqual({ names: [], hasMore: false });
    expect(seen.rows).toBe(before);
    expect(await find({ prefix: 'Lamp' })).toEqual({ names: [], hasMore: false });
  });

  it('includes suspended workers, filters by type, and omits unregistered names', async () => {
    const { find, index, rows } = searchAmong(['a1', 'a2', 'a3', 'a4'], (name) =>
      name === 'a2' ? 'Other' : 'Device',
    );
    index.reindex(rows[0]!, () => rows[0]!.update(RowStatus.suspended, []));
    expect((await find({ prefix: 'a', type: 'Device' })).names).toEqual(['a1', 'a3', 'a4']);
    index.remove(rows[2]!);
    expect((await find({ prefix: 'a', type: 'Device' })).names).toEqual(['a1', 'a4']);
    expect((await find({ prefix: 'a' })).names).toEqual(['a1', 'a2', 'a4']);
  });

  it('finds new names once the cached scan expires', async () => {
    const { find, index, runtime } = searchAmong(['a1']);
    expect((await find({ prefix: 'a' })).names).toEqual(['a1']);
    index.add(new Row(content('a2'), 'a'));
    runtime.pass(5_001);
    expect((await find({ prefix: 'a' })).names).toEqual(['a1', 'a2']);
  });
});
