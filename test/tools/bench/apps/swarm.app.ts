import 'reflect-metadata';
import { createHash } from 'node:crypto';
import type { Socket } from 'node:net';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { Injectable, Module, type OnModuleInit } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import {
  ring,
  staticPeers,
  SwarmCluster,
  SwarmError,
  SwarmGroups,
  SwarmModule,
  SwarmRegistry,
  type WorkerRef,
} from 'nestjs-swarm';
import { postgresStore } from 'nestjs-swarm/postgres';
import { type Client, Pool } from 'pg';
import { bareReads, storeAt } from './read-databases.js';
import { bareUpdates } from './bare-updates.js';
import { BenchWorker } from './bench.worker.js';
import { collectionOperations } from './collection-operations.js';
import { ReplicatedCollectionWorker, StoredCollectionWorker } from './collection.worker.js';
import { deliveries } from './deliveries.js';
import { keptOperations } from './kept-operations.js';
import {
  BackedUpWorker,
  OrdinaryWorker,
  MovedWorker,
  RetriedWorker,
  SleepingWorker,
  StoredWorker,
} from './kept.worker.js';
import { rateOf, sharedNow, timeFor } from './load.js';
import { LoopDelayMeter } from './loop-delay.js';
import { checkEcho, payloadOf, type PayloadKind } from './payload.js';
import { rowOperations } from './row-operations.js';
import { serve } from './serve.js';
import { SteadyLoad } from './steady-load.js';
import { streamingOperations } from './streaming-operations.js';
import { StreamingWorker } from './streaming.worker.js';

/** Set if each node runs in its own network namespace, so that the network can be partitioned. */
const address = process.env['ADDRESS'];
const peers = process.env['PEERS'];
const secret = process.env['SECRET'];
const PORT = 7946;
/** The port of the PostgreSQL store, if there is one. */
const database = process.env['DATABASE'];
const pool =
  database === undefined
    ? undefined
    : new Pool({ host: '127.0.0.1', port: Number(database), user: 'postgres', database: 'postgres' });
const storeSockets = new Set<Socket>();
pool?.on('connect', (client) => storeSockets.add((client as Client).connection.stream as Socket));
const storeUrl = process.env['STORE_URL'];
const store =
  storeUrl === undefined ? pool && postgresStore(pool, { createTables: true }) : await storeAt(storeUrl);
/** The number of lookups between clock reads. */
const LOOKUPS = 10_000;
/** The number of `ownerOf` calls per tick, which take well under a millisecond. */
const OWNERS_A_SLICE = 200;

const meter = new LoopDelayMeter();

/** Starts the meter once Nest has created the application, before the node joins the cluster. */
@Injectable()
class MeterFromStart implements OnModuleInit {
  onModuleInit(): void {
    if (process.env['METER'] === 'boot') meter.start();
  }
}

@Module({
  imports: [
    SwarmModule.forRoot({
      cluster: process.env['CLUSTER'] ?? '',
      node: {
        hosting: process.env['HOSTING'] !== 'false',
        ...(address !== undefined && { host: address, port: PORT }),
      },
      // Without a store, a production node starts only with a choice for partitions.
      strategy: ring(),
      ...(secret !== undefined && { secret }),
      ...(peers !== undefined && { discovery: [staticPeers(peers.split(','))] }),
      store,
      ...(JSON.parse(process.env['OPTIONS'] ?? '{}') as object),
    }),
  ],
  providers: [
    BenchWorker,
    BackedUpWorker,
    MovedWorker,
    RetriedWorker,
    StreamingWorker,
    ReplicatedCollectionWorker,
    ...(store ? [StoredWorker, SleepingWorker, OrdinaryWorker, StoredCollectionWorker] : []),
    MeterFromStart,
  ],
})
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn'] });
const registry = app.get(SwarmRegistry);
const groups = app.get(SwarmGroups);
const cluster = app.get(SwarmCluster);
let load: SteadyLoad | undefined;

/** Much longer than a failover takes. */
const REACH_MS = 60_000;
/** How a call fails if its node crashes: without state, and with state. */
const CRASH_ERRORS = new Set(['ERR_SWARM_NODE_UNAVAILABLE', 'ERR_SWARM_CALL_INTERRUPTED']);

/** Calls a worker, and retries if its node crashed during the call. */
async function reach(name: string): Promise<void> {
  for (;;) {
    try {
      await registry.call(name, 'add', { add: 1 }, { timeoutMs: REACH_MS });
      return;
    } catch (error) {
      if (!(error instanceof SwarmError) || !CRASH_ERRORS.has(error.code)) throw error;
    }
  }
}

function refOf(name: string): WorkerRef<BenchWorker> {
  const ref = registry.whereis(name, BenchWorker);
  if (!ref) throw new Error(`"${name}" is not registered`);
  return ref;
}

