// A node for `test/network/history`, which uses only the public API. The process reports that it's up once its modules
// have loaded, and starts its node on command, so that a fault controls exactly when the node joins.
import 'reflect-metadata';
import { setTimeout as passed } from 'node:timers/promises';
import { ConsoleLogger, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern, Payload } from '@nestjs/microservices';
import {
  type DiscoveryProvider,
  ReadOnly,
  ring,
  SwarmCluster,
  SwarmList,
  SwarmModule,
  type SwarmNode,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
} from 'nestjs-swarm';
import { EndingList, SleepyEndingList } from './history/ending-list.js';
import { EMPTY, type Version, withItem } from './history/version.js';
import { workerOptions } from './history/worker-options.js';
import { counterStore, portlessOptions } from './network/counter-store.js';
import { serve } from './support/operations.js';
import { swarmOptions } from './support/swarm-options.js';

export type Address = Pick<SwarmNode, 'host' | 'port'>;

export interface NodeStatus {
  /** This node's ID and incarnation. */
  readonly self: string;
  /** The ID and incarnation of each member that is up, including this node. */
  readonly members: readonly string[];
  readonly isReady: boolean;
  /** The number of workers that run on this node. */
  readonly workers: number;
  /** True if no node is missing, and no worker on this node lacks a replica. */
  readonly isWhole: boolean;
}

const hasEndings = process.env['HAS_ENDINGS'] === 'true';
const Items = (process.env['HAS_COLLECTIONS'] === 'true' ? SwarmList : Array) as ArrayConstructor;

@SwarmWorker(workerOptions)
class List {
  @SwarmState() private items = new Items<number>();
  @SwarmState() private version = EMPTY;

  @MessagePattern('append')
  append(@Payload() item: number): Version {
    this.items.push(item);
    this.version = withItem(this.version, item);
    return this.version;
  }

  @MessagePattern('slowAppend')
  async slowAppend(@Payload() item: number): Promise<Version> {
    await passed(3);
    return this.append(item);
  }

  @ReadOnly()
  @MessagePattern('read')
  read(): Version {
    return this.version;
  }

  /** An ordinary handler that happens to change nothing, such as a rejected withdrawal. */
  @MessagePattern('peek')
  peek(): Version {
    return this.version;
  }

  @MessagePattern('dump')
  dump(): number[] {
    return [...this.items];
  }
}

/** With a store, this type sleeps between most of its messages. */
@SwarmWorker({
  ...workerOptions,
  ...(counterStore && workerOptions.durability === undefined && { idleMs: 120 }),
})
class SleepyList extends List {}

function typeOf(name: string): string {
  const [awake, sleepy] = name.includes('ending-') ? [EndingList, SleepyEndingList] : [List, SleepyList];
  return (name.startsWith('sleepy-') ? sleepy : awake).name;
}

/** The addresses that the test has published, like the records of a DNS name. */
let peers: readonly Address[] = [];
const discovery: DiscoveryProvider = { name: 'test', candidates: () => Promise.resolve(peers) };

/** Logs the machine's monotonic time, which the history also uses. */
class HistoryLogger extends ConsoleLogger {
  protected override getTimestamp(): string {
    return now().toFixed(0);
  }
}

function now(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

/** How far the wall clock is ahead. The history uses the monotonic clock. */
let clockAheadMs = 0;
const trueNow = Date.now;
Date.now = () => trueNow() + clockAheadMs;

const idOf = ({ id, incarnation }: SwarmNode): string => `${id} ${incarnation}`;
const losses: Array<{ readonly name: string; readonly at: number }> = [];
let registry: SwarmRegistry;
let cluster: SwarmCluster;

async function start(address: Address): Promise<void> {
  const node = { name: 'node', ...address };
  const links = process.env['HAS_LINKS'] === 'true' ? portlessOptions() : {};
  const choice = counterStore ? { store: counterStore } : { strategy: ring() };
  @Module({
    imports: [SwarmModule.forRoot({ ...choice, ...swarmOptions(), node, discovery: [discovery], ...links })],
    providers: [List, SleepyList, ...(hasEndings ? [EndingList, SleepyEndingList] : [])],
  })
  class AppModule {}

  const logger = new HistoryLogger({ colors: false, logLevels: ['error', 'warn', 'log'] });
  const app = await NestFactory.createApplicationContext(AppModule, { logger, abortOnError: false });
  app.enableShutdownHooks();
  registry = app.get(SwarmRegistry);
  cluster = app.get(SwarmCluster);
  cluster.events$.subscribe((event) => {
    if (event.type === 'state-lost') losses.push({ name: event.name, at: now() });
  });
}

function status(): NodeStatus {
  const { self, nodes, copies, missing, workers } = cluster.inspect();
  return {
    self: idOf(self),
    members: nodes.filter((node) => node.status === 'up').map(idOf),
    isReady: cluster.isHealthy().swarm.status === 'up',
    workers,
    isWhole: copies.lacking === 0 && missing.length === 0,
  };
}

// Exit if the test runner is killed, so that this process isn't orphaned.
process.once('disconnect', () => process.exit(1));

serve(
  {
    start,
    status,
    setClock: (aheadMs: number) => void (clockAheadMs = aheadMs),
    discover: (addresses: Address[]) => void (peers = addresses),
    call: (name: string, pattern: string, item: number | null, key: string | null) =>
      registry.ref(name, typeOf(name)).call(pattern, item, { idempotencyKey: key ?? undefined }),
    unregister: (name: string) => registry.unregister(name),
    settled: (timeoutMs: number) => cluster.settled({ timeoutMs }),
    losses: () => losses,
  },
  'not started',
);
