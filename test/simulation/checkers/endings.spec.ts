import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../lib/common/runtime/virtual-runtime.js';
import {
  describeAnomaly,
  endingAnomaliesOf,
  type EndingAnomalyKind,
} from '../../support/endings/endings.checker.js';
import {
  type List,
  type ListOperation,
  NO_LIST,
  type OperationKind,
} from '../../support/endings/operation.interface.js';
import { checkLinearizability } from '../../support/linearizability/linearizability.checker.js';
import type { SequentialModel } from '../../support/linearizability/sequential-model.interface.js';

type Step = Omit<ListOperation, 'name' | 'node' | 'start' | 'end'> & {
  readonly span?: readonly [number, number];
};

const a = (...items: number[]): List => ({ incarnation: 'a', items });
const b = (...items: number[]): List => ({ incarnation: 'b', items });
const c = (...items: number[]): List => ({ incarnation: 'c', items });
const read = (reply = NO_LIST): Step => ({ kind: 'read', reply });
const final = (reply = NO_LIST): Step => ({ ...read(reply), isFinal: true });
const write = (reply: List, kind: OperationKind = 'append'): Step => ({
  kind,
  item: reply.items.at(-1),
  reply,
});
const unregister = (reply = true): Step => ({ kind: 'unregister', reply });
const stop = (reply = NO_LIST): Step => ({ kind: 'stop', reply });
const failed = (kind: OperationKind, item?: number): Step => ({ kind, item, error: 'timeout' });
const rejected = (kind: OperationKind, item?: number): Step => ({ ...failed(kind, item), isRejected: true });
/** Makes a step overlap all others. */
const slow = (step: Step): Step => ({ ...step, span: [0, 1_000] });

function historyOf(steps: readonly Step[]): ListOperation[] {
  return steps.map(({ span, ...step }, index) => {
    const [start, end] = span ?? [10 * index, 10 * index + 5];
    return { name: 'list', node: 'n', start, end, ...step };
  });
}

function kindsIn(history: readonly ListOperation[], allowsStaleReads = false): EndingAnomalyKind[] {
  return endingAnomaliesOf(history, { allowsStaleReads }).map(({ kind }) => kind);
}

describe.each([false, true])('the check of endings (stale reads: %s)', (allowsStaleReads) => {
  // prettier-ignore
  it.each<[string, Step[]]>([
    ['a recreated worker', [write(a(1)), unregister(), read(), write(b(2)), write(b(2, 3), 'stop'), final()]],
    ['a stop() without a change', [write(a(1)), stop(a(1)), stop(), write(b(2))]],
    ['a write that a concurrent ending removed', [slow(unregister()), write(a(1)), final()]],
    ['a write that followed a concurrent ending', [slow(unregister()), write(a(1)), final(a(1))]],
    ['a failed ending that took effect late', [failed('unregister'), write(a(1)), final()]],
    ['a failed ending that never took effect', [write(a(1)), failed('stop', 2), final(a(1))]],
    ['a failed write that reached the next incarnation', [write(a(1)), failed('append', 2), unregister(), final(b(2))]],
    ['a key that was repeated after an ending', [write(a(1)), unregister(), write(b(1))]],
    ["a key's repeat that returns the first reply", [write(a(1)), write(a(1, 2)), write(a(1))]],
    ['two losses that need the endings in the other order', [slow(unregister()), write(a(1)), unregister(), write(b(2)), final()]],
    ['a reminder that ended its worker', [write(a(1), 'stopLater'), write(a(1, 2)), final()]],
    ['a reminder that a failed call has set', [write(a(1)), failed('stopLater', 2), final()]],
    ['a finished task', [write(a(1), 'startTask'), write(a(1, 2)), final(a(1, 2, -1))]],
    ['a task that ended with its worker', [write(a(1), 'startTask'), unregister(), final()]],
  ])('accepts %s', (_title, steps) => {
    expect(kindsIn(historyOf(steps), allowsStaleReads)).toEqual([]);
  });

  // prettier-ignore
  it.each<[string, Step[], EndingAnomalyKind[]]>([
    ['a write lost to an earlier ending', [write(a(1)), unregister(), write(b(2)), final()], ['erased']],
    ['a write lost to an ending that came too late', [write(a(1)), write(b(2)), failed('unregister')], ['erased']],
    ['a failed ending that took effect twice', [write(a(1)), failed('unregister'), write(b(2)), write(c(3))], ['erased']],
    ['a rejected stop() that took effect', [write(a(1)), rejected('stop'), final()], ['erased']],
    ['an unregister() that denies its effect', [write(a(1)), slow(unregister(false)), final()], ['erased']],
    ['a retried stop() that ended two workers', [write(a(1)), write(b(2), 'stop')], ['erased']],
    ['a reminder that ended the next worker', [write(a(1), 'stopLater'), write(b(2)), final()], ['erased']],
    ['data that returns after unregister()', [write(a(1)), unregister(), final(a(1))], ['returned']],
    ['data that replaces the next worker', [write(a(1)), slow(unregister()), write(b(2), 'stop'), write(a(1, 3))], ['returned']],
    ['a failed write on top of ended data', [write(a(1)), unregister(), failed('append', 2), read(a(1, 2))], ['returned']],
    ['data that returns after stop()', [write(a(1)), stop(a(1)), final(a(1))], ['returned']],
    ['a write on top of the change of a stop()', [failed('stop', 1), write(a(1, 2))], ['returned']],
    ['a write in two incarnations', [slow(write(a(1))), unregister(), final(b(1))], ['reapplied']],
    ['a failed write in two incarnations', [failed('append', 1), read(a(1)), unregister(), read(b(1))], ['reapplied']],
    ['a key that was applied twice in one incarnation', [write(a(1)), write(a(1, 1))], ['doubled']],
    ['a rejected write', [rejected('append', 1), read(a(1))], ['phantom']],
    ['a write lost within an incarnation', [write(a(1)), write(a(1, 2)), write(a(1, 3)), final(a(1, 3))], ['lost-write']],
    ['a reminder that never ended its worker', [write(a(1), 'stopLater'), final(a(1))], ['unfinished']],
    ['a stop() of which only the change was saved', [failed('stop', 1), final(a(1))], ['unfinished']],
    ['a task that never finished', [write(a(1), 'startTask'), final(a(1))], ['unfinished']],
    ['a task that appended twice', [write(a(1), 'startTask'), final(a(1, -1, -1))], ['doubled']],
    ['a task that appended to the next worker', [write(a(1), 'startTask'), unregister(), final(b(-1))], ['reapplied']],
  ])('finds %s', (_title, steps, kinds) => {
    const history = historyOf(steps);
    for (const order of [history, history.toReversed()]) expect(kindsIn(order, allowsStaleReads)).toEqual(kinds);
  });
});

