import { expect, it } from 'vitest';
import {
  afterChange,
  afterWrite,
  START,
} from '../../../../../lib/kernel/workers/outbox/projection-position.js';

it.each([1_000, undefined])(
  "doesn't count an earlier rebuild's page toward a new one (last ID: %s)",
  (lastId) => {
    const change = { digest: 'a', keys: 'all', now: 0 } as const;
    const read = afterChange(START, { ...change, version: 1 });
    const restarted = afterChange(read, { ...change, version: 2 });
    expect(afterWrite(restarted, read, 0, lastId)).toMatchObject({
      written: 0,
      rebuild: { from: 2, afterId: 0 },
    });
  },
);
