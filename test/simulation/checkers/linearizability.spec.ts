import { describe, expect, it } from 'vitest';
import * as errors from '../../../lib/common/errors/index.js';
import { seededRandom } from '../../../lib/common/runtime/virtual-runtime.js';
import { isLinearizableByForce } from '../../support/linearizability/brute-force.checker.js';
import { OUTCOMES, outcomeOf } from '../../support/linearizability/error-outcome.js';
import { checkLinearizability } from '../../support/linearizability/linearizability.checker.js';
import { NameHistory } from '../../support/linearizability/name-history.js';
import { OperationRecorder } from '../../support/linearizability/operation.recorder.js';
import type { Operation } from '../../support/linearizability/operation.interface.js';
import type { SequentialModel } from '../../support/linearizability/sequential-model.interface.js';
import { trueHistory } from '../../support/linearizability/simulated-name.js';
import { VisitedConfigurations } from '../../support/linearizability/visited-configurations.js';
import {
  type NameInput,
  type NameOutput,
  workerNameModel,
} from '../../support/linearizability/worker-name.model.js';

type RegisterInput = { readonly write: number } | 'read';
type QueueInput = { readonly put: number } | 'take';
type NameOperation = Operation<NameInput, NameOutput>;

/** A register that holds one number. Writes return `null`. */
const registerModel: SequentialModel<number, RegisterInput, number | null> = {
  initial: 0,
  step: (value, input, output) => {
    if (input !== 'read') return [input.write];
    return output === undefined || output === value ? [value] : [];
  },
  key: String,
};

/** The register model with all optional hints that speed up the search. */
const quickRegisterModel: typeof registerModel = {
  ...registerModel,
  kind: (input) => JSON.stringify(input),
  isPure: (input) => input === 'read',
};

/** A FIFO queue. Puts, and takes from an empty queue, return `null`. */
const queueModel: SequentialModel<readonly number[], QueueInput, number | null> = {
  initial: [],
  step: (items, input, output) => {
    if (input !== 'take') return [[...items, input.put]];
    return output === undefined || output === (items[0] ?? null) ? [items.slice(1)] : [];
  },
  key: (items) => items.join(' '),
};

/** Placeholder for the return time of an operation that never returns. */
const NEVER = 0;
let lastId = 0;

/** Creates an operation. Without an output, it never returned, and `to` is ignored. */
function op<I, O>(from: number, to: number, input: I, output?: O): Operation<I, O> {
  const id = ++lastId;
  const returnedAt = output === undefined ? undefined : to;
  return { id, client: `c${id}`, invokedAt: from, returnedAt, input, output };
}

const write = (from: number, to: number, value: number) =>
  op<RegisterInput, number | null>(from, to, { write: value }, null);
const lostWrite = (from: number, value: number) =>
  op<RegisterInput, number | null>(from, NEVER, { write: value });
const read = (from: number, to: number, value: number) =>
  op<RegisterInput, number | null>(from, to, 'read', value);
const put = (from: number, to: number, value: number) =>
  op<QueueInput, number | null>(from, to, { put: value }, null);
const take = (from: number, to: number, value: number | null) =>
  op<QueueInput, number | null>(from, to, 'take', value);

const named = (kind: NameInput['kind']) => (from: number, to: number, output?: NameOutput['kind']) =>
  op<NameInput, NameOutput>(from, to, { kind }, output && ({ kind: output } as NameOutput));
const register = named('register');
const unregister = named('unregister');
const call = named('add');
const add = (from: number, to: number, fence: number, total: number): NameOperation =>
  op(from, to, { kind: 'add' }, { kind: 'answer', fence, total });
function verdictOf<S, I, O>(history: ReadonlyArray<Operation<I, O>>, model: SequentialModel<S, I, O>) {
  const { verdict } = checkLinearizability(history, model);
  // The verdict must not depend on the order of the input.
  expect(checkLinearizability(history.toReversed(), model).verdict).toBe(verdict);
  return verdict;
}

describe('the register model', () => {
  it.each([
    ['nothing', []],
    ['reads that follow their writes', [write(0, 1, 1), read(2, 3, 1), write(4, 5, 2), read(6, 7, 2)]],
    [
      'reads concurrent with a write that see the old value first',
      [write(0, 9, 1), read(1, 2, 0), read(3, 4, 1)],
    ],
    ['a read that returns at the instant a write starts', [read(0, 5, 1), write(5, 6, 1)]],
    ['a write that takes effect long after it timed out', [lostWrite(0, 1), read(5, 6, 0), read(7, 8, 1)]],
    ['a write that never takes effect', [lostWrite(0, 1), read(5, 6, 0), read(7, 8, 0)]],
  ])('accepts %s', (_, history) => {
    expect(verdictOf(history, registerModel)).toBe('linearizable');
  });

  it.each([
    ['a stale read', [write(0, 1, 1), read(2, 3, 0)]],
    ['a lost update', [write(0, 1, 1), write(2, 3, 2), read(4, 5, 1)]],
    ['a value that was never written', [write(0, 1, 1), read(0, 5, 2)]],
    [
      'two readers that see two writes in different orders',
      [write(0, 9, 1), write(0, 9, 2), read(10, 11, 1), read(12, 13, 2)],
    ],
    [
      'reading the old value after the new value during a write',
      [write(0, 9, 1), read(1, 2, 1), read(3, 4, 0)],
    ],
    ['a write that takes effect twice', [lostWrite(0, 1), read(1, 2, 1), write(3, 4, 2), read(5, 6, 1)]],
    ['a write that takes effect before it was invoked', [read(0, 1, 1), lostWrite(2, 1)]],
  ])('rejects %s', (_, history) => {
    expect(verdictOf(history, registerModel)).toBe('violation');
  });
});

