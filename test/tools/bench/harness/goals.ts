// The regression check. Speeds are ratios within one run, which depend less on the machine than absolute figures do.
// Each limit is meant to catch a slowdown by about half. The margin is smaller on a machine whose JavaScript is slow
// relative to its sockets.
import type { Row } from './bench-case.interface.js';
import { summaryOf } from './stats.js';

/** A limit on one result of a run. */
export interface Goal {
  readonly case: string;
  readonly title: string;
  /** What the limit is relative to, or its unit. */
  readonly unit: string;
  readonly limit: { readonly atLeast: number } | { readonly atMost: number };
  /** True if `read` needs the row's `echoRates`. */
  readonly needsEcho?: boolean;
  /** Returns the value to compare, or `undefined` if this run didn't measure it. */
  read(rows: readonly Row[]): number | undefined;
}

/** The outcome of one goal. */
export interface Verdict {
  readonly goal: Goal;
  readonly value: number;
  readonly isMet: boolean;
}

/** Checks every goal whose rows were measured. */
export function verdictsOf(rows: readonly Row[]): Verdict[] {
  return goals.flatMap((goal) => {
    const value = goal.read(rows);
    if (value === undefined) return [];
    const { limit } = goal;
    return [{ goal, value, isMet: 'atLeast' in limit ? value >= limit.atLeast : value <= limit.atMost }];
  });
}

export function rowOf(rows: readonly Row[], id: string, title: string): Row | undefined {
  return rows.find((row) => row.case === id && row.title === title);
}

/** True if a goal compares this row with bare echoes. */
export function needsEcho(id: string, title: string): boolean {
  return goals.some((goal) => goal.needsEcho && goal.case === id && goal.title === title);
}

/** Limits a count or a size, which doesn't depend on the machine's speed. */
function amount(id: string, title: string, atMost: number, unit: string): Goal {
  return {
    case: id,
    title,
    unit,
    limit: { atMost },
    read: (rows) => rowOf(rows, id, title)?.summary?.median,
  };
}

/** Forbids a loss in any sample. A median would hide one that is rare. */
function noLoss(id: string, title: string, unit: string): Goal {
  return { ...amount(id, title, 0, unit), read: (rows) => rowOf(rows, id, title)?.summary?.max };
}

/** Limits the ratio of a row to its own baseline. */
function ratio(id: string, title: string, limit: Goal['limit'], baseline: string): Goal {
  const read: Goal['read'] = (rows) => rowOf(rows, id, title)?.ratio?.median;
  return { case: id, title, unit: `× ${baseline}`, limit, read };
}

/** Limits the ratio of a row to another row of the run. */
function against(
  id: string,
  title: string,
  limit: Goal['limit'],
  other: [string, string],
  name: string,
): Goal {
  const read: Goal['read'] = (rows) => {
    const [own, its] = [rowOf(rows, id, title)?.summary, rowOf(rows, ...other)?.summary];
    return own && its && own.median / its.median;
  };
  return { case: id, title, unit: `× ${name}`, limit, read };
}

/**
 * Limits a row relative to the bare echoes just before and after each of its samples. A shared machine's speed
 * can halve within seconds, so an echo from another part of the run isn't a baseline.
 */
function besideEcho(
  goal: Pick<Goal, 'case' | 'title' | 'unit' | 'limit'>,
  relative: (sample: number, echoRate: number) => number,
): Goal {
  const read: Goal['read'] = (rows) => {
    const row = rowOf(rows, goal.case, goal.title);
    const { summary, samples = [], echoRates } = row ?? {};
    if (!summary || !echoRates) return undefined;
    return summaryOf(samples.map((sample, index) => relative(sample, echoRates[index] ?? NaN))).median;
  };
  return { ...goal, needsEcho: true, read };
}

/** Limits a rate to a multiple of the rate of bare sockets. */
function rate(id: string, title: string, atLeast: number): Goal {
  return besideEcho({ case: id, title, unit: '× echo', limit: { atLeast } }, (own, echo) => own / echo);
}

/** Limits a duration to the time that bare sockets take for this many echoes. */
function duration(id: string, title: string, atMost: number): Goal {
  return besideEcho({ case: id, title, unit: 'echoes', limit: { atMost } }, (ms, echo) => (ms / 1000) * echo);
}

