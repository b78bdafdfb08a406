import { describe, expect, it } from 'vitest';
import { EMPTY, withItem } from '../../e2e/apps/history/version.js';
import { anomaliesOf, type AnomalyKind, type Guarantee, violationsOf } from './support/checker.js';
import type { Call, History, Loss } from './support/history.js';

type Span = readonly [start: number, end: number];

function read([start, end]: Span, seen: readonly number[]): Call {
  return { name: 'list', pattern: 'read', node: 'a', start, end, reply: seen.reduce(withItem, EMPTY) };
}

/** Returns an acknowledged write of the last item in `result`. */
function write(span: Span, result: readonly number[], key?: string): Call {
  return { ...read(span, result), pattern: 'append', item: result.at(-1)!, ...(key && { key }) };
}

function failed([start, end]: Span, item: number, error: string, key?: string): Call {
  return { name: 'list', pattern: 'append', node: 'a', start, end, item, error, ...(key && { key }) };
}

function historyOf(calls: readonly Call[], list: readonly number[], losses: readonly Loss[] = []): History {
  return { calls, finals: { list }, losses };
}

const TIMEOUT = 'ERR_SWARM_CALL_TIMEOUT';
const REJECTED = 'ERR_SWARM_MAILBOX_FULL';

type Case = readonly [title: string, calls: readonly Call[], final: readonly number[]];

// prettier-ignore
it.each<Case>([
  ['sequential calls', [read([0, 1], []), write([2, 3], [1]), read([4, 5], [1]), write([6, 7], [1, 2])], [1, 2]],
  ['overlapping writes in either order', [write([0, 3], [2, 1]), write([1, 2], [2])], [2, 1]],
  ['an older read that overlaps a write', [write([0, 2], [1]), read([1, 3], [])], [1]],
  ['a failed write that was applied late', [failed([0, 1], 1, TIMEOUT), write([2, 3], [2]), read([4, 5], [2, 1])], [2, 1]],
  ['a failed write that was never applied', [failed([0, 1], 1, TIMEOUT)], []],
  ["a key's repeat that returns the first reply", [write([0, 1], [1], 'k'), write([2, 3], [1, 2]), write([4, 5], [1], 'k')], [1, 2]],
  ["a key's repeat that returns a lost reply", [failed([0, 1], 1, TIMEOUT, 'k'), write([2, 3], [1, 2]), write([4, 5], [1], 'k')], [1, 2]],
  ['a key that was rejected only once', [failed([0, 1], 1, REJECTED, 'k'), failed([2, 3], 1, TIMEOUT, 'k')], [1]],
])('accepts %s', (_title, calls, final) => {
  expect(anomaliesOf(historyOf(calls, final))).toEqual([]);
});

// prettier-ignore
it.each<readonly [...Case, kinds: readonly AnomalyKind[]]>([
  ['a missing write', [write([0, 1], [1])], [], ['lost-write']],
  ['a write that another one replaced', [write([0, 1], [1]), write([2, 3], [2])], [2], ['lost-write']],
  ['a write whose predecessor was replaced', [failed([0, 1], 1, TIMEOUT), failed([0, 1], 3, TIMEOUT), write([2, 3], [1, 2])], [3, 2], ['lost-write']],
  ["a write that got another write's reply", [write([0, 3], [1]), { ...write([1, 2], [1]), item: 2 }], [1], ['lost-write']],
  ['a key with two replies', [write([0, 1], [1], 'k'), failed([2, 3], 2, TIMEOUT), write([4, 5], [2, 1], 'k')], [2, 1], ['lost-write']],
  ['a read of a change that was undone', [failed([0, 3], 1, TIMEOUT), read([1, 2], [1])], [], ['lost-read']],
  ['a retry that was applied again', [write([0, 1], [1, 1])], [1, 1], ['doubled']],
  ['a failed write that was applied twice', [failed([0, 1], 1, TIMEOUT)], [1, 1], ['doubled']],
  ['an item that nobody sent', [read([0, 1], [])], [1], ['phantom']],
  ['a rejected write that was applied', [failed([0, 1], 1, REJECTED)], [1], ['phantom']],
  ['a write that overtook an acknowledged one', [write([0, 1], [2, 1]), write([2, 3], [2])], [2, 1], ['reordered']],
  ['a write that was read before it started', [read([0, 1], [1]), write([2, 3], [1])], [1], ['reordered']],
  ['a read that misses an acknowledged write', [write([0, 1], [1]), read([2, 3], [])], [1], ['stale-read']],
  ['a read that misses what another read saw', [write([0, 9], [1]), read([1, 2], [1]), read([3, 4], [])], [1], ['stale-read']],
  ['consecutive stale reads', [write([0, 1], [1]), read([2, 3], []), read([4, 5], [])], [1], ['stale-read', 'stale-read']],
])('finds %s', (_title, calls, final, kinds) => {
  // Calls are recorded as they end, so the checker must not depend on their order.
  for (const order of [calls, calls.toReversed()])
    expect(anomaliesOf(historyOf(order, final)).map(({ kind }) => kind)).toEqual(kinds);
});

it('checks each worker against its own list', () => {
  const calls = [write([0, 1], [1]), { ...read([2, 3], []), name: 'other' }];
  expect(anomaliesOf({ calls, finals: { list: [1], other: [] }, losses: [] })).toEqual([]);
});

it('throws if a worker has no final list', () => {
  expect(() => anomaliesOf({ calls: [read([0, 1], [])], finals: {}, losses: [] })).toThrow('"list"');
});

describe('a guarantee', () => {
  const GUARANTEES: readonly Guarantee[] = ['linearizable', 'durable', 'losses are reported'];
  const allowing = (history: History): Guarantee[] =>
    GUARANTEES.filter((guarantee) => violationsOf(history, guarantee).length === 0);
  const lost = [write([2, 3], [1]), read([4, 5], [1])];

  it('allows a stale read unless it is linearizable', () => {
    const history = historyOf([write([0, 1], [1]), read([2, 3], [])], [1]);
    expect(allowing(history)).toEqual(['durable', 'losses are reported']);
  });

  it('allows a reported loss only if it promises no more than reports', () => {
    expect(allowing(historyOf(lost, [], [{ name: 'list', at: 6 }]))).toEqual(['losses are reported']);
  });

  it.each<[string, Loss[]]>([
    ['no report', []],
    ['a report for another worker', [{ name: 'other', at: 6 }]],
    ['a report that predates the calls', [{ name: 'list', at: 1 }]],
  ])('never allows a loss with %s', (_title, losses) => {
    expect(allowing(historyOf(lost, [], losses))).toEqual([]);
  });

  it('never allows a doubled write', () => {
    expect(allowing(historyOf([write([0, 1], [1])], [1, 1], [{ name: 'list', at: 6 }]))).toEqual([]);
  });
});