describe('the queue model', () => {
  it.each([
    [
      'items taken in the order they were put',
      [put(0, 1, 1), put(2, 3, 2), take(4, 5, 1), take(6, 7, 2), take(8, 9, null)],
    ],
    ['two concurrent puts in either order', [put(0, 5, 1), put(1, 4, 2), take(6, 7, 2), take(8, 9, 1)]],
    ['an empty take concurrent with a put', [put(0, 5, 1), take(1, 2, null), take(6, 7, 1)]],
  ])('accepts %s', (_, history) => {
    expect(verdictOf(history, queueModel)).toBe('linearizable');
  });

  it.each([
    ['items out of order', [put(0, 1, 1), put(2, 3, 2), take(4, 5, 2), take(6, 7, 1)]],
    ['an item taken twice', [put(0, 1, 1), take(2, 5, 1), take(3, 6, 1)]],
    ['a lost item', [put(0, 1, 1), take(2, 3, null)]],
  ])('rejects %s', (_, history) => {
    expect(verdictOf(history, queueModel)).toBe('violation');
  });
});

describe('the worker name model', () => {
  it.each<[string, NameOperation[]]>([
    [
      'two consecutive registrations',
      [
        call(0, 1, 'not found'),
        register(2, 3, 'ok'),
        register(4, 5, 'refused'),
        add(6, 7, 3, 1),
        add(8, 9, 3, 2),
        unregister(10, 11, 'ok'),
        unregister(12, 13, 'not found'),
        register(14, 15, 'ok'),
        add(16, 17, 9, 1),
      ],
    ],
    ['two concurrent registrations of which one succeeds', [register(0, 9, 'ok'), register(1, 8, 'refused')]],
    [
      'calls concurrent with a registration, whether or not they find the worker',
      [register(0, 9, 'ok'), call(1, 2, 'not found'), add(3, 4, 5, 1), register(5, 6, 'refused')],
    ],
    ['additions whose replies arrive out of order', [register(0, 1, 'ok'), add(2, 9, 1, 1), add(3, 4, 1, 2)]],
    ['an in-flight reply from an older activation', [register(0, 1, 'ok'), add(2, 9, 1, 1), add(3, 4, 2, 1)]],
    [
      'activations that start with current, empty, or stale state',
      [
        register(0, 1, 'ok'),
        add(2, 3, 1, 1),
        add(4, 5, 2, 2),
        add(6, 7, 3, 1),
        add(8, 9, 3, 2),
        add(10, 11, 4, 4),
      ],
    ],
    [
      'additions without a reply that fill gaps in the total',
      [
        register(0, 1, 'ok'),
        add(2, 3, 1, 1),
        call(4, NEVER),
        call(4, NEVER),
        add(5, 6, 1, 3),
        add(7, 8, 1, 4),
      ],
    ],
    [
      'an addition without a reply before the first reply',
      [register(0, 1, 'ok'), call(2, NEVER), add(3, 4, 1, 2), add(5, 6, 2, 1)],
    ],
    [
      'a registration with an unknown outcome',
      [register(0, NEVER), call(1, 2, 'not found'), add(3, 4, 1, 1)],
    ],
    [
      'a registration that takes effect after an unregistration',
      [register(0, 1, 'ok'), register(0, NEVER), unregister(2, 3, 'ok'), add(4, 5, 7, 1)],
    ],
    [
      'an unregistration with an unknown outcome',
      [register(0, 1, 'ok'), unregister(2, NEVER), add(3, 4, 1, 1), call(5, 6, 'not found')],
    ],
    [
      'definitely failed operations at any time',
      [
        call(0, 1, 'failed'),
        register(2, 3, 'failed'),
        register(4, 5, 'ok'),
        unregister(6, 7, 'failed'),
        add(8, 9, 1, 1),
      ],
    ],
  ])('accepts %s', (_, history) => {
    expect(verdictOf(history, workerNameModel)).toBe('linearizable');
  });

  it.each<[string, NameOperation[]]>([
    ['two registrations without an unregistration in between', [register(0, 1, 'ok'), register(2, 3, 'ok')]],
    ['two concurrent registrations that both succeed', [register(0, 9, 'ok'), register(0, 9, 'ok')]],
    ['a refused registration of a free name', [register(0, 1, 'refused'), register(2, 3, 'ok')]],
    ['a worker that is not found after it was registered', [register(0, 1, 'ok'), call(2, 3, 'not found')]],
    [
      "an unregistration that doesn't find a registered worker",
      [register(0, 1, 'ok'), unregister(2, 3, 'not found')],
    ],
    [
      'two successful unregistrations of one registration',
      [register(0, 1, 'ok'), unregister(2, 9, 'ok'), unregister(2, 9, 'ok')],
    ],
    ['a reply before any registration', [add(0, 1, 1, 1), register(2, 3, 'ok')]],
    [
      'a reply between an unregistration and the next registration',
      [register(0, 1, 'ok'), add(2, 3, 1, 1), unregister(4, 5, 'ok'), add(6, 7, 1, 2), register(8, 9, 'ok')],
    ],
    [
      'a reply with an older fencing token than the previous reply',
      [register(0, 1, 'ok'), add(2, 3, 7, 1), add(4, 5, 6, 1)],
    ],
    [
      'a fencing token from an earlier registration',
      [register(0, 1, 'ok'), add(2, 3, 7, 1), unregister(4, 5, 'ok'), register(6, 7, 'ok'), add(8, 9, 7, 1)],
    ],
    [
      'a total from an earlier registration',
      [register(0, 1, 'ok'), add(2, 3, 7, 1), unregister(4, 5, 'ok'), register(6, 7, 'ok'), add(8, 9, 8, 2)],
    ],
    ['a message that is counted twice', [register(0, 1, 'ok'), add(2, 3, 1, 1), add(4, 5, 1, 3)]],
    [
      'a message that is counted twice before a move',
      [register(0, 1, 'ok'), add(2, 3, 1, 1), add(4, 5, 2, 3)],
    ],
    ['a rejected message that is counted', [register(0, 1, 'ok'), call(2, 3, 'failed'), add(4, 5, 1, 2)]],
    [
      'an addition that is lost within an activation',
      [register(0, 1, 'ok'), add(2, 3, 1, 1), add(4, 5, 1, 1)],
    ],
    [
      'an addition without a reply that is counted twice',
      [register(0, 1, 'ok'), add(2, 3, 1, 1), call(4, NEVER), add(5, 6, 1, 3), add(7, 8, 1, 5)],
    ],
    [
      'an addition that is counted before it was invoked',
      [register(0, 1, 'ok'), add(2, 3, 1, 2), call(4, NEVER)],
    ],
    [
      'two activations that take turns replying',
      [register(0, 1, 'ok'), add(2, 3, 1, 1), add(4, 5, 2, 2), add(6, 7, 1, 2), add(8, 9, 2, 3)],
    ],
    [
      'a name that is still taken after it was unregistered',
      [register(0, 1, 'ok'), unregister(2, 3, 'ok'), register(4, 5, 'refused')],
    ],
    ['a total of zero after an addition', [register(0, 1, 'ok'), add(2, 3, 1, 0)]],
  ])('rejects %s', (_, history) => {
    expect(verdictOf(history, workerNameModel)).toBe('violation');
  });
});

