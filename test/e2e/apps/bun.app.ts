// An HTTP application for any JavaScript runtime. Prints its ports, and joins the nodes in PEERS.
import 'reflect-metadata';
import { Controller, Module, Param, Post, Sse } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern, Payload } from '@nestjs/microservices';
import {
  DurableTask,
  ReadOnly,
  staticPeers,
  SwarmCluster,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmTask,
  SwarmWorker,
} from 'nestjs-swarm';
import { map } from 'rxjs';

const { PEERS, TLS } = process.env;

@SwarmWorker()
class Counter {
  @SwarmState() total = 0;

  /** Returns the bytes too, so that large frames cross the link in both directions. */
  @MessagePattern('add')
  add(@Payload() bytes: Buffer) {
    return { total: ++this.total, bytes };
  }

  @ReadOnly()
  @MessagePattern('read')
  read() {
    return { total: this.total };
  }
}

@SwarmWorker()
class Order {
  /** The quote's branch fails while the task is awaiting the other. */
  @SwarmTask() readonly job = new DurableTask<undefined, never, string>(async (task) => {
    const step = task.step('quote', () => Promise.reject(new Error('no quote')), { attempts: 1 });
    const quote = (async () => await step)();
    await step.catch(() => task.sleep(50));
    return quote.catch(() => 'declined');
  });

  @MessagePattern('place')
  place() {
    this.job.start(undefined, { key: 'order', keepMs: 60_000 });
  }
}

@Controller(':name')
class CountersController {
  constructor(private readonly swarm: SwarmRegistry) {}

  @Post()
  async add(@Param('name') name: string) {
    // Only some payloads are large, or a busy machine would rightly report their links as flooding.
    const sent = Buffer.alloc(name.endsWith('0') ? 300_000 : 300, name);
    const { total, bytes } = await this.swarm.ref(name, Counter).call('add', sent);
    return { total, isIntact: sent.equals(bytes) };
  }

  @Post('order')
  async order(@Param('name') name: string) {
    const order = this.swarm.ref(name, Order);
    await order.call('place');
    return { status: await order.result('job', 'order') };
  }

  @Post('reject')
  reject() {
    setTimeout(() => void Promise.reject(new Error('an unrelated bug')), 100);
    return {};
  }

  @Sse()
  watch(@Param('name') name: string) {
    const totals = this.swarm.ref(name, Counter).live('read');
    return totals.pipe(map((data) => ({ data })));
  }
}

@Module({
  imports: [
    SwarmModule.forRoot({
      cluster: 'runtimes',
      secret: 'a secret that all of these nodes share',
      node: { host: '127.0.0.1', port: 0 },
      discovery: PEERS ? [staticPeers(PEERS.split(','))] : [],
      suspectAfterMs: 15_000,
      callTimeoutMs: 30_000,
      ...(TLS && { tls: JSON.parse(TLS) }),
    }),
  ],
  controllers: [CountersController],
  providers: [Counter, Order],
})
class AppModule {}

const app = await NestFactory.create(AppModule);
await app.enableShutdownHooks().listen(0, '127.0.0.1');
console.log(`address ${app.get(SwarmCluster).self.id.split('@')[1]}`);
console.log(`listening on port ${app.getHttpServer().address().port}`);
