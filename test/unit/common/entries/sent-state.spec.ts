import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  COLLECTIONS,
  deltaOf,
  EntryLog,
  fullStateOf,
  headOf,
  splitEntries,
  toPlainForm,
} from '../../../../lib/common/entries/index.js';
import { createPayloadCodec } from '../../../../lib/common/payload/payload-codec.js';
import { bytesOf, type StateBytes } from '../../../../lib/common/payload/state-bytes.js';

const codec = createPayloadCodec({ refs: { describe: () => undefined, make: () => ({}) } });
const encode = (value: unknown) =>
  codec.encode(value, { root: 'value', instances: 'refuse', maxBytes: Infinity });
const hexOf = (state: StateBytes) => Buffer.from(bytesOf(state)).toString('hex');

function sampleState() {
  const log = new EntryLog();
  log.put({ id: 1, field: 'm', key: encode('k'), value: encode(true) });
  log.put({ id: 300, field: 'l', key: undefined, value: encode(7) });
  log.delete(1);
  return { head: encode({}), records: log.records, liveBytes: 7 };
}

describe('a sent state', () => {
  it('has the bytes that protocol 7 defines', () => {
    const records = ['0106016d02816bc3', 'ac0204016c0007', '0100'].join('');
    expect(hexOf(fullStateOf(sampleState(), Infinity))).toBe(`fe0701a0${records}`);
    expect(hexOf(deltaOf(sampleState(), 129))).toBe(`fd81010701a0${records}`);
  });

  it('has only the live records if the log exceeds the limit', () => {
    expect(hexOf(fullStateOf(sampleState(), 10))).toBe('fe0701a0ac0204016c0007');
  });

  it('is either applied or rejected with a TypeError, whatever its bytes are', () => {
    fc.assert(
      fc.property(fc.constantFrom(0xfd, 0xfe), fc.uint8Array({ maxLength: 20, max: 130 }), (tag, rest) => {
        const log = new EntryLog();
        try {
          log.append(splitEntries(Uint8Array.of(tag, ...rest)).records);
        } catch (error) {
          expect([error instanceof TypeError, log.length]).toEqual([true, 0]);
        }
      }),
    );
  });
});

describe('the plain form', () => {
  it.each([0, 15, 16, 200])('equals a Map and an array with %i entries, beside as many fields', (size) => {
    const list = Array.from({ length: size }, (_, index) => (index === 1 ? undefined : { index }));
    const map = new Map(list.map((value, index) => [size - index, value]));
    const others = Object.fromEntries(list.map((value, index) => [`field${index}`, value]));
    const log = new EntryLog();
    let id = 0;
    for (const value of list) log.put({ id: ++id, field: 'list', key: undefined, value: encode(value) });
    for (const [key, value] of map)
      log.put({ id: ++id, field: 'map', key: encode(key), value: encode(value) });
    const fields = { list: { kind: 'list', size }, map: { kind: 'map', size } };
    const head = encode({ ...others, [COLLECTIONS]: { changes: id, fields } });
    const full = fullStateOf({ head, records: log.records, liveBytes: log.length }, Infinity);
    const plain = codec.decode(bytesOf(toPlainForm(codec, full))) as { map: typeof map };
    expect([plain, [...plain.map.keys()]]).toStrictEqual([{ ...others, list, map }, [...map.keys()]]);
    expect(hexOf(headOf(bytesOf(full)))).toBe(hexOf(head));
  });
});