describe('a violation report', () => {
  it("shows the longest valid order, the resulting state, and the operations that can't follow", () => {
    const history = [
      op<NameInput, NameOutput>(0, 2.5, { kind: 'register' }, { kind: 'ok' }),
      op<NameInput, NameOutput>(3, 4, { kind: 'add', token: 't1' }, { kind: 'answer', fence: 7, total: 1 }),
      op<NameInput, NameOutput>(4, 0, { kind: 'add', token: 't2' }),
      op<NameInput, NameOutput>(5, 6, { kind: 'add', token: 't3' }, { kind: 'answer', fence: 6, total: 1 }),
      op<NameInput, NameOutput>(5.25, 7, { kind: 'add', token: 't4' }, { kind: 'not found' }),
      op<NameInput, NameOutput>(8, 9, { kind: 'add', token: 't5' }, { kind: 'answer', fence: 7, total: 2 }),
    ].map((one, i) => Object.assign(one, { client: `n${i}` }));
    const result = checkLinearizability(history, workerNameModel);
    expect(result).toMatchObject({ verdict: 'violation', stuck: [history[3], history[4]] });
    if (result.verdict !== 'violation') return;
    expect(result.prefix).toEqual(history.slice(0, 2));
    expect(result.explanation.split('\n')).toEqual([
      `not linearizable (${result.configurations} configurations)`,
      'of 5 answered operations at most 2 have an order:',
      '  0.000 .. 2.500 n0: register -> ok',
      '  3.000 .. 4.000 n1: add t1 -> total 1 of fence 7',
      'then it is present, fence 7, total 1, additions 1, which these cannot follow:',
      '  5.000 .. 6.000 n3: add t3 -> total 1 of fence 6',
      '  5.250 .. 7.000 n4: add t4 -> not found',
    ]);
  });

  it('stays short for a long history', () => {
    const history = Array.from({ length: 3_000 }, (_, i) => write(i, i + 0.5, i));
    const stale = Array.from({ length: 50 }, () => read(3_000, 3_001, 7));
    const result = checkLinearizability([...history, ...stale], registerModel);
    if (result.verdict !== 'violation') return expect.fail(result.verdict);
    expect(result.prefix).toEqual(history);
    const lines = result.explanation.split('\n');
    expect(lines).toHaveLength(29);
    expect(lines[2]).toBe('  … 2988 before');
    expect(lines[15]).toBe('then it is 2999, which these cannot follow:');
    expect(lines[16]).toMatch(/^ {2}3000\.000 \.\. 3001\.000 c\d+: "read" -> 7$/);
    expect(lines[28]).toBe('  … and 38 more');
  });
});

