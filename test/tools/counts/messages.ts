// Counts operations between Nest applications that run in this process, and are linked over TCP with a secret.
import { randomUUID } from 'node:crypto';
import { setImmediate as nextTick } from 'node:timers/promises';
import { Module, type Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { firstValueFrom, lastValueFrom, type Observable, skip, Subject } from 'rxjs';
import {
  type StateStore,
  staticPeers,
  SwarmCluster,
  SwarmGroups,
  SwarmModule,
  SwarmRegistry,
} from '../../../lib/index.js';
import { memoryStore } from '../../../lib/stores/memory-store.js';
import { PATIENT } from '../../e2e/support/patience.js';
import { withTimeStopped } from '../../support/stopped-time.js';
import { count, type Counts, medianOf } from './meter.js';
import { Account, Catalog, finished, Plain, Room, Stateful } from './workers.js';

const SAMPLES = 5;
/** Something is allocated once in 32 messages, so smaller samples would differ by their phase. */
const SAMPLE_SIZE = 32;
/** Samples that are discarded, because V8 compiles functions and allocates their feedback when they first run. */
const WARM_UP = 6;
/** The number of group members, subscribers, or stream items. */
const MANY = 100;
const PAYLOAD = { id: 7, name: 'sensor-7', value: 20.5, ok: true };

type Operation = () => unknown;

export async function countMessages(): Promise<Record<string, Counts>> {
  return { ...(await withStore()), ...(await withReplicas()) };
}

/** With one host, the counts don't depend on where a name is placed. */
async function withStore(): Promise<Record<string, Counts>> {
  const [host, caller] = await startCluster(
    [true, false],
    [Plain, Stateful, Room, Catalog, Account],
    memoryStore(),
  );
  const [local, remote, groups] = [
    host!.get(SwarmRegistry),
    caller!.get(SwarmRegistry),
    caller!.get(SwarmGroups),
  ];
  let lastName = 1_000_000;
  const newName = (): string => `name-${lastName++}`;
  const keyed = (name: string) =>
    remote.ref(name, Account).call('add', undefined, { idempotencyKey: randomUUID() });
  for (let member = 0; member < MANY; member++)
    await remote.register(newName(), Plain).then((ref) => groups.join('all', ref));
  await remote.ref('catalog', Catalog).call('fill', 2_000);

  return countEach({
    'local call': () => local.ref('plain', Plain).call('echo', PAYLOAD),
    'remote call': () => remote.ref('plain', Plain).call('echo', PAYLOAD),
    'stored call': () => remote.ref('stored', Stateful).call('add'),
    'read-only call': () => remote.ref('stored', Stateful).call('read'),
    'read beside 250 objects': () => remote.ref('room', Room).call('size'),
    'write to one of 250 objects': () => remote.ref('room', Room).call('score'),
    'keyed call': () => keyed('keyed'),
    'keyed call that creates its worker': () => keyed(newName()),
    'change of one stored entry in 2,000': () => remote.ref('catalog', Catalog).call('raise'),
    'task of three steps': () =>
      until(finished, 1, () => remote.ref('busy', Account).call('work', newName())),
    'register and unregister': async () => remote.unregister(await remote.register(newName(), Plain)),
    'whereis, 100 times': () => {
      for (let done = 0; done < MANY; done++) remote.whereis('plain');
    },
    'stream of 100 items': () => lastValueFrom(remote.ref('plain', Plain).stream('count', MANY)),
    'multiCall to 100 members': () => groups.multiCall('all', 'echo', PAYLOAD),
    'publish to 100 members': () => until(finished, MANY, () => groups.publish('all', 'signal')),
  });
}

/** Whichever host gets a worker, the other one has its replica. */
async function withReplicas(): Promise<Record<string, Counts>> {
  const apps = await startCluster([true, true, false], [Stateful, Catalog]);
  const remote = apps[2]!.get(SwarmRegistry);
  const watched = remote.ref('watched', Stateful);
  const items = new Subject<unknown>();
  await remote.ref('catalog', Catalog).call('fill', 2_000);
  await until(items, MANY, () => {
    for (let reader = 0; reader < MANY; reader++) watched.feed('totals').subscribe(items);
  });

  return countEach({
    'replicated call': () => remote.ref('replicated', Stateful).call('add'),
    'change of one replicated entry in 2,000': () => remote.ref('catalog', Catalog).call('raise'),
    'feed event to 100 subscribers': () => until(items, MANY, () => watched.call('add')),
  });
}

/** Runs `start`, and resolves once it has finished and `events` has emitted that many times. */
function until(events: Observable<unknown>, times: number, start: () => unknown): Promise<unknown> {
  return Promise.all([firstValueFrom(events.pipe(skip(times - 1))), start()]);
}

/** Time stands still, so that a slow machine causes no heartbeats, and no yields to the event loop. */
async function countEach(operations: Record<string, Operation>): Promise<Record<string, Counts>> {
  const { now } = Date;
  const stoppedAt = now();
  Date.now = () => stoppedAt;
  const counts: Record<string, Counts> = {};
  /** What a sample of this size allocates by itself. */
  const overheads: Record<number, Counts> = {};
  await withTimeStopped(async () => {
    for (const [title, operation] of Object.entries(operations)) {
      const size = title.includes(String(MANY)) ? 4 : SAMPLE_SIZE;
      overheads[size] ??= await countOne(() => undefined, size);
      const { calls, bytes } = await countOne(operation, size);
      counts[title] = { calls, bytes: bytes - overheads[size].bytes };
    }
  });
  Date.now = now;
  return counts;
}

/** @param size the number of operations per sample */
async function countOne(operation: Operation, size: number): Promise<Counts> {
  const sample = async (): Promise<void> => {
    for (let done = 0; done < size; done++) {
      await operation();
      // Otherwise, what follows a reply would share a frame or a save with the next operation only sometimes.
      for (let tick = 0; tick < 3; tick++) await nextTick();
    }
  };
  for (let round = 0; round < WARM_UP; round++) await sample();
  const samples: Counts[] = [];
  while (samples.length < SAMPLES) samples.push(await count(size, sample));
  // A table that grows only ever adds bytes, and it does so in most samples of an operation that adds workers.
  return { ...medianOf(samples), bytes: Math.round(Math.min(...samples.map(({ bytes }) => bytes))) };
}

/** @param hosting for each node, true if it hosts workers */
export async function startCluster(hosting: readonly boolean[], providers: Type[], store?: StateStore) {
  const common = { ...PATIENT, suspectAfterMs: 600_000, cluster: randomUUID(), secret: randomUUID(), store };
  const apps = [];
  const peers: string[] = [];
  for (const isHost of hosting) {
    const discovery = peers.length > 0 ? [staticPeers([...peers])] : [];
    const node = { host: '127.0.0.1', port: 0, hosting: isHost };
    @Module({ imports: [SwarmModule.forRoot({ ...common, discovery, node })], providers })
    class AppModule {}
    const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
    peers.push(app.get(SwarmCluster).self.id.split('@')[1]!);
    apps.push(app);
  }
  await Promise.all(apps.map((app) => app.get(SwarmCluster).ready({ nodes: apps.length })));
  return apps;
}
