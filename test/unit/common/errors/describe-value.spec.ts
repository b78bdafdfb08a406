import { describe, expect, it } from 'vitest';
import { describeValue } from '../../../../lib/common/errors/describe-value.js';
import { indescribable } from '../../../support/indescribable.js';

describe('describeValue', () => {
  it.each([
    ['text "quoted"', '"text \\"quoted\\""'],
    ['two\nlines', '"two\\nlines"'],
    ['10.0.0.6\u200B', '"10.0.0.6\\u200b"'],
    [5, '5'],
    [5n, '5n'],
    [Number.NaN, 'NaN'],
    [Symbol('s'), 'Symbol(s)'],
    [undefined, 'undefined'],
    [null, 'null'],
    [[1, 2], 'an array'],
    [new Map(), 'a Map'],
    [new Set(), 'a Set'],
    [{ a: 1 }, 'an object'],
    [Object.create(null), 'an object'],
    [/^api/, '/^api/'],
    [function ring() {}, 'the function ring'],
    [() => undefined, 'the function (anonymous)'],
  ])('describes %o', (value, text) => {
    expect(describeValue(value)).toBe(text);
  });

  it('truncates long values', () => {
    expect(describeValue('x'.repeat(1_000))).toBe(`"${'x'.repeat(64)}…"`);
    expect(describeValue(new RegExp('x'.repeat(1_000)))).toBe(`/${'x'.repeat(63)}…`);
  });

  it.each(Object.entries(indescribable()))('does not throw when %s cannot be read', (_, value) => {
    expect(typeof describeValue(value)).toBe('string');
  });

  it("falls back to a placeholder if a function's name getter throws", () => {
    const nameless = Object.defineProperty(() => undefined, 'name', { get: () => { throw new Error('no'); } }); // prettier-ignore
    expect(describeValue(nameless)).toBe('something that cannot be described');
  });
});