it('returns an order that satisfies the model and the timestamps', () => {
  const random = seededRandom(11);
  for (let i = 0; i < 50; i++) {
    const history = trueHistory(random, 40, 6);
    const result = checkLinearizability(history, workerNameModel);
    if (result.verdict !== 'linearizable') return expect.fail(result.verdict);
    const { order } = result;
    expect(new Set(order).size).toBe(order.length);
    for (const one of history) if (one.returnedAt !== undefined) expect(order).toContain(one);
    let [state] = [workerNameModel.initial];
    let latest = -Infinity;
    for (const { input, output, invokedAt, returnedAt = Infinity } of order) {
      latest = Math.max(latest, invokedAt);
      expect(returnedAt).toBeGreaterThanOrEqual(latest);
      const [next] = workerNameModel.step(state, input, output);
      state = next ?? expect.fail('no state');
    }
  }
});

describe('the checker agrees with a brute-force search on small random histories', () => {
  interface Seen<I, O> {
    readonly input: I;
    readonly output: O;
  }

  function anyHistory<I, O>(
    random: () => number,
    any: () => { input: I; output: O },
  ): Array<Operation<I, O>> {
    return Array.from({ length: 2 + Math.floor(random() * 5) }, () => {
      const { input, output } = any();
      // Use few distinct timestamps, so that many coincide.
      const from = Math.floor(random() * 9);
      return op(from, from + Math.floor(random() * 4), input, random() < 0.2 ? undefined : output);
    });
  }

  function compare<S, I, O>(
    model: SequentialModel<S, I, O>,
    seed: number,
    any: (random: () => number) => Seen<I, O>,
  ): void {
    const random = seededRandom(seed);
    const found = { linearizable: 0, violation: 0, undecided: 0 };
    for (let i = 0; i < 1_500; i++) {
      const history = anyHistory(random, () => any(random));
      const { verdict } = checkLinearizability(history, model);
      found[verdict]++;
      if ((verdict === 'linearizable') !== isLinearizableByForce(history, model)) {
        expect.fail(`seed ${seed}, history ${i} is not ${verdict}: ${JSON.stringify(history)}`);
      }
    }
    expect(found.linearizable).toBeGreaterThan(150);
    expect(found.violation).toBeGreaterThan(150);
    expect(found.undecided).toBe(0);
  }

  const below = (random: () => number, n: number): number => Math.floor(random() * n);

  it.each([
    ['', 1, registerModel],
    [', with hints', 7, quickRegisterModel],
  ])('for a register%s', (_, seed, model) => {
    compare<number, RegisterInput, number | null>(model, seed, (random) =>
      random() < 0.5
        ? { input: { write: below(random, 3) }, output: null }
        : { input: 'read', output: below(random, 3) },
    );
  });

  it('for a queue', () => {
    compare<readonly number[], QueueInput, number | null>(queueModel, 2, (random) =>
      random() < 0.5
        ? { input: { put: below(random, 2) }, output: null }
        : { input: 'take', output: random() < 0.3 ? null : below(random, 2) },
    );
  });

  it('for a nondeterministic model', () => {
    // A die: a throw can produce any face, and a look shows the current face.
    const dice: SequentialModel<number, 'throw' | 'look', number> = {
      initial: 1,
      step: (face, input, output) => {
        if (input === 'throw') return [1, 2, 3];
        return output === undefined || output === face ? [face] : [];
      },
      key: String,
      kind: (input) => input,
    };
    compare(dice, 3, (random) => ({
      input: random() < 0.25 ? 'throw' : 'look',
      output: 1 + below(random, 3),
    }));
  });

  it('for the worker name model', () => {
    const changes: Record<'register' | 'unregister', Array<NameOutput['kind']>> = {
      register: ['ok', 'ok', 'ok', 'refused', 'failed'],
      unregister: ['ok', 'not found', 'failed'],
    };
    compare(workerNameModel, 4, (random): Seen<NameInput, NameOutput> => {
      const dice = random();
      const kind = dice < 0.35 ? 'register' : dice < 0.5 ? 'unregister' : 'add';
      if (kind === 'add') {
        const answer = {
          kind: 'answer',
          fence: 1 + below(random, 2),
          total: 1 + below(random, 2),
        } as const;
        return { input: { kind }, output: random() < 0.2 ? { kind: 'not found' } : answer };
      }
      const outputs = changes[kind];
      return { input: { kind }, output: { kind: outputs[below(random, outputs.length)]! } as NameOutput };
    });
  });
});

