import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { createPayloadCodec } from '../../../lib/common/payload/payload-codec.js';
import {
  columnsOfState,
  RECORDS,
  REMINDERS,
  stateOfColumns,
} from '../../../lib/stores/json/state-columns.js';
import { fromReadable, toReadable } from '../../../lib/stores/json/readable-payload.js';

class Ref {
  constructor(
    readonly name: string,
    readonly type: string,
  ) {}
}
const codec = createPayloadCodec({
  refs: {
    describe: (value) => (value instanceof Ref ? value : undefined),
    make: (name, type) => new Ref(name, type),
  },
});
const encoded = (value: unknown) =>
  codec.encode(value, { root: 'state', instances: 'refuse', maxBytes: Infinity });

it('round-trips any value to the same bytes', () => {
  const values = fc.anything({
    key: fc.oneof(fc.string(), fc.constantFrom('$date', '$payload', '\0', '10', 'a')),
    values: [
      ...[fc.boolean(), fc.integer(), fc.double(), fc.bigInt(), fc.constant(null), fc.constant(undefined)],
      fc.string({ unit: 'binary' }),
      fc.string({ unit: fc.constantFrom('\0', '\ud800', '\udc00', '"', 'é') }),
      fc.date({ noInvalidDate: false }),
      fc.constant(new Ref('lamp', 'Lamp')),
      fc.constant(new TypeError('broken')),
    ],
    withMap: true,
    withSet: true,
    withTypedArray: true,
  });
  fc.assert(
    fc.property(values, (value) => {
      let bytes: Uint8Array;
      try {
        bytes = encoded(value);
      } catch {
        return; // Skip values that can't be serialized, such as objects with a "__proto__" key.
      }
      const text = toReadable(bytes);
      expect(Buffer.from(fromReadable(text))).toEqual(Buffer.from(bytes));
      // PostgreSQL rejects NUL characters and lone surrogates.
      expect(text).not.toMatch(/\\u0000|\\ud[89a-f]/);
    }),
    { numRuns: 300, seed: 1 },
  );
});

it('writes JSON values as is, and tags other values in place', () => {
  const state = {
    order: { lines: [{ id: 1 }], at: new Date(0) },
    seen: new Set([1]),
    price: 1.5,
    note: null,
  };
  expect(JSON.parse(toReadable(encoded(state)))).toEqual({
    order: { lines: [{ id: 1 }], at: { $date: '1970-01-01T00:00:00.000Z' } },
    seen: { $payload: Buffer.from(encoded(state.seen)).toString('base64') },
    price: 1.5,
    note: null,
  });
});

it('writes the same text as JSON.stringify for JSON values', () => {
  const text = fc.string({
    unit: fc.constantFrom('a', 'é', '😀', '"', '\\', '\n', '\x1f', '\x7f', '\u2028', '$'),
    maxLength: 50,
  });
  const scalar = fc.oneof(
    text,
    fc.integer(),
    fc.integer({ min: -40_000, max: 40_000 }),
    fc.float({ min: 1, noDefaultInfinity: true, noNaN: true }),
    fc.boolean(),
    fc.constant(null),
  );
  const line = fc.record(
    { id: scalar, 'n"é': fc.array(fc.record({ $dates: scalar })) },
    { noNullPrototype: true },
  );
  const values = fc.oneof(
    scalar,
    fc.array(fc.oneof(line, scalar), { maxLength: 40, size: 'max' }),
    fc.dictionary(text, line, { maxKeys: 20, size: 'max' }),
  );
  fc.assert(
    fc.property(values, (value) => void expect(toReadable(encoded(value))).toBe(JSON.stringify(value))),
    { numRuns: 100, seed: 1 },
  );
});

it('round-trips array items that share keys which JSON text must not have', () => {
  for (const key of ['$date', '$payload', '\0', '\ud800']) {
    const bytes = encoded({ items: [{ id: 1, [key]: 'a' }, { id: 2, [key]: 'b' }, 3] });
    expect(Buffer.from(fromReadable(toReadable(bytes)))).toEqual(Buffer.from(bytes));
  }
});

it.each([0, 15, 16, 200])('splits the reminders and records off a state with %i fields', (count) => {
  const value = [{ a: new Map([[1, [{ b: 1n }, { b: REMINDERS }]]]) }, { a: new Error('x') }];
  const fields = Object.fromEntries(
    Array.from({ length: count }, (_, at) => [at === 3 ? '$date' : `field${at}`, value]),
  );
  const reminders = [{ pattern: 'close', key: '', due: new Date(5), data: undefined, failures: 0 }];
  const bytes = encoded({ ...fields, [REMINDERS]: reminders, [RECORDS]: Buffer.from('records') });
  const columns = columnsOfState(bytes);
  expect(columns).toEqual({
    state: toReadable(encoded(fields)),
    reminders: toReadable(encoded(reminders)),
    dueAt: new Date(5),
    answers: '{"records":"cmVjb3Jkcw=="}',
  });
  expect(Buffer.from(stateOfColumns(columns.state, columns.reminders, columns.answers))).toEqual(
    Buffer.from(bytes),
  );
});

it('keeps every truncated or extended value as bytes', () => {
  const bytes = Buffer.from(
    encoded({
      [REMINDERS]: [],
      lines: [
        { at: new Date(0), text: 'x'.repeat(40) },
        { at: 1.5, text: new Set([1]) },
      ],
    }),
  );
  const damaged = [
    ...Array.from(bytes.keys(), (length) => bytes.subarray(0, length)),
    Buffer.concat([bytes, Buffer.of(0)]),
  ];
  for (const state of damaged)
    expect(JSON.parse(columnsOfState(state).state)).toEqual({ $payload: state.toString('base64') });
});

it("preserves bytes that can't be decoded", () => {
  const bytes = Buffer.of(0xff, 1, 2);
  expect(Buffer.from(fromReadable(toReadable(bytes)))).toEqual(bytes);
});

it.each(['', '{"a":', '{"a":{"$payload":"/w=="}}'])(
  'converts the corrupt text %j to bytes that fail to decode',
  (text) => {
    expect(() => codec.decode(fromReadable(text))).toThrow('payload');
  },
);