// prettier-ignore
it.each<[string, Step[], EndingAnomalyKind]>([
  ['an older version', [write(a(1)), write(a(1, 2)), read(a(1))], 'stale-read'],
  ['an ended worker', [write(a(1)), unregister(), read(a(1))], 'returned'],
  ['no worker', [write(a(1)), read(), final(a(1))], 'returned'],
  ['no worker, by unregister()', [write(a(1)), unregister(false), final(a(1))], 'returned'],
  ['an ended worker, by stop()', [write(a(1)), stop(a(1)), slow(stop(a(1)))], 'returned'],
  ['an older version, by stop()', [write(a(1)), write(a(1, 2)), stop(a(1)), final()], 'stale-read'],
])('accepts a read of %s only if reads may be stale', (_title, steps, kind) => {
  expect(kindsIn(historyOf(steps))).toContain(kind);
  expect(kindsIn(historyOf(steps), true)).toEqual([]);
});

it('reports the operations that show an anomaly', () => {
  const history = historyOf([write(a(1)), unregister(), write(b(2)), final()]);
  expect(endingAnomaliesOf(history, { allowsStaleReads: false }).map(describeAnomaly)).toEqual([
    [
      'erased in "list": b[2] is gone, but no ending is left that can have removed it',
      'unregister() through n at 10-15 -> true',
      'append(2) through n at 20-25 -> b[2]',
      'read() through n at 30-35 -> []',
    ].join('\n    '),
  ]);
});

describe('a random history', () => {
  /** The model as a state machine, for the general search. An incarnation is named after its first item. */
  const MODEL: SequentialModel<readonly number[], ListOperation, List | boolean> = {
    initial: [],
    key: (items) => items.join(),
    step(before, { kind, item }, reply) {
      const items = item === undefined ? before : [...before, item];
      if (reply === false) return items.length === 0 ? [items] : [];
      if (typeof reply === 'object' && reply.items.join() !== items.join()) return [];
      return [kind === 'stop' || kind === 'unregister' ? [] : items];
    },
  };

  /** Returns a correct history, except that each call has an `error` chance to run on the wrong list. */
  function randomHistory(seed: number, length: number, error: number): ListOperation[] {
    const random = seededRandom(seed);
    const anyOf = <T>(values: readonly T[]): T => values[Math.floor(random() * values.length)]!;
    const versions: Array<readonly number[]> = [[]];
    return Array.from({ length }, (_, index) => {
      const kind = anyOf<OperationKind>(['append', 'append', 'append', 'read', 'read', 'unregister', 'stop']);
      const item = kind === 'append' ? index + 1 : undefined;
      const before = random() < error ? anyOf([...versions.slice(-4), []]) : versions.at(-1)!;
      const items = item === undefined ? before : [...before, item];
      const reply = kind === 'unregister' ? items.length > 0 : { incarnation: items[0]?.toString(), items };
      const hasFailed = random() < 0.15;
      if (!hasFailed || random() < 0.5) versions.push(kind === 'append' || kind === 'read' ? items : []);
      const span = { start: index - 4 * random() ** 2, end: index + 4 * random() ** 2 };
      return { name: 'list', node: 'n', kind, item, ...span, reply: hasFailed ? undefined : reply };
    });
  }

  it('is rejected only if a search of all orders rejects it, and almost always then', () => {
    let violations = 0;
    let missed = 0;
    for (let seed = 1; seed <= 2_000; seed++) {
      const history = randomHistory(seed, 12, 0.15);
      const operations = history.map((input, id) => {
        const { start: invokedAt, end, reply: output } = input;
        return {
          id,
          client: 'n',
          input,
          output,
          invokedAt,
          returnedAt: output === undefined ? undefined : end,
        };
      });
      if (checkLinearizability(operations, MODEL).verdict === 'linearizable') {
        expect(kindsIn(history), `seed ${seed}`).toEqual([]);
        continue;
      }
      violations++;
      if (kindsIn(history).length === 0) missed++;
    }
    expect(violations).toBeGreaterThan(400);
    expect(missed / violations).toBeLessThan(0.05);
  });

  it('is accepted if it has 50,000 correct calls', () => {
    expect(kindsIn(randomHistory(1, 50_000, 0))).toEqual([]);
  });
});
