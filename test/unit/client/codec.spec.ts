import { expect, it } from 'vitest';
import { encode, fromTagged } from '../../../lib/client/codec.js';

const copyOf = (value: unknown): unknown => fromTagged(JSON.parse(encode(value, 8)), 8);

it('writes the tags of the client protocol', () => {
  const value = [
    undefined,
    NaN,
    12n,
    new Date(5),
    ['$'],
    new Set([1]),
    new Map([[1, [2]]]),
    Buffer.from('a'),
  ];
  expect(encode(value, 8)).toBe(
    '[["$u"],["$n","NaN"],["$i","12"],["$d","5"],["$a",["$"]],["$s",[1]],["$m",[1,[2]]],["$b","Uint8Array","YQ=="]]',
  );
});

it('sends no more of another object than JSON would', () => {
  const error = Object.assign(new Error('internal'), { code: 1 });
  expect(copyOf([error, new URL('https://example.com')])).toEqual([{ code: 1 }, 'https://example.com/']);
});

it("rejects what it can't send", () => {
  const circular: unknown[] = [];
  circular.push(circular);
  for (const value of [circular, () => {}, Symbol(), JSON.parse('{"__proto__":1}'), 10n ** 1_024n])
    expect(() => encode(value, 8)).toThrow(TypeError);
});

it("rejects a typed array that nodes can't send", () => {
  // Node.js 22 lacks the class.
  const halves = Object.defineProperty(new Uint16Array(1), Symbol.toStringTag, { value: 'Float16Array' });
  expect(() => encode(halves, 8)).toThrow('a Float16Array cannot be serialized');
});
