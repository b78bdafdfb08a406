// An application around the Sentry recipe in docs/recipes/sentry.md. It uses the real SDK, but events stay in memory.
const INSTRUMENT = `
import * as Sentry from '@sentry/nestjs';
import { beforeBreadcrumb } from './sentry/before-breadcrumb.js';

export const events: Sentry.Event[] = [];
export const warnings: unknown[] = [];
console.warn = (text) => warnings.push(text);
Sentry.init({
  dsn: 'http://key@127.0.0.1:1/1',
  transport: () => ({
    async send([, items]) {
      for (const [{ type }, item] of items) if (type === 'event') events.push(item as Sentry.Event);
      return {};
    },
    flush: async () => true,
  }),
  beforeBreadcrumb,
  tracesSampleRate: 1,
  enableOpenTelemetrySetup: process.env.EXAMPLE === 'spans',
  defaultIntegrations: false,
  integrations: [Sentry.httpIntegration()],
});
`;

/** Adds a controller and a worker to the recipe. If EXAMPLE is `spans`, also adds the options that the page only mentions. */
const MAIN = `
import 'reflect-metadata';
import { events, warnings } from './instrument.js';
import { Controller, Get, Module, NotFoundException, Param } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern } from '@nestjs/microservices';
import * as Sentry from '@sentry/nestjs';
import { SwarmCluster, SwarmModule, SwarmRegistry, SwarmWorker } from 'nestjs-swarm';
import { openTelemetry } from 'nestjs-swarm/opentelemetry';

const forRoot = SwarmModule.forRoot.bind(SwarmModule);
if (process.env.EXAMPLE === 'spans')
  SwarmModule.forRoot = (options) => forRoot({ ...options, inheritAppConfig: true, telemetry: openTelemetry() });
const { AppModule } = await import('./sentry/app.module.js');

const scope = () => ({
  trace: Sentry.getTraceData()['sentry-trace']?.split('-')[0],
  user: Sentry.getIsolationScope().getUser()?.id,
});

@SwarmWorker()
class Order {
  onWorkerStart() {
    Sentry.addBreadcrumb({ message: 'hook' });
  }

  @MessagePattern('place')
  place() {
    const found = scope();
    Sentry.setUser({ id: 'ada' });
    return found;
  }

  @MessagePattern('find')
  find() {
    throw new NotFoundException();
  }

  @MessagePattern('fail')
  fail() {
    Sentry.setUser({ id: 'grace' });
    Sentry.addBreadcrumb({ message: 'handler', data: { hasSpan: Sentry.getActiveSpan()?.isRecording() === true } });
    throw new RangeError('out of stock');
  }
}

@Controller()
class ProbeController {
  constructor(private readonly registry: SwarmRegistry, private readonly cluster: SwarmCluster) {}

  private get order() {
    const names = Array.from({ length: 100 }, (_, index) => 'order-' + index);
    return this.registry.ref(names.find((name) => this.cluster.ownerOf(name) !== this.cluster.self.id)!, 'Order');
  }

  @Get('call/:pattern')
  async call(@Param('pattern') pattern: string) {
    return { caller: scope(), handler: await this.order.call(pattern) };
  }

  @Get('cast/:pattern')
  cast(@Param('pattern') pattern: string) {
    this.order.cast(pattern);
    return scope();
  }

  @Get('seen')
  seen() {
    return { user: scope().user, events, warnings };
  }
}

@Module({ imports: [AppModule], controllers: [ProbeController], providers: [Order] })
class ProbeModule {}

const app = await NestFactory.create(ProbeModule, { logger: false });
await app.listen(0, '127.0.0.1');
await app.get(SwarmCluster).ready({ nodes: 2 });
console.log('listening on port ' + app.getHttpServer().address().port);
`;

export const SENTRY_FILES = { 'src/sentry-main.ts': MAIN, 'src/instrument.ts': INSTRUMENT };
