import { expect, it } from 'vitest';
import { changesOf, EntryLog, recordBytesOf } from '../../../../../lib/common/entries/index.js';
import { createPayloadCodec } from '../../../../../lib/common/payload/payload-codec.js';
import { runAtOnce } from '../../../../../lib/common/runtime/steps.js';
import { seededRandom } from '../../../../../lib/common/runtime/virtual-runtime.js';
import { KeyRecords } from '../../../../../lib/kernel/workers/deduplication/key-records.js';
import { LoggedKeyTexts } from '../../../../../lib/kernel/workers/deduplication/logged-key-texts.js';
import { RecordReader } from '../../../../../lib/kernel/workers/revisions/record-format.js';

const codec = createPayloadCodec({ refs: { describe: () => undefined, make: () => ({}) } });
const LIMITS = { ttlMs: 60, maxKeys: 12, maxBytes: 1 << 20, whenFull: 'evict' } as const;
const unsaved = () =>
  new KeyRecords(LIMITS, Infinity, new LoggedKeyTexts({ log: new EntryLog(), keys: { count: 0, bytes: 0 } }));

it('saves exactly its keys, through renewals, evictions, expiry, merges, and restarts', () => {
  const random = seededRandom(1);
  const upTo = (limit: number): number => Math.floor(random() * limit);
  const log = new EntryLog();
  const saved = () => runAtOnce(changesOf(log.records)).entries;
  const textOf = (value: Uint8Array): string => (codec.decode(value) as Buffer).toString('latin1');
  const restart = () => {
    const totals = { count: 0, bytes: 0 };
    const keys = new KeyRecords(LIMITS, Infinity, new LoggedKeyTexts({ log, keys: totals }));
    for (const entry of saved()) keys.load(textOf(entry.value), { id: entry.id, size: recordBytesOf(entry) });
    return { keys, totals };
  };
  const joined = unsaved();
  let logged = restart();
  for (let step = 0, now = 0; step < 300; step++, now += upTo(step % 50 === 0 ? 100 : 5)) {
    const record = { key: `é${upTo(30)}`, at: now, fingerprint: '\xff', outcome: 'r'.repeat(upTo(200)) };
    const other = unsaved();
    other.add(record);
    const merges = random() < 0.1;
    for (const keys of [joined, logged.keys]) {
      if (merges) keys.merge(new RecordReader(other.text), now);
      else keys.add(record);
      keys.prune(now);
    }
    logged.keys.save();
    const entries = saved();
    expect([entries.map(({ value }) => textOf(value)).join(''), logged.keys.nextExpiry]).toEqual([
      joined.text,
      joined.nextExpiry,
    ]);
    expect(logged.totals).toEqual({
      count: entries.length,
      bytes: entries.reduce((sum, entry) => sum + recordBytesOf(entry), 0),
    });
    if (random() < 0.1) logged = restart();
  }
});