function call(message: string, atLeast: number): Goal {
  const nest: [string, string] = ['B3', `@nestjs/microservices TCP, ${message}`];
  return against('B3', `call a worker elsewhere, ${message}`, { atLeast }, nest, 'Nest TCP');
}

const failover = (names: string): string => `3 nodes, ${names} names: all answer after SIGKILL of one`;
const storedFailover = (durability: string): string =>
  `10 k workers with durability '${durability}' answer after SIGKILL of their node`;

/** The goals, in case order. */
export const goals: readonly Goal[] = [
  ratio('B1', 'register, 1 in flight', { atLeast: 0.17 }, 'bare sockets'),
  rate('B1', 'register, 64 in flight', 0.1),
  rate('B1', 'unregister, 64 in flight', 0.11),
  ratio('B2', 'whereis, 100 k names', { atLeast: 0.3 }, 'a Map'),
  call('object, 1 in flight, 50 B', 0.8),
  call('object, 64 in flight, 50 B', 1.7),
  call('Buffer, 64 in flight, 64 KiB', 0.6),
  ratio(
    'B3',
    'call a worker elsewhere with a secret, Buffer, 64 in flight, 50 B',
    { atLeast: 0.35 },
    'no secret',
  ),
  rate('B3', 'call a worker here, 64 in flight', 3),
  duration('B4', 'publish, until the last member has it', 400),
  duration('B4', 'multiCall, until all answers are there', 1_000),
  duration('B6', failover('10 k'), 150_000),
  against('B6', failover('100 k'), { atMost: 10 }, ['B6', failover('10 k')], '10 k names'),
  duration('B7', 'all workers where they belong, after the node was seen up', 650_000),
  amount('B7', 'calls that failed', 0, 'calls'),
  noLoss('B7', 'acknowledged additions that were lost', 'calls'),
  amount('B8', 'registry, node without the workers: heap', 400, 'B'),
  amount('B8', 'registry and worker, node that runs them: heap', 1_000, 'B'),
  duration('B9', 'until the node has left, for 10 k workers', 550_000),
  noLoss('B9', 'workers that lost their state', 'names'),
  noLoss('B10', 'names without the additions of both sides', 'names'),
  duration('B11', 'node that they leave: p99', 2_000),
  duration('B11', 'node that sends the registry: p99', 2_000),
  duration('B13', 'median of the small calls', 4_000),
  ratio('B14', 'state that others hold, 200 B, 64 workers', { atMost: 4 }, "'moves'"),
  ratio('B14', 'state that others hold, 4 KiB, 64 workers', { atMost: 8 }, "'moves'"),
  ratio('B14', 'state that others hold, 200 B, not changed, 64 workers', { atMost: 2 }, "'moves'"),
  amount('B14', 'memory of a copy beyond its bytes', 250, 'B'),
  against(
    'B15',
    '64 in flight: calls that change workers',
    { atLeast: 2.2 },
    ['B15', '64 in flight: select for update, update and commit for each call'],
    'transactions',
  ),
  ratio('B15', storedFailover('backup'), { atMost: 3 }, "'moves'"),
  ratio('B15', storedFailover('store'), { atMost: 5 }, "'moves'"),
  ratio('B16', 'read-only call beside 1 MB of state', { atMost: 1.8 }, 'no state'),
  // The streams' own baseline, Nest TCP, varies fivefold between samples, so it can't anchor a limit.
  rate('B17', 'stream from an Observable', 1.2),
  rate('B17', 'stream from an async generator', 1),
  ratio('B18', 'feed of a replicated worker', { atLeast: 0.4 }, 'Redis'),
  ratio('B19', 'with retryCalls, 1 worker', { atMost: 1.6 }, 'plain calls'),
  ratio('B19', 'with retryCalls, 64 workers', { atMost: 1.6 }, 'plain calls'),
  ...['replicated', 'stored'].map((kind) =>
    ratio(
      'B20',
      `CPU of all nodes to change one entry, ${kind} collection, 50 MB`,
      { atMost: 2 },
      'one entry',
    ),
  ),
  ratio('B20', 'PostgreSQL CPU per save, 64 in flight, one entry in 1 MB', { atMost: 4 }, 'plain states'),
  amount('B20', 'PostgreSQL WAL to change one entry in 1 MB', 1_000, 'B'),
  ...['MySQL', 'MariaDB', 'MongoDB'].map((database) =>
    ratio('B21', `${database}, 64 in flight: calls that change workers`, { atLeast: 0.9 }, 'bare updates'),
  ),
];
