// The clusters that the history tests run, each with the faults that it must survive and with what it promises.
import type { Guarantee } from './checker.js';
import type { ClusterOptions } from './cluster.js';
import type { Fault } from './faults.js';

export interface Configuration extends ClusterOptions {
  /** Each of these happens once, in the order that the seed picks. */
  readonly faults: readonly Fault[];
  readonly guarantee: Guarantee;
  /** True if every call must succeed. */
  readonly failsNoCall?: boolean;
}

const CRASHES: readonly Fault[] = [
  'kill',
  'crash loop',
  'power loss',
  'short pause',
  'broken link',
  'restart',
  'deploy',
];
const PAUSES: readonly Fault[] = ['pause', 'borderline pause'];
const PARTITIONS: readonly Fault[] = [
  'partition',
  'borderline partition',
  'partition during a join',
  'partition during a drain',
];
const CLOCK_FAULTS: readonly Fault[] = ['clock jump', 'wrong clock at start'];
const DRAIN_FAULTS: readonly Fault[] = ['kill during a drain', 'pause during a drain'];
const QUORUM_FAULTS: readonly Fault[] = [...CRASHES, ...PAUSES, ...PARTITIONS];
const STORE_FAULTS: readonly Fault[] = [
  ...QUORUM_FAULTS,
  'kill all',
  'restart during a partition',
  'database crash',
  'database partition',
  'database crash during a partition',
];
const ALL_FAULTS: readonly Fault[] = [
  ...STORE_FAULTS,
  'partition that starts in one direction',
  'partition with resets',
  'late discovery',
];
const LINK_FAULTS: readonly Fault[] = [
  'kill',
  'power loss',
  'pause',
  'deploy',
  'database crash',
  'database outage',
  'database pause',
  'database partition',
];
const MONGO_FAULTS: readonly Fault[] = [...ALL_FAULTS, 'election', 'partition with the primary'];

const worker = { retryCalls: true };
const guarantee = 'linearizable';
const hasEndings = true;

function times(count: number, ...faults: readonly Fault[]): Fault[] {
  return Array.from({ length: count }, () => faults).flat();
}

export const CONFIGURATIONS = {
  'ring, crashes': { worker, guarantee, faults: CRASHES },
  'ring, pauses': { worker, guarantee, faults: times(3, ...PAUSES) },
  'ring, partitions with one writing side': {
    worker,
    guarantee: 'durable',
    faults: times(2, 'partition with one writing side', 'partition that starts in one direction'),
  },
  'ring, partitions': {
    worker,
    guarantee: 'losses are reported',
    faults: times(2, 'partition', 'borderline partition'),
  },
  // The lone node serves empty workers.
  'ring, late discovery': { worker, guarantee: 'durable', faults: times(3, 'late discovery') },
  'ring, late discovery with minNodes': {
    worker,
    module: { minNodes: 2 },
    guarantee,
    faults: times(3, 'late discovery'),
  },
  'ring, deploys without retries': {
    worker: {},
    guarantee,
    failsNoCall: true,
    faults: times(2, 'deploy', 'restart'),
  },
  'store, PostgreSQL': { worker, store: 'postgres', guarantee, faults: ALL_FAULTS },
  'store, Redis': { worker, store: 'redis', guarantee, faults: ALL_FAULTS },
  'store, MariaDB': { worker, store: 'mariadb', guarantee, faults: ALL_FAULTS },
  'store, MySQL with collections': {
    worker,
    store: 'mysql',
    hasCollections: true,
    guarantee,
    faults: ALL_FAULTS,
  },
  'store, MongoDB': { worker, store: 'mongodb', guarantee, faults: MONGO_FAULTS },
  'store, MongoDB with collections': {
    worker,
    store: 'mongodb',
    hasCollections: true,
    guarantee,
    faults: MONGO_FAULTS,
  },
  'store, beside the latest release': {
    worker,
    store: 'postgres',
    isUpgrading: true,
    guarantee,
    faults: ALL_FAULTS,
  },
  'links, store': {
    worker,
    store: 'postgres',
    hasLinks: true,
    hasEndings,
    guarantee,
    faults: [...LINK_FAULTS, 'kill all'],
  },
  'endings, ring': {
    worker,
    hasEndings,
    guarantee,
    faults: times(3, 'kill', 'kill', 'short pause', ...PAUSES),
  },
  'endings, store, PostgreSQL': {
    worker,
    store: 'postgres',
    hasEndings,
    guarantee,
    faults: ALL_FAULTS,
  },
  'endings, store, Redis': {
    worker,
    store: 'redis',
    hasEndings,
    guarantee,
    faults: ALL_FAULTS,
  },
  'endings, interrupted drains, ring': { worker, hasEndings, guarantee, faults: times(2, ...DRAIN_FAULTS) },
  'endings, interrupted drains, store, PostgreSQL': {
    worker,
    store: 'postgres',
    hasEndings,
    guarantee,
    faults: times(2, ...DRAIN_FAULTS),
  },
  'unfit nodes, ring': { worker, guarantee, failsNoCall: true, faults: times(2, ...CLOCK_FAULTS) },
  'unfit nodes, store, PostgreSQL': {
    worker,
    store: 'postgres',
    module: { callTimeoutMs: 30_000 },
    guarantee,
    failsNoCall: true,
    faults: ['database loss', 'database loss with resets', ...times(2, ...CLOCK_FAULTS)],
  },
  'quorum of 3 nodes': { worker, quorum: 2, guarantee, faults: QUORUM_FAULTS },
  'quorum of 5 nodes': { worker, quorum: 3, nodes: 5, guarantee, faults: QUORUM_FAULTS },
  'quorum, restarts during partitions': {
    worker,
    quorum: 2,
    guarantee,
    faults: times(4, 'restart during a partition'),
  },
  'quorum, deploys without retries': {
    worker: {},
    quorum: 2,
    // The deploy's steps are less than `leaseMs` apart, and calls wait until the new nodes have seats.
    module: { leaseMs: 5_000 },
    guarantee,
    failsNoCall: true,
    faults: times(2, 'deploy'),
  },
  'quorum, store': { worker, quorum: 2, store: 'postgres', guarantee, faults: STORE_FAULTS },
} satisfies Record<string, Configuration>;

/** Saves state only when a worker moves, so a crash must fail the check. */
export const CONTROL: Configuration = {
  worker: { durability: 'moves' },
  guarantee: 'durable',
  faults: ['kill'],
};
