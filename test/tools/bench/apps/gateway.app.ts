// A node with the gateway, and beside it a hand-written one that has no tickets, limits, or codec.
import 'reflect-metadata';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { Controller, Module, Param, Post } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { ReadOnly, SwarmCluster, SwarmFeed, SwarmModule, SwarmRegistry, SwarmWorker } from 'nestjs-swarm';
import { SwarmGateway, SwarmGatewayModule } from 'nestjs-swarm/gateway';
import { Subject } from 'rxjs';
import { WebSocketServer } from 'ws';
import { serve } from './serve.js';

@SwarmWorker()
class Board {
  @SwarmFeed() readonly moves = new Subject<object>();

  @MessagePattern('move')
  move(@Payload() x: number): void {
    this.moves.next({ user: 'ann', x, y: 2 });
  }

  @ReadOnly()
  @MessagePattern('read')
  read(): object {
    return { title: 'A board', moves: 12, isOpen: true };
  }
}

@Controller()
class TicketsController {
  constructor(private readonly gateway: SwarmGateway) {}

  @Post(':id')
  ticket(@Param('id') id: string): object {
    return this.gateway.ticket('board', Board, { caller: { id }, call: ['read'], feed: { moves: true } });
  }
}

@Module({
  imports: [
    SwarmModule.forRoot({
      cluster: process.env['CLUSTER'] ?? '',
      node: { hosting: process.env['HOSTING'] !== 'false' },
    }),
    SwarmGatewayModule.forRoot({
      secret: 'a secret that is only for benchmarks',
      limits: { framesPerSecond: 1e6 },
    }),
  ],
  controllers: [TicketsController],
  providers: [Board],
})
class AppModule {}

const app = await NestFactory.create(AppModule, { logger: ['error', 'warn'] });
await app.listen(0, '127.0.0.1');
const board = app.get(SwarmRegistry).ref('board', Board);

const plain = new WebSocketServer({ host: '127.0.0.1', port: 0 });
plain.on('connection', (socket) => {
  socket.on('message', (bytes) => {
    const { id, kind } = JSON.parse(String(bytes)) as { id: number; kind: string };
    const send = (value: unknown): void => socket.send(JSON.stringify({ id, value }));
    if (kind === 'read') return void board.call('read').then(send);
    const subscription = board.feed('moves').subscribe(send);
    socket.on('close', () => subscription.unsubscribe());
  });
});
await once(plain, 'listening');

const ports = [app.getHttpServer().address(), plain.address()].map(
  (address) => (address as AddressInfo).port,
);
serve(ports.join(), {
  ready: async () => {
    await app.get(SwarmCluster).ready({ nodes: 2, timeoutMs: 60_000 });
    await board.call('read');
  },
  move: (x: number) => board.call('move', x),
  processorTime: () => Object.values(process.cpuUsage()).reduce((sum, time) => sum + time),
  residentBytes: () => process.memoryUsage.rss(),
});
