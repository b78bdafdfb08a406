import { expect, it } from 'vitest';
import { Activity } from '../../../lib/dashboard/activity.js';
import { LatestErrors } from '../../../lib/nest/monitoring/call-errors.js';
import { reportOf } from './support.js';

const { activity } = reportOf();
const FAILURE = { at: 1, name: 'a', type: 'Lamp', pattern: 'pay', code: 'Error' };

it('sorts the busiest workers by their rate, although a new node has counted for less time', () => {
  const busy = (name: string, messages: number, periodMs: number) => ({
    ...activity,
    periodMs,
    busiest: [{ name, type: 'Lamp', messages, failures: 0, meanMs: 1, maxMs: 1 }],
  });
  const { busiest } = new Activity([busy('old', 120, 60_000), busy('new', 50, 5_000)]).view();
  expect(busiest.map(({ perSecond }) => perSecond)).toEqual([10, 2]);
});

it("adds up only equal errors from the nodes' reports", () => {
  const reports = Array.from(['down', 'down', 'invalid'], (message) => ({
    ...activity,
    errors: [{ ...FAILURE, count: 2, message }],
  }));
  expect(new Activity(reports).view().errors).toMatchObject([
    { message: 'down', count: 4 },
    { message: 'invalid', count: 2 },
  ]);
});

it("keeps other workers' errors while one worker's all differ", () => {
  const errors = new LatestErrors();
  errors.add({ ...FAILURE, name: 'b' }, new Error('down'));
  for (let id = 0; id < 100; id++) errors.add(FAILURE, new Error(`no order ${id}`));
  expect(errors.list().map(({ name }) => name)).toEqual([...'aaaaab']);
});
