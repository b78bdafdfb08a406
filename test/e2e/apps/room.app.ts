// A chat room for browser clients. A token is a user's name and its expiry time.
import 'reflect-metadata';
import { Controller, Headers, Module, Post, UnauthorizedException } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { ExpressAdapter } from '@nestjs/platform-express';
import {
  Presence,
  ReadOnly,
  SwarmCluster,
  SwarmContext,
  SwarmFeed,
  SwarmList,
  SwarmModule,
  SwarmPresence,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
} from 'nestjs-swarm';
import { SwarmGateway, SwarmGatewayModule } from 'nestjs-swarm/gateway';
import { Subject } from 'rxjs';
import { serve } from './support/operations.js';
import { storeOfTest } from './support/store.js';
import { swarmOptions } from './support/swarm-options.js';

const NAME = 'room';

@SwarmWorker()
class Room {
  @SwarmState() private readonly history = new SwarmList<string>();
  @SwarmState() private readonly visits: string[] = [];
  @SwarmFeed() readonly lines = new Subject<string>();
  @SwarmPresence() readonly people = new Presence<number, string>({ parse: Number });

  @MessagePattern('say')
  say(@Payload() index: number, @Ctx() ctx: SwarmContext): number {
    const line = `${ctx.caller?.id} ${index}`;
    this.lines.next(line);
    return this.history.push(line) - 1;
  }

  @ReadOnly()
  @MessagePattern('all')
  all(): string[] {
    return [...this.history];
  }

  @ReadOnly()
  @MessagePattern('status')
  status(@Ctx() ctx: SwarmContext) {
    return { node: ctx.worker.node, visits: this.visits };
  }

  onMemberJoin({ user }: { user: string }): void {
    this.visits.push(`+${user}`);
  }

  onMemberLeave({ user }: { user: string }): void {
    this.visits.push(`-${user}`);
  }
}

@Controller()
class RoomController {
  constructor(private readonly gateway: SwarmGateway) {}

  @Post('ticket')
  ticket(@Headers('authorization') token = '') {
    const [user = '', expiry] = token.split(' ');
    if (!(Number(expiry) > Date.now())) throw new UnauthorizedException();
    return this.gateway.ticket(NAME, Room, {
      caller: { id: user },
      create: true,
      call: ['say'],
      live: ['all'],
      feed: { lines: 'all' },
      presence: user,
      expiresAt: new Date(Number(expiry)),
    });
  }
}

@Module({
  imports: [
    SwarmModule.forRoot({ ...swarmOptions(), store: storeOfTest() }),
    SwarmGatewayModule.forRoot({
      // The tests silence a page's HTTP connections too, which would let a shorter ticket expire during its renewal.
      ticketTtlMs: 300_000,
      secret: 'a secret that only this test application uses',
    }),
  ],
  controllers: [RoomController],
  providers: [Room],
})
class AppModule {}

const adapter = process.env['KIND'] === 'fastify' ? new FastifyAdapter() : new ExpressAdapter();
const app = await NestFactory.create(AppModule, adapter, { logger: ['error', 'warn', 'log'] });
app.enableShutdownHooks();
await app.listen(Number(process.env['HTTP_PORT']), '127.0.0.1');
const cluster = app.get(SwarmCluster);

serve(
  {
    ready: (nodes: number) => cluster.ready({ nodes }),
    ask: (pattern: 'status' | 'all') => app.get(SwarmRegistry).ref(NAME, Room).call(pattern),
  },
  cluster.self.id,
);
