import { ConflictException } from '@nestjs/common';
import { describe, expect, it } from 'vitest';
import { topOf } from '../../../../lib/common/collections/top-of.js';
import {
  CallTimeoutError,
  IdempotencyError,
  MailboxFullError,
  NoNodeAvailableError,
  RemoteError,
  UnknownPatternError,
  WorkerNotFoundError,
  WorkerStartError,
} from '../../../../lib/common/errors/index.js';
import type { HandlerEntry } from '../../../../lib/kernel/workers/api/worker-definition.interface.js';
import { MAX_CODES, MAX_HANDLERS, MAX_UNCONFIRMED } from '../../../../lib/nest/monitoring/handler-meters.js';
import { countOf, Histogram } from '../../../../lib/nest/monitoring/histogram.js';
import { meanMs, mergedLatency, OTHER, quantileMs } from '../../../../lib/nest/monitoring/index.js';
import { Meters } from '../../../../lib/nest/monitoring/meters.js';
import { MAX_TRACKED } from '../../../../lib/nest/monitoring/notable-workers.js';
import { ALWAYS_TIMED } from '../../../../lib/nest/monitoring/timing-sampler.js';

const BROKEN = new RemoteError({ name: 'TypeError', message: 'broken' });
const TIMEOUT = new CallTimeoutError('the call', 5_000);
const http = (statusCode: number) => new RemoteError({ name: 'HttpException', message: 'no', statusCode });

/** Meters on a manual clock, for a node that provides the type `Cart` with the handler `add`. */
function setUp() {
  const clock = { time: 1, reads: 0, now: () => (clock.reads++, clock.time), wallClock: () => clock.time };
  const handler = (pattern: string) => (pattern === 'add' ? ({} as HandlerEntry) : undefined);
  const meters = new Meters(clock, new Map([['Cart', { handler }]]));
  meters.intervals.next(clock.time);
  return {
    clock,
    meters,
    report: () => meters.report([]),
    call: (error?: Error, name = 'a', pattern = 'add', type = 'Cart') =>
      meters.callEnded(type, name, pattern, clock.time, error),
    run(name: string, ms: number, error?: Error) {
      const message = { kind: 'call', name, pattern: 'add', since: 0, cancellation: undefined } as const;
      clock.time += ms;
      meters.handlerEnded('Cart', message, clock.time - ms, error);
    },
    passIntervals(count: number) {
      for (let passed = 0; passed < count; passed++) meters.intervals.next((clock.time += 10_000));
    },
  };
}

describe('call outcomes', () => {
  it.each<[string, number, Error]>([
    ['TypeError', 1, BROKEN],
    ['ECONNRESET', 1, new RemoteError({ name: 'Error', message: '', code: 'ECONNRESET' })],
    ['HTTP_499', 0, http(499)],
    ['HTTP_500', 1, http(500)],
    ['ERR_SWARM_CALL_TIMEOUT', 1, TIMEOUT],
    ['ERR_SWARM_MAILBOX_FULL', 1, new MailboxFullError('a', 1)],
    ['ERR_SWARM_UNKNOWN_PATTERN', 1, new UnknownPatternError('Cart', 'add')],
    ['ERR_SWARM_WORKER_START', 1, new WorkerStartError('a', 'down')],
    ['ERR_SWARM_WORKER_START', 0, new WorkerStartError('a', 'no', { cause: new ConflictException() })],
    ['ERR_SWARM_WORKER_NOT_FOUND', 0, new WorkerNotFoundError('a')],
    ['ERR_SWARM_IDEMPOTENCY', 0, new IdempotencyError('a', 'key')],
  ])('counts %s as %i failures', (code, failures, error) => {
    const { meters, call, report } = setUp();
    call(error);
    expect(report().types).toMatchObject([{ type: 'Cart', calls: 1, failures }]);
    expect(report().errors).toHaveLength(failures);
    expect([...meters.handlers.called()[0]!.errors]).toEqual([[code, 1]]);
  });

  it('drops calls from the report after a minute, and keeps them in the totals', () => {
    const { meters, call, run, report, passIntervals } = setUp();
    call(BROKEN);
    run('a', 1);
    passIntervals(5);
    call();
    expect(report()).toMatchObject({
      periodMs: 50_001,
      handlers: [{ calls: 2, failures: 1 }],
      busiest: [{}],
    });
    passIntervals(1);
    expect(report()).toMatchObject({ periodMs: 50_000, handlers: [{ calls: 1, failures: 0 }], busiest: [] });
    passIntervals(5);
    expect(report()).toMatchObject({ types: [], handlers: [] });
    expect(meters.handlers.called()[0]!.total).toMatchObject({ calls: 2, failures: 1 });
  });

  it('merges repeated errors, so that they evict no others', () => {
    const { call, report } = setUp();
    call(TIMEOUT, 'rare');
    for (let count = 0; count < 100; count++) call(BROKEN, 'noisy');
    expect(report().errors).toMatchObject([
      { name: 'noisy', count: 100, code: 'TypeError', message: 'broken' },
      { name: 'rare', count: 1 },
    ]);
    for (let count = 0; count < 100; count++) call(BROKEN, `name-${count}`);
    expect(report().errors).toHaveLength(40);
    expect(report().errors.at(-1)).toMatchObject({ name: 'rare', count: 1 });
  });

  it('leaves out the workers behind jobs', () => {
    const { meters, call, report } = setUp();
    call(TIMEOUT, 'a', 'wake', '@SwarmCron nightly');
    meters.callEnded(undefined, '@SwarmCron nightly', 'wake', 1, TIMEOUT);
    expect(report()).toMatchObject({ types: [], errors: [] });
    expect(meters.handlers.called()).toEqual([]);
  });
});