describe("the checker's performance", () => {
  it('checks 10,000 histories of 30 operations with up to 6 concurrent', () => {
    const random = seededRandom(5);
    const histories = Array.from({ length: 10_000 }, () => trueHistory(random, 30, 6));
    const results = histories.map((history) => checkLinearizability(history, workerNameModel));
    expect([...new Set(results.map(({ verdict }) => verdict))]).toEqual(['linearizable']);
    expect(results.reduce((sum, { configurations }) => sum + configurations, 0)).toBeLessThan(
      2 * 30 * histories.length,
    );
  });

  it('checks a long history with many lost replies', () => {
    const history = trueHistory(seededRandom(8), 2_000, 10);
    expect(history.filter(({ returnedAt }) => returnedAt === undefined).length).toBeGreaterThan(150);
    const { verdict, configurations } = checkLinearizability(history, workerNameModel);
    expect(verdict).toBe('linearizable');
    expect(configurations).toBeLessThan(20 * history.length);
  });

  it('checks a long history of a worker that is often unreachable', () => {
    const history = [register(0, 1, 'ok')];
    for (let i = 1; i <= 2_000; i++) {
      const at = i * 10;
      history.push(i % 4 === 0 ? call(at, NEVER) : add(at, at + 25, 1, i));
    }
    expect(verdictOf(history, workerNameModel)).toBe('linearizable');
    const lost = [...history, call(30_000, 30_001, 'not found')];
    expect(verdictOf(lost, workerNameModel)).toBe('violation');
    expect(checkLinearizability(lost, workerNameModel).configurations).toBeLessThan(3 * lost.length);
  });
});

describe('the checker on corrupted histories', () => {
  /**
   * Returns the verdicts for random valid histories after `spoil` corrupts them. `spoil` returns `undefined`
   * to skip a history.
   */
  function spoiled(spoil: (history: NameOperation[]) => NameOperation[] | undefined): string[] {
    const random = seededRandom(6);
    const verdicts: string[] = [];
    while (verdicts.length < 100) {
      // Use a single client, so that concurrency can't explain the corruption.
      const history = spoil(trueHistory(random, 12, 1));
      if (history) verdicts.push(checkLinearizability(history, workerNameModel).verdict);
    }
    return [...new Set(verdicts)];
  }

  function replaceLast(history: NameOperation[], find: (one: NameOperation) => NameOutput | undefined) {
    const at = history.findLastIndex((one) => find(one) !== undefined);
    const one = history[at];
    return one && history.with(at, { ...one, output: find(one) });
  }

  it('detects a reply with an older fencing token than an earlier reply', () => {
    const older = spoiled((history) => {
      const fences = history.flatMap(({ output }) => (output?.kind === 'answer' ? [output.fence] : []));
      const lowest = Math.min(...fences);
      return replaceLast(history, ({ output }) =>
        output?.kind === 'answer' && output.fence > lowest ? { ...output, fence: lowest - 1 } : undefined,
      );
    });
    expect(older).toEqual(['violation']);
  });

  it('detects a total that exceeds the number of additions', () => {
    const many = spoiled((history) =>
      replaceLast(history, ({ output }) =>
        output?.kind === 'answer' ? { ...output, total: 13 } : undefined,
      ),
    );
    expect(many).toEqual(['violation']);
  });

  it("detects a reply from a worker that isn't registered", () => {
    const ghosts = spoiled((history) => {
      if (history.some(({ returnedAt }) => returnedAt === undefined)) return undefined;
      return replaceLast(history, ({ input, output }) =>
        input.kind === 'add' && output?.kind === 'not found'
          ? { kind: 'answer', fence: 1_000, total: 1 }
          : undefined,
      );
    });
    expect(ghosts).toEqual(['violation']);
  });
});

