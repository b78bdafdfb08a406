import type { OfferedCall } from '../../../e2e/apps/support/offer.js';
import type { BenchCase, Plan } from '../harness/bench-case.interface.js';
import { BenchProcess } from '../harness/bench-process.js';

const HANDLER_MS = 20;
const CAPACITY = 1_000 / HANDLER_MS;
/** Shorter than the default, so that a queue reaches it within seconds. */
const TIMEOUT_MS = 1_000;
const LOAD_MS = 6_000;
/** Only the replies after this time count, when the queue has reached its final length. */
const SETTLED_MS = 3_000;
const LOADS = [1, 2, 10];

const TARGETS = [
  { title: 'one worker', workers: 1, pattern: 'wait' },
  { title: 'one node', workers: 200, pattern: 'compute' },
];

let lastCluster = 0;

export const overloadCase: BenchCase = {
  id: 'overload',
  title: `timely replies at multiples of a capacity of ${CAPACITY} calls per second, with a timeout of ${TIMEOUT_MS} ms`,
  isLong: true,
  run: (bench) =>
    bench.measure(
      TARGETS.flatMap((target) => LOADS.map((load) => planOf(target, load, bench.execArgv))),
      0,
    ),
};

function planOf(
  { title, workers, pattern }: (typeof TARGETS)[number],
  load: number,
  execArgv: readonly string[],
): Plan {
  const name = `${title}, ${load} times its capacity`;
  const hasRefusals = load > 1;
  return {
    rows: [
      { title: name, unit: '/s' },
      ...(hasRefusals ? [{ title: `${name}: median refusal`, unit: 'ms' } as const] : []),
    ],
    // Each sample has new processes, so that it starts without a backlog.
    async sample() {
      const env = { CLUSTER: `overload-${process.pid}-${++lastCluster}` };
      const host = await BenchProcess.start('overload', env, execArgv);
      let caller: BenchProcess | undefined;
      try {
        caller = await BenchProcess.start('overload', { ...env, HOSTING: 'false' }, execArgv);
        await caller.ask('ready', 2);
        await caller.ask('register', workers);
        const rate = load * CAPACITY;
        return figuresOf(await caller.ask('offer', workers, pattern, HANDLER_MS, rate, LOAD_MS, TIMEOUT_MS));
      } finally {
        host.kill();
        await caller?.end();
      }
    },
  };
}

function figuresOf(calls: readonly OfferedCall[]): number[] {
  const settled = calls.filter(
    ({ sentMs, tookMs }) => sentMs + tookMs >= SETTLED_MS && sentMs + tookMs < LOAD_MS,
  );
  const replies = settled.filter(({ code }) => code === 'ok');
  const refusals = settled
    .filter(({ code }) => code === 'ERR_SWARM_MAILBOX_FULL')
    .map(({ tookMs }) => tookMs);
  const median = refusals.sort((one, other) => one - other)[refusals.length >> 1] ?? NaN;
  return [(1_000 * replies.length) / (LOAD_MS - SETTLED_MS), median];
}