describe('label limits', () => {
  it('keeps room for real handlers when callers invent patterns and types', () => {
    const { meters, call } = setUp();
    const unknown = new NoNodeAvailableError('none');
    for (let index = 0; index < 2_000; index++) call(unknown, 'a', `pattern-${index}`);
    for (let index = 0; index < 2_000; index++) call(unknown, 'a', 'add', `Type${index}`);
    call(TIMEOUT);
    call(undefined, 'a', 'ship', 'Order');
    const rows = meters.handlers.called().map(({ type, pattern, total }) => [type, pattern, total.calls]);
    expect(rows.slice(MAX_UNCONFIRMED)).toEqual([
      ['Cart', OTHER, 2_000 - MAX_UNCONFIRMED],
      ['Cart', 'add', 1],
      [OTHER, OTHER, 2_000],
      ['Order', 'ship', 1],
    ]);
  });

  it('limits the handlers, and reports the failing ones first', () => {
    const { meters, call, report } = setUp();
    for (let index = 0; index < 2_000; index++) call(index === 900 ? BROKEN : undefined, 'a', `p${index}`);
    expect(meters.handlers.called()).toHaveLength(MAX_HANDLERS + MAX_UNCONFIRMED + 1);
    const { types, handlers } = report();
    expect(types).toMatchObject([{ calls: 2_000, failures: 1 }]);
    expect(handlers).toHaveLength(100);
    expect(handlers.slice(0, 2).map(({ pattern }) => pattern)).toEqual(['p900', OTHER]);
  });

  it("limits the application's error codes, but not the library's", () => {
    const { meters, call } = setUp();
    for (let code = 1; code <= 100; code++) call(new RemoteError({ name: 'Error', message: '', code }));
    call(TIMEOUT);
    expect([...meters.handlers.called()[0]!.errors].slice(MAX_CODES)).toEqual([
      [OTHER, 100 - MAX_CODES],
      [TIMEOUT.code, 1],
    ]);
  });
});

describe('timing', () => {
  it('times every call of a handler below the sampling rate', () => {
    const { clock, call, report } = setUp();
    for (let count = 0; count < 5_000; count++, clock.time += 1_000 / ALWAYS_TIMED) call();
    expect(countOf(report().handlers[0]!.latency)).toBe(5_000);
  });

  it('reads the clock for few calls of a hot handler, and still counts each call', () => {
    const { clock, call, report } = setUp();
    for (let count = 0; count < 100_000; count++) call(count % 10_000 === 0 ? BROKEN : undefined);
    expect(clock.reads).toBeLessThan(8_000);
    const [{ calls, failures, latency }] = report().handlers as [ReturnType<typeof report>['handlers'][0]];
    expect([calls, failures]).toEqual([100_000, 10]);
    expect(countOf(latency)).toBeCloseTo(100_000, -2);
  });

  it('estimates the durations of workers that are called in turn without bias', () => {
    const { run, report } = setUp();
    for (let count = 0; count < 96_000; count++) run(`name-${count % 16}`, 0.001);
    for (const { messages } of report().busiest) expect(messages / 6_000).toBeCloseTo(1, 0.3);
    expect(report().busiest).toHaveLength(10);
  });

  it('times the first call after a burst', () => {
    const { clock, run, report } = setUp();
    for (let count = 0; count < 2_000; count++) run('hot', 0.001);
    clock.time += 1_000;
    run('slow', 300);
    expect(report().slowest[0]).toMatchObject({ name: 'slow', messages: 1, meanMs: expect.closeTo(300) });
  });

  it('estimates quantiles of merged histograms', () => {
    const [fast, slow] = [new Histogram(), new Histogram()];
    fast.add(1, 98);
    slow.add(5_001, 2);
    const merged = mergedLatency([fast, slow]);
    expect(quantileMs(merged, 0.49)).toBe(0.75);
    expect(quantileMs(merged, 0.99)).toBe(5_000.5);
    expect(meanMs(merged)).toBe(101);
    slow.add(90_000, 1);
    expect(quantileMs(slow, 1)).toBe(90_000);
    expect([meanMs(new Histogram()), quantileMs(new Histogram(), 0.5)]).toEqual([null, null]);
  });
});

it('finds the hot, the slow, and the throwing worker among many others', () => {
  const { run, report, passIntervals } = setUp();
  run('slow', 400);
  run('throwing', 1, BROKEN);
  run('rejecting', 1, http(404));
  for (let index = 0; index < MAX_TRACKED * 10; index++) {
    run(index % 100 === 0 ? 'hot' : `name-${index}`, 1);
    if (index === 5_000) passIntervals(1);
  }
  const { busiest, slowest, failing } = report();
  expect(busiest[0]).toMatchObject({ name: 'hot', type: 'Cart', messages: 103 });
  expect(slowest[0]).toMatchObject({ name: 'slow', meanMs: 400, maxMs: 400 });
  expect(failing).toMatchObject([{ name: 'throwing', failures: 1 }]);
});

it('selects the highest positive scores', () => {
  expect(topOf([3, 0, 9, 1, 9, 4, 2], 3, Number)).toEqual([9, 9, 4]);
  expect(topOf([0, 1], 3, Number)).toEqual([1]);
});
