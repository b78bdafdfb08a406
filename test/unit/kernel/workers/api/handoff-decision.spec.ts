import { describe, expect, it } from 'vitest';
import {
  HandoffDecision,
  ignore,
  readDecision,
  restart,
  resume,
} from '../../../../../lib/kernel/workers/api/handoff-decision.js';

describe('HandoffDecision', () => {
  it('is recognized only if resume(), restart(), or ignore() created it', () => {
    expect(readDecision(resume({ total: 1 }))).toEqual({ kind: 'resume', state: { total: 1 } });
    expect(readDecision(resume(undefined))).toEqual({ kind: 'resume', state: undefined });
    expect(readDecision(restart())).toEqual({ kind: 'restart' });
    expect(readDecision(ignore())).toEqual({ kind: 'ignore' });
    class Own extends HandoffDecision<number> {
      readonly kind = 'resume';
      constructor() {
        super(1);
      }
    }
    for (const junk of [undefined, null, 'restart', { kind: 'restart' }, resume, new Own(), [restart()]]) {
      expect(readDecision(junk)).toBeUndefined();
    }
  });

  it('is the base class of all three decisions', () => {
    expect([resume(1), restart(), ignore()].every((decision) => decision instanceof HandoffDecision)).toBe(
      true,
    );
  });
});
