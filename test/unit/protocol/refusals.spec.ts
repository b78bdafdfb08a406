import { expect, it } from 'vitest';
import { decodeRefusal } from '../../../lib/protocol/refusals.js';

// These are the texts that other nodes send.
it.each([
  ['refused', 'the target is short of memory', 'should-sleep'],
  ['failed', '"a" failed to start: the store has a different registration with the same name', 'name-taken'],
  ['failed', "this node's code can't read its state: it has version 2", 'unreadable'],
  ['failed', `"b" failed to start: this node's code can't read its state: it has version 2`, undefined],
  ['failed', 'the target is short of memory', undefined],
  ['failed', '"a" failed to start: n@h:1 is out of memory (95%)', 'out-of-memory'],
  ['failed', '"b" failed to start: n@h:1 is out of memory (95%)', undefined],
  ['refused', 'it was unregistered', undefined],
] as const)('decodes a move that is %s with: %s', (outcome, reason, kind) => {
  expect(decodeRefusal(outcome, reason, 'a', 'n@h:1')?.kind).toBe(kind);
});
