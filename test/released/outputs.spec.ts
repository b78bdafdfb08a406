// Follows an output beside a real node of 0.4.0, which doesn't know outputs.
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import * as current from '../../lib/index.js';
import { watch } from '../behavior/support/readers.js';
import { PATIENT } from '../e2e/support/patience.js';
import { eventually } from '../support/eventually.js';
import { freePort } from '../support/free-port.js';
import { releasedModule } from './released-build.js';

type Library = typeof current;

it('keeps an output on a 0.4.0 node, which rejects followers and forwards them after a move', async () => {
  const ports = await Promise.all([1, 2, 3, 4].map(() => freePort()));
  const peers = ports.map((port) => `127.0.0.1:${port}`);

  let beforeMove: (() => Promise<void>) | undefined;

  async function boot(library: Library, nodes: number, isHost = true) {
    @library.SwarmWorker({ type: 'Chat' })
    class Chat {
      @library.SwarmState() private calls = 0;
      readonly answer = library === current ? new current.TaskOutput<string>() : undefined!;

      @MessagePattern('write')
      write(@Payload() [method, item]: ['open' | 'write' | 'close', string]) {
        if (library === current) this.answer[method](item);
        return ++this.calls;
      }

      @library.OnHandoff('begin')
      async begin() {
        await beforeMove?.();
      }
    }
    if (library === current) current.SwarmOutput()(Chat.prototype, 'answer');
    const options = {
      ...PATIENT,
      cluster: 'chats',
      aloneAfterMs: 50,
      node: { host: '127.0.0.1', port: ports.shift()!, hosting: isHost },
      discovery: [library.staticPeers(peers)],
    };
    @Module({ imports: [library.SwarmModule.forRoot(options)], providers: [Chat] })
    class AppModule {}
    const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
    onTestFinished(() => app.close());
    const cluster = app.get(library.SwarmCluster);
    await cluster.ready({ nodes });
    return { app, cluster, chat: app.get(library.SwarmRegistry).ref('chat', Chat) };
  }

  const first = await boot(current, 1);
  await first.chat.call('write', ['open', 'a']);
  const { chat, cluster } = await boot(current, 2, false);
  const early = watch(chat.follow('answer'));
  await eventually(() => expect(early.items).toEqual(['a']));

  const older = await boot(await releasedModule<Library>('0.4.0', 'index'), 3);
  await first.cluster.ready({ nodes: 3 });
  await first.app.close();
  await eventually(() => expect(early.end).toBeInstanceOf(current.UnknownPatternError));
  expect(early.end).toMatchObject({ pattern: 'answer', message: expect.stringContaining('has no outputs') });
  expect(await chat.call('write', ['write', 'ignored'])).toBe(2);

  let late: { items: unknown[]; end: unknown } | undefined;
  beforeMove = async () => {
    late ??= watch(chat.follow('answer'));
    await eventually(() => expect(cluster.inspect().queues.calls).toBe(1));
  };
  await boot(current, 3);
  await older.cluster.ready({ nodes: 3 });
  await older.app.close();
  await eventually(() => expect(late).toMatchObject({ items: ['a'], end: undefined }));
  await chat.call('write', ['close', 'b']);
  await eventually(() => expect(late).toMatchObject({ items: ['a', 'b'], end: 'completed' }));
});
