import { describe, expect, it } from 'vitest';
import { InvalidNameError } from '../../../../../lib/common/errors/index.js';
import { assertName, nameProblem } from '../../../../../lib/kernel/workers/api/name-rules.js';

describe('name validation', () => {
  it.each(['a', 'device/1', 'ümläut 😀', 'x'.repeat(1024), '😀'.repeat(256), '__proto__'])(
    'accepts %j',
    (name) => {
      expect(nameProblem(name)).toBeUndefined();
    },
  );

  it.each([
    '',
    'a\ud800',
    '\udc00b',
    '\ud83d'.repeat(300),
    'a\nb',
    '\u0000',
    '\u009f',
    'x'.repeat(1025),
    'ä'.repeat(513),
    7,
    null,
    undefined,
    {},
    ['a'],
  ])('rejects %j', (name) => {
    expect(nameProblem(name)).toBeTypeOf('string');
    expect(() => assertName('the name', name)).toThrow(InvalidNameError);
  });
});