/** Returns calls per second to a worker's `echo` handler through a ref. */
async function callRate(
  name: string,
  kind: PayloadKind,
  bytes: number,
  width: number,
  forMs: number,
): Promise<number> {
  const ref = refOf(name);
  const data = payloadOf(kind, bytes);
  checkEcho(await ref.call('echo', data), data);
  return rateOf(width, forMs, () => ref.call('echo', data));
}

/** Returns calls per second with a minimal payload. */
function addRate(name: string, width: number, forMs: number): Promise<number> {
  const ref = refOf(name);
  return rateOf(width, forMs, () => ref.call('add', { add: 1 }));
}

/** Returns the median latency of small calls while another worker on the same node echoes a large payload. */
async function besideLarge(large: string, small: string, bytes: number): Promise<number> {
  const times: number[] = [];
  const answered = new AbortController();
  const body = refOf(large)
    .call('echo', payloadOf('Buffer', bytes))
    .finally(() => answered.abort());
  const ref = refOf(small);
  // Until the write starts, the large payload counts as queued, and the link rejects further messages.
  await nextTurn();
  while (!answered.signal.aborted) {
    const began = performance.now();
    await ref.call('add', { add: 1 });
    times.push(performance.now() - began);
  }
  await body;
  return times.sort((a, b) => a - b)[times.length >> 1]!;
}

/** Resolves to the `sharedNow()` time at which `isSo` first returns true. */
async function when(isSo: () => boolean): Promise<number> {
  while (!isSo()) await sleep(1);
  return sharedNow();
}

function hosted(): number {
  return [...registry.registered({ node: cluster.self.id })].length;
}

/**
 * Resolves to the time at which this node sees `node` hosting `names` workers. It watches the registry,
 * because polling all names would take CPU time from the processes being measured.
 */
function hostsAt(node: string, names: number): Promise<number> {
  return new Promise((resolve) => {
    const held = new Set<string>();
    const look = (): void => {
      if (held.size < names) return;
      changes.unsubscribe();
      resolve(sharedNow());
    };
    const changes = registry.watch({ node }).subscribe(({ type, name }) => {
      if (type === 'unregistered') held.delete(name);
      else held.add(name);
      look();
    });
    for (const { name } of registry.registered({ node })) held.add(name);
    look();
  });
}

/**
 * Counts the names that `node` owns. It yields regularly, because this process's event loop delay may be
 * under measurement.
 */
async function belongTo(node: string, prefix: string, count: number): Promise<number> {
  let belong = 0;
  for (let index = 0; index < count; index++) {
    if (cluster.ownerOf(`${prefix}${index}`, BenchWorker) === node) belong++;
    if (index % OWNERS_A_SLICE === 0) await nextTurn();
  }
  return belong;
}

function misplaced(names: readonly string[]): number {
  return names.filter((name) => registry.whereis(name)?.node !== cluster.ownerOf(name, BenchWorker)).length;
}

/** Returns a hash of the registry, which is equal on nodes that have converged. */
function digest(): string {
  const hash = createHash('sha1');
  const rows = [...registry.registered()].map(({ name, node, fence }) => `${name} ${node} ${fence}`);
  for (const row of rows.sort()) hash.update(`${row}\n`);
  return hash.digest('hex');
}

