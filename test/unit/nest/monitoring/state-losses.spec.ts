import { expect, it } from 'vitest';
import { EventSummaries } from '../../../../lib/nest/monitoring/event-summaries.js';
import { FailureCounts } from '../../../../lib/nest/monitoring/failure-counts.js';

it('keeps a certain loss apart from a burst of possible ones', () => {
  const [counts, summaries] = [new FailureCounts(), new EventSummaries()];
  for (const certain of [false, true, false]) {
    const event = { type: 'state-lost', at: 1, name: 'lamp', workerType: 'Lamp', certain } as const;
    counts.add(event);
    summaries.add(event);
  }
  expect(counts.stateLosses).toEqual({ certain: 1, possible: 2 });
  expect(summaries.since(0, 10)).toMatchObject([
    { count: 2, event: { certain: false } },
    { count: 1, event: { certain: true } },
  ]);
});
