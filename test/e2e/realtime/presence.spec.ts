// Runs the code in docs/guides/presence.md in real processes, with Socket.IO clients and the default timeouts.
import { randomUUID } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { io } from 'socket.io-client';
import { expect, it, onTestFinished } from 'vitest';
import { compilePage } from '../../package/support/compiled-page.js';
import { ServerProcess } from '../../package/support/server-process.js';
import { PATIENCE_MS } from '../support/patience.js';
import { PROMPT_EXIT_MS } from './support/prompt-exit.js';

const MAIN = `
import 'reflect-metadata';
import { Controller, Delete, Get, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { SwarmCluster, SwarmModule, SwarmRegistry } from 'nestjs-swarm';
import type { Socket } from 'socket.io';
import { CanvasGateway } from './canvas/canvas.gateway.js';
import { Canvas } from './canvas/canvas.worker.js';

class NamingGateway extends CanvasGateway {
  override handleConnection(socket: Socket) {
    socket.data.name = socket.handshake.auth.name;
    super.handleConnection(socket);
  }
}

@Controller()
class ProbeController {
  constructor(private readonly cluster: SwarmCluster, private readonly swarm: SwarmRegistry) {}

  @Delete('canvas')
  delete() {
    return this.swarm.unregister('canvas');
  }

  @Get('probe')
  async probe() {
    await this.cluster.ready({ nodes: 1 });
    const canvas = this.swarm.ref('canvas', Canvas);
    return { ...(await canvas.call('stats')), isHost: canvas.node === this.cluster.self.id };
  }
}

@Module({
  imports: [SwarmModule.forRoot({ cluster: process.env.CLUSTER, suspectAfterMs: 15_000, callTimeoutMs: 30_000 })],
  controllers: [ProbeController],
  providers: [Canvas, NamingGateway],
})
class AppModule {}

const app = await NestFactory.create(AppModule);
app.enableShutdownHooks();
await app.init();
await app.get(SwarmCluster).ready({ nodes: 3, timeoutMs: 60_000 });
await app.get(SwarmCluster).settled();
await app.listen(0, '127.0.0.1');
console.log('listening on port ' + app.getHttpServer().address().port);
`;

const until = <T>(read: () => T) => expect.poll(read, { timeout: PATIENCE_MS, interval: 10 });

/** Connects a client that keeps moving its cursor, and records the names in each list. */
function visit(server: ServerProcess, name: string) {
  const socket = io(`http://127.0.0.1:${server.port}`, { transports: ['websocket'], auth: { name } });
  const lists: string[] = [];
  const positions = new Map<string, number>();
  socket.on('members', (members: Array<{ user: { name: string }; data: { x: number } }>) => {
    lists.push(String(members.map(({ user }) => user.name).sort()));
    for (const { user, data } of members) positions.set(user.name, data.x);
  });
  let x = 0;
  const timer = setInterval(() => socket.emit('cursor', { x: ++x, y: 0 }), 20);
  onTestFinished(() => {
    clearInterval(timer);
    socket.close();
  });
  return { socket, lists, positions, x: () => x };
}

it("keeps the other members through a crash of the worker's node and a shutdown, and exits promptly", async () => {
  const folder = await compilePage('docs/guides/presence.md', { 'src/main.ts': MAIN });
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  const env = { CLUSTER: randomUUID() };
  const servers = await Promise.all(
    [1, 2, 3].map(async () => {
      const server = await ServerProcess.start('src/main.js', folder, env);
      onTestFinished(() => server.end());
      await server.printed(/^listening on port \d+\n/m);
      return server;
    }),
  );
  const probe = async (server: ServerProcess) =>
    (await (await server.request('GET', 'probe')).json()) as { isHost: boolean };
  const probes = await Promise.all(servers.map(probe));
  const host = servers.find((_, index) => probes[index]!.isHost)!;
  const [second, third] = servers.filter((server) => server !== host) as [ServerProcess, ServerProcess];
  visit(host, 'ann');
  const [bob, cat] = [visit(second, 'bob'), visit(third, 'cat')];
  await until(() => probe(third)).toMatchObject({ online: 3, visits: 3 });
  await until(() => cat.lists.at(-1)).toBe('ann,bob,cat');
  const since = cat.lists.length - 1;
  for (const invalid of [null, { x: 'left' }]) bob.socket.emit('cursor', invalid);

  await host.end('SIGKILL');
  await until(() => cat.lists.at(-1)).toBe('bob,cat');
  const x = bob.x();
  await until(() => cat.positions.get('bob')).toBeGreaterThan(x);
  expect(await probe(third)).toMatchObject({ online: 2, visits: 3 });

  await stop(second);
  await until(() => cat.lists.at(-1)).toBe('cat');
  const changes = cat.lists.slice(since).filter((list, index, all) => list !== all[index - 1]);
  expect(changes).toEqual(['ann,bob,cat', 'bob,cat', 'cat']);

  await third.request('DELETE', 'canvas');
  await until(() => cat.socket.active).toBe(false);
  const long = visit(third, 'x'.repeat(2_000));
  await until(() => long.lists.at(-1)).toBe('x'.repeat(100));
  await stop(third);
});

async function stop(server: ServerProcess): Promise<void> {
  const startedAt = performance.now();
  await server.end('SIGTERM');
  expect(performance.now() - startedAt).toBeLessThan(PROMPT_EXIT_MS);
}
