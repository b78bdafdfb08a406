// Passes a worker with clients' keys through a real 0.4.0 node, which must never get a client's message.
import { Inject, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern } from '@nestjs/microservices';
import { firstValueFrom } from 'rxjs';
import { expect, it, onTestFinished } from 'vitest';
import * as current from '../../lib/index.js';
import { ClientAccess } from '../../lib/nest/services/client-access.js';
import { KernelHolder } from '../../lib/nest/services/kernel-holder.js';
import { openSqlite } from '../e2e/stores/support/open-sqlite.mjs';
import { PATIENT } from '../e2e/support/patience.js';
import * as stores from '../support/all-stores.js';
import { freePort } from '../support/free-port.js';
import { releasedModule } from './released-build.js';
import { releasedStores } from './support/stores.js';

type Library = typeof current;

const OLDER = await releasedModule<Library>('0.4.0', 'index');

/** Returns a function that adds a node to one cluster. */
async function newCluster(isStored: boolean, hasCollection = false) {
  const ports = await Promise.all([1, 2, 3].map(() => freePort()));
  const peers = ports.map((port) => `127.0.0.1:${port}`);
  const database = await openSqlite(':memory:');
  onTestFinished(() => database.close());
  return async (library: Library, nodes: number, types = ['Room']) => {
    const providers = types.map((type) => {
      @library.SwarmWorker({ type, idempotency: { maxKeys: 2 } })
      class Room {
        @library.SwarmState() private readonly lines = hasCollection ? new library.SwarmList<string>() : [];

        constructor(@Inject(library.SwarmGroups) private readonly groups: current.SwarmGroups) {}

        @MessagePattern('say')
        say() {
          return (this.lines as string[]).push('hello');
        }

        @MessagePattern('announce')
        async announce() {
          return [this.groups.publish('rooms', 'say'), await this.groups.multiCall('rooms', 'say')];
        }
      }
      return Room;
    });
    const { sqliteStore } = library === current ? stores : await releasedStores('0.4.0');
    const options = {
      ...{ ...PATIENT, cluster: 'chat', aloneAfterMs: 50, discovery: [library.staticPeers(peers)] },
      node: { host: '127.0.0.1', port: ports.shift()! },
      ...(isStored && { store: sqliteStore(database) }),
    };
    @Module({ imports: [library.SwarmModule.forRoot(options)], providers })
    class AppModule {}
    const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
    onTestFinished(() => app.close());
    const [cluster, registry] = [app.get(library.SwarmCluster), app.get(library.SwarmRegistry)];
    await cluster.ready({ nodes });
    const room = registry.ref('room', 'Room');
    const access = () => new ClientAccess(app.get(KernelHolder));
    const asClient = (ref = room) => access().refFor(ref, access().identify({ id: 'ada' }));
    return { app, cluster, registry, room, access, asClient };
  };
}

const say = (ref: current.WorkerRef, ...keys: string[]) =>
  Promise.all(keys.map((idempotencyKey) => ref.call('say', undefined, { idempotencyKey })));

it.each([
  { setup: 'replicas', isStored: false, meets: true },
  { setup: 'a store', isStored: true, meets: true },
  { setup: 'a store and a full restart', isStored: true, meets: false },
  { setup: 'a store and a collection', isStored: true, meets: false, hasCollection: true },
])('keeps both pools of keys through a rollback to 0.4.0, with $setup', async (setup) => {
  const boot = await newCluster(setup.isStored, setup.hasCollection);
  const first = await boot(current, 1);
  expect(await say(first.room, 'webhook')).toEqual([1]);
  expect(await say(first.asClient(), 'a', 'b', 'c')).toEqual([2, 3, 4]);
  if (!setup.meets) await first.app.close();
  const older = await boot(OLDER, setup.meets ? 2 : 1);
  if (setup.meets) await first.cluster.ready({ nodes: 2 });
  await first.app.close();

  expect(await say(older.room, 'later', 'webhook')).toEqual([5, 1]);

  const last = await boot(current, 2);
  await older.cluster.ready({ nodes: 2 });
  await older.app.close();
  expect(await say(last.asClient(), 'a', 'b', 'c', 'd')).toEqual([2, 3, 4, 6]);
  expect(await say(last.room, 'later', 'webhook')).toEqual([5, 1]);
});

it("refuses every kind of a client's message for a 0.4.0 host", async () => {
  const boot = await newCluster(false);
  await boot(OLDER, 1);
  const { app, cluster, registry, room, access, asClient } = await boot(current, 2, ['Lobby']);
  const dropped: unknown[] = [];
  cluster.events$.subscribe((event) => event.type === 'message-dropped' && dropped.push(event));
  expect(await room.call('say')).toBe(1);
  await app.get(current.SwarmGroups).join('rooms', 'room');

  access().assertHostsAreCurrent('Lobby');
  expect(() => access().assertHostsAreCurrent('Room')).toThrow(current.NoNodeAvailableError);
  const client = asClient();
  for (const sent of [
    () => client.call('say'),
    () => say(client, 'a'),
    () => firstValueFrom(client.stream('say')),
  ])
    await expect(sent()).rejects.toThrow(current.NoNodeAvailableError);
  client.cast('say');
  expect(await asClient(registry.ref('lobby', 'Lobby')).call('announce')).toEqual([expect.any(Number), []]);
  expect(await room.call('say')).toBe(2);
  expect(JSON.stringify(dropped)).toContain('too old');
});

it("keeps users' keys when their worker moves from a 0.5.0 host", async () => {
  const boot = await newCluster(false);
  const older = await boot(await releasedModule<Library>('0.5.0', 'index'), 1);
  const { room } = await boot(current, 2, []);
  const sayAll = async () => [
    ...(await say(room.as({ id: 1 }), 'a')),
    ...(await say(room.as({ id: 2 }), 'a')),
  ];
  expect(await sayAll()).toEqual([1, 2]);
  await boot(current, 3);
  await older.cluster.ready({ nodes: 3 });
  await older.app.close();
  expect(await sayAll()).toEqual([1, 2]);
});
