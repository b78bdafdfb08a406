// Enters a worker's presence beside a real node of 0.4.0, which doesn't know presence.
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import * as current from '../../lib/index.js';
import { watchMembers } from '../behavior/support/boards.js';
import { PATIENT } from '../e2e/support/patience.js';
import { eventually } from '../support/eventually.js';
import { freePort } from '../support/free-port.js';
import { releasedModule } from './released-build.js';

type Library = typeof current;

it('keeps the members on a 0.4.0 node, which refuses seats, and applies their leaves after a move', async () => {
  const ports = await Promise.all([1, 2, 3, 4].map(() => freePort()));
  const peers = ports.map((port) => `127.0.0.1:${port}`);

  async function boot(library: Library, nodes: number, isHost = true) {
    @library.SwarmWorker({ type: 'Room' })
    class Room {
      @library.SwarmState() private readonly log: string[] = [];
      readonly people =
        library === current ? new current.Presence<number, string>({ graceMs: 0 }) : undefined!;

      onMemberJoin({ user }: { user: string }) {
        this.log.push(`+${user}`);
      }

      onMemberLeave({ user }: { user: string }) {
        this.log.push(`-${user}`);
      }

      @MessagePattern('write')
      write(line: string | undefined) {
        if (line) this.log.push(line);
        return this.log;
      }
    }
    if (library === current) current.SwarmPresence()(Room.prototype, 'people');
    const options = {
      ...PATIENT,
      cluster: 'rooms',
      aloneAfterMs: 50,
      node: { host: '127.0.0.1', port: ports.shift()!, hosting: isHost },
      discovery: [library.staticPeers(peers)],
    };
    @Module({ imports: [library.SwarmModule.forRoot(options)], providers: [Room] })
    class AppModule {}
    const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
    onTestFinished(() => app.close());
    const cluster = app.get(library.SwarmCluster);
    await cluster.ready({ nodes });
    return { app, cluster, room: app.get(library.SwarmRegistry).ref('room', Room) };
  }

  const first = await boot(current, 1);
  const { room } = await boot(current, 2, false);
  const [ann, view] = [room.enter('ann', 1), watchMembers(room)];
  await eventually(async () => expect(await room.call('write')).toEqual(['+ann']));

  const older = await boot(await releasedModule<Library>('0.4.0', 'index'), 3);
  await first.cluster.ready({ nodes: 3 });
  await first.app.close();
  const refusal = { name: 'UnknownPatternError', message: expect.stringContaining('has no presence') };
  expect(await ann.ended).toMatchObject(refusal);
  expect(await room.enter('bob', 1).ended).toMatchObject(refusal);
  await eventually(() => expect(view.end).toMatchObject(refusal));
  await room.call('write', 'older');

  await boot(current, 3);
  await older.cluster.ready({ nodes: 3 });
  await older.app.close();
  await eventually(async () => expect(await room.call('write')).toEqual(['+ann', 'older', '-ann']));
  room.enter('cat', 1);
  await eventually(async () => expect(await room.call('write')).toEqual(['+ann', 'older', '-ann', '+cat']));
});
