import { expect, it } from 'vitest';
import { RecentCasts } from '../../../../lib/kernel/messaging/recent-casts.js';

it('remembers at most 100,000 names, and at least the latest 50,000', () => {
  const target = { replied() {} };
  const casts = new RecentCasts({ after() {} } as never, 5_000, () => target);
  for (let serial = 1; serial <= 100_001; serial++) casts.add(`w${serial}`, serial, {} as never);
  const targets = [50_000, 50_001, 100_001].map((serial) => casts.targetOf(`w${serial}`, serial));
  expect(targets).toEqual([undefined, target, target]);
});
