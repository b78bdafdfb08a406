// A callback that must be synchronous returns a promise that rejects. An unhandled rejection fails the run.
import { runInNewContext } from 'node:vm';
import { describe, expect, it, vi } from 'vitest';
import { guardedPlacement } from '../../../lib/kernel/distribution/guarded-placement.js';
import { keyScopeOf } from '../../../lib/kernel/workers/deduplication/idempotency-key.js';

describe.each<[string, () => never]>([
  ['this realm', () => Promise.reject(new Error('late')) as never],
  ['another realm, as under Jest', () => runInNewContext('Promise.reject(new Error("late"))') as never],
])('with a promise of %s', (_, reject) => {
  it('rejects an idempotency scope', () => {
    expect(() => keyScopeOf({ type: 'Cart', idempotency: { scope: reject } } as never)).toThrow(
      "can't be async",
    );
  });

  it.each([
    ['place', reject],
    ['nodeFor', () => ({ nodeFor: reject })],
  ])("reports a strategy's %s()", (__, place) => {
    const report = vi.fn();
    expect(
      guardedPlacement({ place } as never, [{ id: 'a' } as never], report).nodeFor('cart'),
    ).toBeUndefined();
    expect(report).toHaveBeenCalledOnce();
  });
});
