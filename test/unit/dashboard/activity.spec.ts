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
  for (let id = 0; id < 100; id++) errors.add(FAILURE, new Error(`no order ${'x'.repeat(id)}`));
  expect(errors.list().map(({ name }) => name)).toEqual([...'aaaaab']);
});

it("groups the errors that differ only in IDs, and keeps other workers' errors", () => {
  const errors = new LatestErrors();
  errors.add({ ...FAILURE, name: 'b' }, new Error('status 500'));
  errors.add({ ...FAILURE, name: 'b' }, new Error('status 404'));
  for (let id = 0; id < 100; id++)
    errors.add({ ...FAILURE, at: 2 + id, name: `user-${id}` }, new Error(`user ${id} missing`));
  const seen = new Activity([{ ...activity, errors: errors.list() }]);
  expect(seen.view().errors).toMatchObject([
    { name: 'user-99', message: 'user 99 missing', count: 100, hasOthers: true },
    { name: 'b', message: 'status 404', count: 1 },
    { name: 'b', message: 'status 500', count: 1 },
  ]);
  for (const id of [80, 99])
    expect(seen.errorsOf(`user-${id}`)).toMatchObject([{ message: `user ${id} missing`, count: 1 }]);
  expect(errors.list()).toHaveLength(40);
});

it('keeps the latest 20 kinds of errors', () => {
  const errors = new LatestErrors();
  const names = Array.from({ length: 30 }, (_, index) => 'x'.repeat(index + 1));
  for (const name of names) errors.add({ ...FAILURE, name, pattern: name }, new Error('down'));
  expect(errors.list().map(({ name }) => name)).toEqual(names.slice(10).toReversed());
});