function namesOf(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}${index}`);
}

/**
 * Returns `whereis` lookups per second. With `anew`, each lookup builds a new string, as an HTTP request
 * would.
 */
function lookupRate(prefix: string, count: number, forMs: number, anew: boolean): number {
  const names = namesOf(prefix, count);
  return rateOfFinding(count, forMs, (at) => registry.whereis(anew ? `${prefix}${at}` : (names[at] ?? '')));
}

/** The baseline for `lookupRate`: lookups per second in a plain `Map`. */
function mapRate(prefix: string, count: number, forMs: number): number {
  const map = new Map(namesOf(prefix, count).map((name, index) => [name, { index }]));
  const names = namesOf(prefix, count);
  return rateOfFinding(count, forMs, (at) => map.get(names[at] ?? '')?.index);
}

/** Returns calls to `find` per second. It visits the indexes below `count` in a scattered order. */
function rateOfFinding(count: number, forMs: number, find: (at: number) => unknown): number {
  // Coprime with `count`, so that every index is visited.
  const step = 7919;
  let done = 0;
  let found = 0;
  let at = 0;
  const began = performance.now();
  do {
    for (let index = 0; index < LOOKUPS; index++) {
      at = (at + step) % count;
      if (find(at) !== undefined) found++;
    }
    done += LOOKUPS;
  } while (performance.now() < began + forMs);
  const rate = (done / (performance.now() - began)) * 1000;
  if (found !== done) throw new Error(`${done - found} of ${done} lookups found nothing`);
  return rate;
}

async function multiCall(group: string, members: number): Promise<number> {
  const began = performance.now();
  const answers = await groups.multiCall(group, 'add', { add: 1 });
  const took = performance.now() - began;
  if (answers.length !== members) throw new Error(`${answers.length} of ${members} members replied`);
  return took;
}

serve(cluster.self.id, {
  ready: (nodes: number) => cluster.ready({ nodes }),
  count: () => registry.count(),
  /** Resolves once this node's registry has exactly `names` names. */
  knows: async (names: number) => {
    while (registry.count() !== names) await sleep(5);
  },
  register: (prefix: string, from: number, count: number, width: number, args?: { group: string }) =>
    timeFor(count, width, (index) => registry.register(`${prefix}${from + index}`, BenchWorker, args)),
  unregister: (prefix: string, from: number, count: number, width: number) =>
    timeFor(count, width, async (index) => {
      const name = `${prefix}${from + index}`;
      if (!(await registry.unregister(name))) throw new Error(`"${name}" was not registered`);
    }),
  /** Registers a name that `node` owns, and returns it. */
  registerOn: async (node: string, prefix: string) => {
    for (let index = 0; ; index++) {
      const name = `${prefix}${index}`;
      if (cluster.ownerOf(name, BenchWorker) !== node) continue;
      const ref = await registry.register(name, BenchWorker);
      if (ref.node !== node) throw new Error(`"${name}" runs on ${ref.node}`);
      return name;
    }
  },
  /** Resolves once every worker has replied. */
  reachAll: (prefix: string, count: number, width: number) =>
    timeFor(count, width, (index) => reach(`${prefix}${index}`)),
  hosted,
  lookupRate,
  mapRate,
  callRate,
  addRate,
  besideLarge,
  /** Resolves to the time at which this node's registry has `names` names. */
  knownAt: (names: number) => when(() => registry.count() === names),
  /** Resolves to the time at which this node sees `nodes` nodes up. */
  upAt: (nodes: number) =>
    when(() => cluster.nodes().filter(({ status }) => status === 'up').length === nodes),
  hostsAt,
  belongTo,
  misplaced: (prefix: string, count: number) => misplaced(namesOf(prefix, count)),
  settled: () => cluster.settled(),
  nodesUp: () => cluster.nodes().filter(({ status }) => status === 'up').length,
  /** Counts the workers whose total is below `least`. */
  below: async (prefix: string, count: number, least: number, width: number) => {
    let below = 0;
    await timeFor(count, width, async (index) => {
      if ((await registry.call<number>(`${prefix}${index}`, 'add', { add: 0 })) < least) below++;
    });
    return below;
  },
  digest,
  now: sharedNow,
  load: (prefix: string, count: number, perSecond: number) => {
    const add = (name: string, by: number): Promise<number> =>
      registry.call<number>(name, 'add', { add: by });
    load = new SteadyLoad(namesOf(prefix, count), perSecond, add);
  },
  beginPhase: () => load?.beginPhase(),
  phase: () => load?.phase(),
  endLoad: () => load?.stop(),
  /** Adds `by` to every worker, and returns the sum of their totals. */
  addAll: async (prefix: string, count: number, by: number, width: number) => {
    let sum = 0;
    await timeFor(count, width, async (index) => {
      const total = await registry.call<number>(`${prefix}${index}`, 'add', { add: by });
      sum += total;
    });
    return sum;
  },
  /** Drains this node, and returns the duration and the number of workers moved. */
  drain: async () => {
    const began = performance.now();
    const report = await cluster.drain();
    return { ms: performance.now() - began, moved: report.moved };
  },
  startMeter: () => meter.start(),
  stopMeter: () => meter.stop(),
  members: (group: string) => groups.members(group).length,
  arm: () => deliveries.arm(),
  lastDelivery: () => deliveries.last(),
  /** Publishes a message, and returns the `sharedNow()` time at which it was sent. */
  publish: (group: string, members: number) => {
    const at = sharedNow();
    const addressed = groups.publish(group, 'publish', { add: 1 });
    if (addressed !== members) throw new Error(`${addressed} of ${members} members were addressed`);
    return at;
  },
  multiCall,
  ...keptOperations(registry, cluster, reach),
  bytesSentToStore: () => [...storeSockets].reduce((sum, { bytesWritten }) => sum + bytesWritten, 0),
  ...collectionOperations(registry),
  ...streamingOperations(registry),
  ...rowOperations(Number(database)),
  ...bareUpdates(),
  ...bareReads(),
  /** Returns the memory usage after garbage collection. */
  memory: async () => {
    if (!globalThis.gc) throw new Error('the process was started without --expose-gc');
    await sleep(200);
    globalThis.gc();
    globalThis.gc();
    const { heapUsed, external, rss } = process.memoryUsage();
    return { heap: heapUsed, external, rss };
  },
});
