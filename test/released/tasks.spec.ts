// Passes running and waiting tasks through real nodes of earlier releases, which don't know tasks, and back.
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import * as current from '../../lib/index.js';
import { PATIENT } from '../e2e/support/patience.js';
import { freePort } from '../support/free-port.js';
import { releasedModule } from './released-build.js';

type Library = typeof current;

it.each(['0.2.0', '0.3.0'] as const)('keeps tasks and their journals on a %s node', async (release) => {
  const ports = await Promise.all([1, 2, 3].map(() => freePort()));
  const peers = ports.map((port) => `127.0.0.1:${port}`);
  const [keys, errors] = [[] as string[], [] as string[]];

  async function boot(library: Library, nodes: number) {
    @library.SwarmWorker({ type: 'Order' })
    class Order {
      @library.SwarmState() private readonly log: unknown[] = [];

      readonly steps = new current.DurableTask(async (task, waits: boolean) => {
        await task.update('begin', () => this.log.push(`began ${task.key}`));
        const value = waits
          ? await task.wait('go', { timeoutMs: 3_600_000 })
          : await task.step(
              'slow',
              ({ idempotencyKey }) =>
                keys.push(idempotencyKey) === 1 ? new Promise(() => undefined) : 'stepped',
              { interruptible: true },
            );
        await task.update('end', () => this.log.push(value));
      });

      @MessagePattern('begin')
      begin() {
        this.steps.start(false, { key: 'running' });
        this.steps.start(true, { key: 'waiting' });
      }

      @MessagePattern('go')
      go() {
        return this.steps.notify('go', 'notified', { key: 'waiting' });
      }

      @MessagePattern('read')
      read() {
        return this.log;
      }
    }
    if (library === current) current.SwarmTask()(Order.prototype, 'steps');
    const node = { host: '127.0.0.1', port: ports.shift()! };
    const options = {
      ...PATIENT,
      cluster: 'shop',
      aloneAfterMs: 50,
      node,
      discovery: [library.staticPeers(peers)],
    };
    @Module({ imports: [library.SwarmModule.forRoot(options)], providers: [Order] })
    class AppModule {}
    const logger = { log() {}, warn() {}, error: (line: string) => void errors.push(line) };
    const app = await NestFactory.createApplicationContext(AppModule, { logger, abortOnError: false });
    onTestFinished(() => app.close());
    const [cluster, registry] = [app.get(library.SwarmCluster), app.get(library.SwarmRegistry)];
    await cluster.ready({ nodes });
    return { app, cluster, registry, call: (pattern: string) => registry.call('order', pattern) };
  }

  const first = await boot(current, 1);
  await first.registry.register('order', 'Order');
  await first.call('begin');
  await expect.poll(() => keys).toHaveLength(1);
  const older = await boot(await releasedModule<Library>(release, 'index'), 2);
  await first.cluster.ready({ nodes: 2 });
  await first.app.close();
  await expect.poll(() => errors.join()).toMatch(/UnknownPatternError.*@task:steps/);

  const last = await boot(current, 2);
  await older.cluster.ready({ nodes: 2 });
  await older.app.close();
  await expect.poll(() => last.call('read')).toContain('stepped');
  expect(await last.call('go')).toBe(true);
  await expect
    .poll(() => last.call('read'))
    .toEqual(['began running', 'began waiting', 'stepped', 'notified']);
  expect(new Set(keys).size).toBe(1);
});