describe('the search', () => {
  /**
   * Returns concurrent puts followed by a take of a value that was never put, which forces every order of
   * every subset to be tried.
   */
  function explosion(puts: number): Array<Operation<QueueInput, number | null>> {
    return [...Array.from({ length: puts }, (_, i) => put(0, 1, i)), take(2, 3, -1)];
  }

  it('returns "undecided" when it reaches the configuration limit', () => {
    const result = checkLinearizability(explosion(12), queueModel, 10_000);
    expect(result).toMatchObject({ verdict: 'undecided', configurations: 10_000 });
    if (result.verdict !== 'undecided') return;
    expect(result.prefix).toHaveLength(12);
    expect(result.explanation).toMatch(/^undecided after 10000 configurations: raise the limit, or ask less/);
    expect(result.explanation).toMatch(/which these cannot follow:\n.*: "take" -> -1$/);
  });

  it('visits each configuration only once', () => {
    const result = checkLinearizability(explosion(6), queueModel);
    const orders = [6, 30, 120, 360, 720, 720];
    const configurations = orders.reduce((sum, some) => sum + some);
    expect(result).toMatchObject({ verdict: 'violation', configurations });
    expect(checkLinearizability(explosion(6), queueModel, configurations).verdict).toBe('violation');
    expect(checkLinearizability(explosion(6), queueModel, configurations - 1).verdict).toBe('undecided');
  });

  it('distinguishes configurations when many operations overlap one long operation', () => {
    const pairs = Array.from({ length: 40 }, (_, i) => [10 * i, 10 * i + 1].map((at) => read(at, at + 5, 0)));
    const result = checkLinearizability([read(-1, 1_000, 9), ...pairs.flat()], registerModel);
    expect(result).toMatchObject({ verdict: 'violation', configurations: 3 * 40 });
  });

  it('tries equivalent operations without a reply in only one order', () => {
    const unanswered = Array.from({ length: 40 }, () => call(2, NEVER));
    const history = [register(0, 1, 'ok'), ...unanswered, add(3, 4, 1, 42)];
    const result = checkLinearizability(history, workerNameModel);
    expect(result).toMatchObject({ verdict: 'violation', configurations: 41 });
  });

  it('prunes a configuration that differs only by using more operations without a reply', () => {
    const visited = new VisitedConfigurations();
    visited.add('a', [2, 0]);
    visited.add('a', [0, 2]);
    const knows = (...taken: number[]) => visited.has('a', taken);
    expect([knows(2, 0), knows(2, 1), knows(0, 3), knows(1, 1), knows(0, 0)]).toEqual([
      true,
      true,
      true,
      false,
      false,
    ]);
    expect(visited.has('b', [2, 0])).toBe(false);
    visited.add('a', [0, 0]);
    expect(knows(0, 1)).toBe(true);
    expect(visited.size).toBe(3);
  });

  it.each([0, -1, 1.5, Infinity, Number.NaN])('rejects a limit of %d configurations', (limit) => {
    expect(() => checkLinearizability([], registerModel, limit)).toThrow(RangeError);
  });

  it.each([
    [
      'returns before it is invoked',
      { invokedAt: 5, returnedAt: 4, output: 0 },
      'not below invokedAt 5, not 4',
    ],
    [
      'has an invalid invocation time',
      { invokedAt: Number.NaN, returnedAt: 4, output: 0 },
      'invokedAt must be a finite number',
    ],
    [
      'has an invalid return time',
      { invokedAt: 5, returnedAt: Infinity, output: 0 },
      'returnedAt must be a finite number',
    ],
    ['returns without an output', { invokedAt: 5, returnedAt: 6, output: undefined }, 'give an output'],
    [
      'has an output but no return time',
      { invokedAt: 5, returnedAt: undefined, output: 0 },
      'needs the time',
    ],
  ])('rejects an operation that %s', (_, fields, why) => {
    const operation = { id: 17, client: 'a', input: 'read' as const, ...fields };
    const check = () => checkLinearizability([operation], registerModel);
    expect(check).toThrow(RangeError);
    expect(check).toThrow(`operation 17: `);
    expect(check).toThrow(why);
  });
});

describe('OperationRecorder', () => {
  it('checks each object separately', () => {
    let now = 0;
    const recorder = new OperationRecorder(registerModel, () => now);
    const done = recorder.began('one', 'a', { write: 1 });
    now = 5;
    done(null);
    recorder.began('two', 'a', 'read')(0);
    recorder.began('one', 'b', 'read')(0);
    recorder.began('one', 'c', { write: 3 });
    expect(recorder.size).toBe(4);
    expect(recorder.operationsOf('one').map(({ client, returnedAt }) => [client, returnedAt])).toEqual([
      ['a', 5],
      ['b', expect.closeTo(5, 3)],
      ['c', undefined],
    ]);
    expect(recorder.operationsOf('three')).toEqual([]);
    const [violation, ...others] = recorder.violations();
    expect(others).toEqual([]);
    expect(violation).toMatch(
      /^"one" is not linearizable .*\nof 2 answered operations at most 1 have an order:/,
    );
  });

  it('preserves the order of events with the same timestamp', () => {
    const inOrder = new OperationRecorder(registerModel, () => 3);
    inOrder.began('x', 'a', { write: 1 })(null);
    inOrder.began('x', 'b', 'read')(0);
    expect(inOrder.violations()).toHaveLength(1);
    const beside = new OperationRecorder(registerModel, () => 3);
    const written = beside.began('x', 'a', { write: 1 });
    beside.began('x', 'b', 'read')(0);
    written(null);
    expect(beside.violations()).toEqual([]);
  });

  it('reports an undecided history', () => {
    const recorder = new OperationRecorder(queueModel, () => 0, 100);
    const puts = Array.from({ length: 9 }, (_, i) => recorder.began('q', 'a', { put: i }));
    for (const done of puts) done(null);
    recorder.began('q', 'a', 'take')(-1);
    recorder.began('q', 'a', 'take')();
    const [violation, ...others] = recorder.violations();
    expect(others).toEqual([]);
    expect(violation).toMatch(/^"q" is undecided after 100 configurations: /);
  });

  it('throws if an operation is completed twice', () => {
    const recorder = new OperationRecorder(queueModel, () => 0);
    const done = recorder.began('q', 'a', 'take');
    done();
    expect(() => done(null)).toThrow('operation 1 of "q" has ended already');
  });
});

