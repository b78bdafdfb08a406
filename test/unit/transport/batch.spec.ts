import { describe, expect, it } from 'vitest';

import { PROTOCOL } from '../../../lib/protocol/versions.js';
import { BatchOpener, BatchSealer } from '../../../lib/transport/tcp/batch-cipher.js';
import { BatchSplitter, ForgedBatchError } from '../../../lib/transport/tcp/batch-splitter.js';
import { UnitBuffer } from '../../../lib/transport/tcp/unit-buffer.js';
import { UnitSplitter } from '../../../lib/transport/tcp/unit-splitter.js';
import { MAX_BATCH_BYTES, UnitKind, WHOLE_FRAME_BYTES } from '../../../lib/transport/tcp/wire.js';
import { Random } from './support/random.js';

const KEY = Buffer.alloc(32, 7);

/** The receiving side of a link, which pauses at random. */
class Reader {
  readonly units: string[] = [];
  readonly faults: unknown[] = [];
  private readonly splitter: BatchSplitter;

  constructor(opener: BatchOpener, random?: Random) {
    this.splitter = new BatchSplitter(
      new UnitSplitter(1, () => undefined),
      opener,
      (kind, bytes, start, end) => {
        this.units.push(`${kind} ${bytes.toString('latin1', start, end)}`);
        if (random?.below(8) === 0) this.splitter.pause();
      },
      (error) => void this.faults.push(error),
    );
  }

  /** Delivers bytes like a socket that reuses its buffer and pauses along with the link. */
  receive(bytes: Buffer, isLent: boolean): void {
    const memory = Buffer.from(bytes);
    this.splitter.push(memory, isLent);
    if (isLent) memory.fill(0);
    while (this.splitter.isPaused) this.splitter.resume();
  }
}

/** Writes a random unit using one of the two methods that the outgoing queue uses. */
function write(units: UnitBuffer, kind: number, random: Random): string {
  const body = random.bytes(random.below(random.pick([8, 2_000, 40_000, WHOLE_FRAME_BYTES])));
  const cut = random.below(body.length + 1);
  if (random.bool()) units.append(kind, body.subarray(0, cut), body.subarray(cut));
  else {
    // A unit that is opened and never closed is discarded.
    units.open();
    units.raw(random.bytes(random.below(100)));
    units.open();
    units.raw(body.subarray(0, cut));
    units.close(kind, body.subarray(cut));
  }
  return `${kind} ${body.toString('latin1')}`;
}

describe('batches', () => {
  it('delivers units of any size in bounded batches, regardless of how the stream is chunked', () => {
    for (let seed = 1; seed <= 25; seed += 1) {
      const random = new Random(seed);
      const units = new UnitBuffer(PROTOCOL.max, new BatchSealer(KEY));
      const reader = new Reader(new BatchOpener(KEY), random);
      const written: string[] = [];
      for (let turn = 0; turn < 5; turn += 1) {
        for (let count = random.below(12); count >= 0; count -= 1)
          written.push(write(units, random.below(200), random));
        if (random.bool()) {
          units.open();
          units.raw(random.bytes(100_000));
          expect(units.takeOpened()).toHaveLength(100_000);
        }
        const { gathered } = units;
        const stream = Buffer.concat(units.drain());
        expect(stream).toHaveLength(gathered);
        units.written();
        for (let at = 0; at < stream.length; at += 4 + stream.readUInt32LE(at)) {
          expect(stream[at + 4]).toBe(UnitKind.Batch);
          expect(stream.readUInt32LE(at)).toBeLessThanOrEqual(MAX_BATCH_BYTES);
        }
        for (let at = 0; at < stream.length;) {
          const end = Math.min(stream.length, at + 1 + random.below(random.pick([10, 5_000, 128 * 1024])));
          reader.receive(stream.subarray(at, end), random.bool());
          at = end;
        }
      }
      expect(reader.faults, `seed ${seed}`).toEqual([]);
      expect(reader.units.length, `seed ${seed}`).toBe(written.length);
      expect(
        reader.units.every((unit, index) => unit === written[index]),
        `seed ${seed}`,
      ).toBe(true);
    }
  });

  it('rotates the key after exactly the allowed number of batches', () => {
    const batches = (batchesAKey: number): Buffer[] => {
      const units = new UnitBuffer(PROTOCOL.max, new BatchSealer(KEY, batchesAKey));
      return Array.from({ length: 8 }, () => {
        units.append(1, Buffer.from('same'));
        const batch = Buffer.concat(units.drain());
        units.written();
        return batch;
      });
    };
    const [few, many] = [batches(3), batches(2 ** 32)];
    expect(few.map((batch, index) => batch.equals(many[index]!))).toEqual([
      true,
      true,
      true,
      ...Array(5).fill(false),
    ]);
    expect(new Set(few.map((batch) => batch.toString('hex'))).size).toBe(8);
    const reader = new Reader(new BatchOpener(KEY, 3));
    for (const batch of few) reader.receive(batch, false);
    expect([reader.units.length, reader.faults]).toEqual([8, []]);
    const other = new Reader(new BatchOpener(KEY));
    for (const batch of few.slice(0, 4)) other.receive(batch, false);
    expect(other.units).toHaveLength(3);
    expect(other.faults[0]).toBeInstanceOf(ForgedBatchError);
  });

  it('leaves the parts of a unit unchanged, because other links may send them too', () => {
    const units = new UnitBuffer(PROTOCOL.max, new BatchSealer(KEY));
    const parts = [100, 20_000, 100, 40_000].map((bytes) => Buffer.alloc(bytes, 'shared'));
    units.append(1, ...parts);
    units.append(1, ...parts.toReversed());
    units.drain();
    expect(parts.filter((part) => !part.equals(Buffer.alloc(part.length, 'shared')))).toEqual([]);
  });

  it('rejects a batch in which any one byte after the length has changed', () => {
    const units = new UnitBuffer(PROTOCOL.max, new BatchSealer(KEY));
    units.append(1, Buffer.from('a message'));
    const batch = Buffer.concat(units.drain());
    for (let at = 4; at < batch.length; at += 1) {
      const reader = new Reader(new BatchOpener(KEY));
      reader.receive(Buffer.from(batch).fill(batch[at]! ^ 1, at, at + 1), false);
      expect([reader.units, reader.faults], `byte ${at}`).toEqual([[], [expect.any(ForgedBatchError)]]);
    }
  });

  it('rejects an oversized batch before allocating memory for it', () => {
    const reader = new Reader(new BatchOpener(KEY));
    const header = Buffer.alloc(5);
    header.writeUInt32LE(MAX_BATCH_BYTES + 1, 0);
    reader.receive(header, false);
    expect(reader.faults).toHaveLength(1);
  });
});
