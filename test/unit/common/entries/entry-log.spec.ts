import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { changesOf, type Entry, EntryLog } from '../../../../lib/common/entries/index.js';
import { runAtOnce } from '../../../../lib/common/runtime/steps.js';
import { SteppedSlices } from '../runtime/support/stepped-slices.js';

function entry(id: number, value: string, key?: string): Entry {
  return { id, field: 'zeilen€', key: key ? Buffer.from(key) : undefined, value: Buffer.from(value) };
}

function entriesOf(records: Uint8Array): readonly Entry[] {
  return runAtOnce(changesOf(records)).entries;
}

describe('EntryLog', () => {
  it('returns the last record of each entry, ordered by ID', () => {
    const log = new EntryLog();
    for (const one of [entry(2 ** 48, 'a'), entry(300, 'b', 'key'), entry(7, 'c'), entry(300, 'd', 'key')])
      log.put(one);
    log.delete(7);
    expect(entriesOf(log.records)).toEqual([entry(300, 'd', 'key'), entry(2 ** 48, 'a')]);
  });

  it('keeps the deletion of an entry that the same delta inserts', () => {
    const log = new EntryLog();
    log.put(entry(1, 'a'));
    const { position } = log;
    log.put(entry(2, 'b'));
    log.delete(2);
    expect(runAtOnce(changesOf(log.since(position)!))).toEqual({ entries: [], deletedIds: [2] });
  });

  it('rejects truncated records, and stays unchanged', () => {
    const source = new EntryLog();
    source.put(entry(1, 'abc'));
    const log = new EntryLog();
    expect(() => log.append(source.records.subarray(0, -1))).toThrow(/corrupt/);
    expect(log.length).toBe(0);
  });

  it('compacts only the records before a position', () => {
    const log = new EntryLog();
    for (let count = 0; count < 100; count++) log.put(entry(1, 'x'.repeat(1_000)));
    const { position } = log;
    log.put(entry(1, 'last'));
    expect(log.isWasteful(1_000)).toBe(true);
    const slices = new SteppedSlices();
    log.compact(slices.runtime, position);
    slices.finish();
    expect(log.length).toBeLessThan(1_100);
    expect(log.since(position - 1)).toBeUndefined();
    expect(entriesOf(log.since(position)!)).toEqual([entry(1, 'last')]);
  });

  it('keeps a replica and earlier snapshots correct while it compacts', () => {
    const step = fc.tuple(
      fc.constantFrom('put', 'put', 'put', 'delete', 'compact', 'slice', 'send', 'confirm'),
      fc.nat(40),
    );
    fc.assert(
      fc.property(fc.array(step, { minLength: 100, maxLength: 300 }), (steps) => {
        const slices = new SteppedSlices();
        const log = new EntryLog();
        const model = new Map<number, Entry>();
        const expected = (): Entry[] => [...model.values()].sort((a, b) => a.id - b.id);
        const snapshots: Array<[Uint8Array, Entry[]]> = [];
        let replica = new EntryLog();
        let confirmed = 0;
        for (const [index, [action, id]] of steps.entries()) {
          if (action === 'put') log.put(model.set(id, entry(id, String(index))).get(id)!);
          else if (action === 'delete' && model.delete(id)) log.delete(id);
          else if (action === 'compact') log.compact(slices.runtime, Math.min(confirmed, log.position));
          else if (action === 'slice') slices.step();
          else if (action === 'send' || action === 'confirm') {
            const delta = log.since(confirmed);
            if (!delta) replica = new EntryLog();
            replica.append(delta ?? log.records);
            if (action === 'confirm') confirmed = log.position;
            snapshots.push([replica.records, expected()], [log.records, expected()]);
          }
        }
        slices.finish();
        for (const [records, entries] of [...snapshots.slice(-6), [log.records, expected()] as const])
          expect(entriesOf(records)).toEqual(entries);
      }),
      { numRuns: 20 },
    );
  });
});