describe('NameHistory', () => {
  const {
    AlreadyRegisteredError,
    CallTimeoutError,
    MailboxFullError,
    NoNodeAvailableError,
    WorkerNotFoundError,
  } = errors;
  const taken = new AlreadyRegisteredError({ name: 'lamp' });
  const notFound = new WorkerNotFoundError('lamp');
  const late = new CallTimeoutError('the call', 5);
  const full = new MailboxFullError('lamp', 3);
  const noNode = new NoNodeAvailableError('none');

  function recorded(record: (history: NameHistory) => void): string[] {
    let now = 0;
    const history = new NameHistory(() => ++now);
    record(history);
    expect(history.size).toBeGreaterThan(0);
    return history.violations();
  }

  it('accepts a correct history', () => {
    const violations = recorded((history) => {
      history.add('lamp', 'a', 't0')(notFound);
      history.register('lamp', 'a')(undefined, {});
      history.register('lamp', 'b')(taken);
      history.add('lamp', 'a', 't1')(undefined, { token: 't1', fence: 3, total: 1 });
      history.add('lamp', 'a')(late);
      history.add('lamp', 'a')(full);
      history.add('lamp', 'a')(noNode);
      history.add('lamp', 'a')(undefined, { fence: 3, total: 3 });
      history.register('other', 'a')(late);
      history.add('other', 'a')(undefined, { fence: 1, total: 1 });
      history.unregister('lamp', 'b')(undefined, true);
      history.unregister('lamp', 'b')(undefined, false);
      history.add('lamp', 'never settles');
    });
    expect(violations).toEqual([]);
  });

  it.each<[string, (history: NameHistory) => void]>([
    ['two registrations', (history) => history.register('lamp', 'b')(undefined, {})],
    ['a worker that is not found', (history) => history.add('lamp', 'b')(notFound)],
    ['an unregistration that finds nothing', (history) => history.unregister('lamp', 'b')(undefined, false)],
    [
      'a rejected message that is counted',
      (history) => {
        history.add('lamp', 'b')(full);
        history.add('lamp', 'b')(noNode);
        history.add('lamp', 'b')(undefined, { fence: 1, total: 2 });
      },
    ],
  ])('reports %s', (_, record) => {
    const [violation, ...others] = recorded((history) => {
      history.register('lamp', 'a')(undefined, {});
      record(history);
    });
    expect(others).toEqual([]);
    expect(violation).toMatch(/^P2, P4: "lamp" is not linearizable /);
  });

  it("treats a registration's outcome as unknown after a non-swarm error or NoNodeAvailableError", () => {
    for (const error of [new Error('other'), noNode]) {
      const later = (counts: boolean) =>
        recorded((history) => {
          history.register('lamp', 'a')(error);
          if (counts) history.add('lamp', 'a')(undefined, { fence: 1, total: 1 });
          else history.add('lamp', 'a')(notFound);
        });
      expect(later(true)).toEqual([]);
      expect(later(false)).toEqual([]);
    }
  });

  it('ignores only "not found" results if trustsReplicas is false', () => {
    const withAnswer = (fence: number) => {
      const history = new NameHistory(() => 0, { trustsReplicas: false });
      history.register('lamp', 'a')(undefined, {});
      history.add('lamp', 'a')(undefined, { fence: 5, total: 1 });
      history.add('lamp', 'a')(notFound);
      history.unregister('lamp', 'a')(undefined, false);
      history.add('lamp', 'a')(undefined, { fence, total: 2 });
      return history.violations();
    };
    expect(withAnswer(5)).toEqual([]);
    expect(withAnswer(4)).toHaveLength(1);
  });

  it('reports "undecided" when it reaches its limit', () => {
    const history = new NameHistory(() => 0, { limit: 1 });
    history.register('lamp', 'a')(undefined, {});
    history.register('lamp', 'a')(taken);
    expect(history.violations()).toEqual([
      expect.stringMatching(/^P2, P4: "lamp" is undecided after 1 configurations/),
    ]);
  });

  it('allows one loss of a name for each mayEnd() call', () => {
    const lost = (times: number) =>
      recorded((history) => {
        history.register('lamp', 'a')(undefined, {});
        for (let i = 0; i < times; i++) history.mayEnd('lamp', 'nobody holds it');
        history.add('lamp', 'a')(notFound);
        history.register('lamp', 'a')(undefined, {});
        history.add('lamp', 'a')(notFound);
      });
    expect(lost(1)).toHaveLength(1);
    expect(lost(2)).toEqual([]);
  });

  it.each([undefined, null, 1, { fence: 1 }, { fence: '1', total: 1 }, { fence: 1, total: 0.5 }])(
    'reports a malformed reply: %j',
    (answer) => {
      const violations = recorded((history) => {
        history.register('lamp', 'a')(undefined, {});
        history.add('lamp', 'b')(undefined, answer);
        history.unregister('lamp', 'b')(undefined, answer);
      });
      expect(violations).toEqual([
        `P2, P4: "lamp" answered add of b with ${JSON.stringify(answer)}`,
        `P2, P4: "lamp" answered unregister of b with ${JSON.stringify(answer)}`,
      ]);
    },
  );
});

