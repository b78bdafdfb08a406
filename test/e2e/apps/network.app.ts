// A node for partition and process pause tests. It records each message that its workers start and each reply
// that its callers accept, so that the history can be checked even if the process is killed.
import 'reflect-metadata';
import { subscribe } from 'node:diagnostics_channel';
import { ConsoleLogger, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ring, staticPeers, SwarmCluster, type SwarmEvent, SwarmModule, SwarmRegistry } from 'nestjs-swarm';
import { machineTime } from '../../support/fence-history.js';
import { Callers } from './network/callers.js';
import { lives, OnceCounter, RingCounter, StoredCounter } from './network/counters.js';
import { record } from './network/history.js';
import { counterStore } from './network/counter-store.js';
import { fingerprint } from './support/fingerprint.js';
import { inParallel } from './support/in-parallel.js';
import { serve } from './support/operations.js';

const { CLUSTER = '', ADDRESS = '', PORT = '', PEERS = '', DEBUG = '', PAUSE_PID } = process.env;
/** Limits the recorded history. The oldest entries are dropped. */
const MAX_EVENTS = 10_000;
const MAX_DISPATCHES = 100_000;
const REGISTER_AT_ONCE = 64;

@Module({
  imports: [
    SwarmModule.forRoot({
      cluster: CLUSTER,
      node: { name: 'node', host: ADDRESS, port: Number(PORT) },
      discovery: [staticPeers(PEERS.split(','))],
      debug: DEBUG !== '',
      store: counterStore,
      strategy: ring(),
    }),
  ],
  providers: [RingCounter, OnceCounter, ...(counterStore ? [StoredCounter] : [])],
})
class AppModule {}

// Exit if the test runner is killed, so that this process isn't orphaned.
process.once('disconnect', () => process.exit(1));

/** Logs millisecond timestamps, so that lines from several processes can be merged in order. */
class PreciseLogger extends ConsoleLogger {
  protected override getTimestamp(): string {
    return new Date().toISOString();
  }
}

// The modules have loaded, so the paused member isn't declared down before this node starts to join.
if (PAUSE_PID) process.kill(Number(PAUSE_PID), 'SIGSTOP');

const app = await NestFactory.createApplicationContext(AppModule, {
  logger: new PreciseLogger({
    colors: false,
    logLevels: ['error', 'warn', 'log', ...(DEBUG === '' ? [] : (['debug'] as const))],
  }),
});
app.enableShutdownHooks();
const registry = app.get(SwarmRegistry);
const cluster = app.get(SwarmCluster);
const { id: node } = cluster.self;
const callers = new Callers(registry, node);

/** Returns the machine-wide monotonic time, in milliseconds. */
function now(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

/** The time of each dispatch, with this node's incarnation and status at that time. */
const begun: Array<{ readonly at: number; readonly incarnation: number; readonly status: string }> = [];

subscribe('nestjs-swarm:dispatch', (message) => {
  const { name, type, fence, checkedAt } = message as Record<'name' | 'type', string> &
    Record<'fence' | 'checkedAt', number>;
  const at = machineTime(checkedAt);
  if (type === OnceCounter.name) record({ kind: 'begin', name, fence, at, node });
  const { incarnation, status } = cluster.self;
  begun.push({ at: Number(at) / 1e6, incarnation, status });
  if (begun.length > MAX_DISPATCHES) begun.splice(0, MAX_DISPATCHES / 2);
});

/** This node's events, except for worker lifecycle events. */
const events: Array<SwarmEvent & { readonly since: number }> = [];
cluster.events$.subscribe((event) => {
  if (event.type.startsWith('worker-')) return;
  events.push({ ...event, since: now() });
  if (events.length > MAX_EVENTS) events.splice(0, MAX_EVENTS / 2);
});

/** Returns the worker type that a name's prefix stands for. */
function typeOf(name: string): string {
  if (name.startsWith('stored-')) return StoredCounter.name;
  return (name.startsWith('once-') ? OnceCounter : RingCounter).name;
}

const operations = {
  settled: () => cluster.settled(),
  register: (names: string[], timeoutMs: number) =>
    inParallel(names.length, REGISTER_AT_ONCE, async (index) => {
      const name = names[index]!;
      await registry.register(name, typeOf(name), undefined, { timeoutMs });
    }),
  call: (name: string, pattern: string, data: unknown, timeoutMs: number) =>
    callers.call(name, pattern, data, timeoutMs),
  reach: (names: string[], withinMs: number) => callers.reach(names, withinMs),
  startLoad: (names: string[], everyMs: number) => callers.start(names, everyMs),
  stopLoad: () => callers.stop(),
  /** Sets an artificial delay for the `begin` hooks. */
  packFor: (ms: number) => void (lives.packMs = ms),
  packs: () => lives.packs,
  /**
   * Returns the dispatches since the machine time `since` that happened before this node rejoined with an
   * incarnation above `before`.
   */
  begunUnjoined: (since: number, before: number) =>
    begun.filter(
      ({ at, incarnation, status }) => at >= since && (incarnation <= before || status === 'joining'),
    ),
  incarnation: () => cluster.self.incarnation,
  hosted: () => [...lives.hosted.values()].map(({ name, fence }) => ({ name, fence })),
  slow: () => [...lives.slow],
  nodes: () => cluster.nodes().map(({ id, status }) => ({ id, status })),
  events: () => events,
  inspect: () => cluster.inspect(),
  explain: (name: string) => cluster.explain(name),
  fingerprint: () => fingerprint(registry),
};

serve(operations, node);