describe('the error outcome table', () => {
  const samples: ReadonlyArray<errors.SwarmError> = [
    new errors.AlreadyRegisteredError({ name: 'n' }),
    new errors.CallCycleError('blink', [{ worker: 'lamp', handler: 'dim' }]),
    new errors.CallInterruptedError('lamp', 'blink', 'its node crashed'),
    new errors.CallTimeoutError('o', 1),
    new errors.IdempotencyError('n', 'k'),
    new errors.InvalidNameError('w', 'r'),
    new errors.LinkOverloadedError('n'),
    new errors.MailboxFullError('n', 1),
    new errors.NoNodeAvailableError('m'),
    new errors.NodeUnavailableError('n'),
    new errors.NotStartedError(),
    new errors.OperationTimeoutError('o', 1),
    new errors.OutputReplacedError('n', 'o'),
    new errors.TaskAbortedError('r'),
    new errors.TaskNotFoundError('n', 't', 'k'),
    new errors.PayloadTooLargeError('w', 2, 1),
    new errors.RemoteError({ name: 'n', message: 'm' }),
    new errors.ShuttingDownError(),
    new errors.StepFailedError('s', 'r'),
    new errors.SwarmConfigurationError([]),
    new errors.UnknownPatternError('t', 'p'),
    new errors.UnknownWorkerTypeError('t'),
    new errors.UnserializableError('p', 'r'),
    new errors.WorkerNotFoundError('n'),
    new errors.WorkerStartError('n', 'r'),
    new errors.WorkerTypeMismatchError('n', 'e', 'a'),
  ];

  it('covers exactly the errors that the library exports', () => {
    const { SwarmError: _, ...exported } = errors;
    const classes = samples.map((error) => error.constructor as unknown);
    expect(new Set(classes)).toEqual(new Set<unknown>(Object.values(exported)));
    expect(Object.keys(OUTCOMES).sort()).toEqual(samples.map(({ code }) => code).sort());
    for (const { code } of samples) expect(outcomeOf(code)).toMatch(/^(in)?definite$/);
  });

  it('marks an error as indefinite if the operation may have taken effect', () => {
    const open = samples.filter(({ code }) => outcomeOf(code) === 'indefinite').map(({ name }) => name);
    expect(open).toEqual([
      'CallTimeoutError',
      'LinkOverloadedError',
      'NoNodeAvailableError',
      'NodeUnavailableError',
      'OperationTimeoutError',
      'TaskAbortedError',
      'TaskNotFoundError',
      'PayloadTooLargeError',
      'RemoteError',
      'ShuttingDownError',
      'StepFailedError',
      'UnknownWorkerTypeError',
      'UnserializableError',
      'WorkerStartError',
    ]);
    const differ = samples.filter(({ code }) => outcomeOf(code, 'call') !== outcomeOf(code, 'change'));
    expect(differ.map(({ code }) => [code, outcomeOf(code, 'call')])).toEqual([
      ['ERR_SWARM_LINK_OVERLOADED', 'definite'],
      ['ERR_SWARM_NO_NODE_AVAILABLE', 'definite'],
      ['ERR_SWARM_PAYLOAD_TOO_LARGE', 'indefinite'],
      ['ERR_SWARM_SHUTTING_DOWN', 'definite'],
      ['ERR_SWARM_UNSERIALIZABLE', 'indefinite'],
    ]);
  });

  it.each(['ERR_SWARM_NEW', 'toString', ''])('throws for the unknown code "%s"', (code) => {
    expect(() => outcomeOf(code)).toThrow(RangeError);
  });
});
