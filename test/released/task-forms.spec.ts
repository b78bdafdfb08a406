// Passes tasks in every condition through a real 0.4.0 node in the same cluster, and back.
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import * as current from '../../lib/index.js';
import { PATIENT } from '../e2e/support/patience.js';
import { freePort } from '../support/free-port.js';
import { releasedModule } from './released-build.js';

type Library = typeof current;
type Task = current.TaskContext<string>;

const HOUR_MS = 3_600_000;

it('repeats no effect of a task that passes through a 0.4.0 node', async () => {
  const ports = await Promise.all([1, 2, 3].map(() => freePort()));
  const peers = ports.map((port) => `127.0.0.1:${port}`);
  const effects: string[] = [];
  const failed = new Set<string>();
  let isFixed = false;

  async function boot(library: Library, nodes: number) {
    const isCurrent = library === current;
    const effect = (
      task: Task,
      name: string,
      result: () => unknown = () => name,
      options?: current.StepOptions<unknown>,
    ) => task.step(name, () => effects.push(`${task.key} ${name}`) && result(), options);
    const approval = (task: Task) => task.wait('go', { timeoutMs: HOUR_MS });
    const down = (): unknown => isFixed || Promise.reject(new Error('down'));
    const programs: Record<string, (task: Task) => Promise<unknown>> = {
      sequential: (task) => effect(task, 'first').then(() => approval(task)),
      retrying: (task) => effect(task, 'call', down, isCurrent ? { retry: () => HOUR_MS } : {}),
      final: (task) => effect(task, 'call', down, { attempts: 1 }).catch(() => approval(task)),
      unsaved: (task) =>
        effect(task, 'post', () => down, isCurrent && isFixed ? { recover: () => 'found' } : {}),
      parallel: async (task) => (await Promise.all([effect(task, 'tool'), approval(task)]))[1],
      versioned: (task) => effect(task, 'first').then(() => approval(task)),
    };

    @library.SwarmWorker({ type: 'Order' })
    class Order {
      @library.SwarmState() private readonly results: Record<string, unknown> = {};
      @library.SwarmTask() private readonly plain = this.newTask();
      @library.SwarmTask(isCurrent ? { version: 2 } : {}) private readonly versioned = this.newTask();

      @MessagePattern('begin')
      begin(@Payload() key: string) {
        (key === 'versioned' ? this.versioned : this.plain).start(undefined, { key });
      }

      @MessagePattern('go')
      go() {
        return [this.plain.notify('go', 'approved'), this.versioned.notify('go', 'approved')];
      }

      @MessagePattern('read')
      read() {
        return this.results;
      }

      private newTask() {
        return new library.DurableTask<void, string>(async (task) => {
          const result = await programs[task.key]!(task);
          await task.update('end', () => (this.results[task.key] = result));
        });
      }
    }
    const options = {
      ...{ ...PATIENT, cluster: 'shop', aloneAfterMs: 50, discovery: [library.staticPeers(peers)] },
      node: { host: '127.0.0.1', port: ports.shift()! },
    };
    @Module({ imports: [library.SwarmModule.forRoot(options)], providers: [Order] })
    class AppModule {}
    const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
    onTestFinished(() => app.close());
    const [cluster, registry] = [app.get(library.SwarmCluster), app.get(library.SwarmRegistry)];
    cluster.events$.subscribe((event) => event.type === 'task-failed' && failed.add(event.key));
    await cluster.ready({ nodes });
    const call = (pattern: string, data?: string) => registry.ref('order', 'Order').call(pattern, data);
    return { app, cluster, registry, call, keys: Object.keys(programs) };
  }

  const first = await boot(current, 1);
  for (const key of first.keys) await first.call('begin', key);
  await expect.poll(() => [effects.length, failed.size]).toEqual([first.keys.length, 3]);
  const older = await boot(await releasedModule<Library>('0.4.0', 'index'), 2);
  await first.cluster.ready({ nodes: 2 });
  expect((await first.registry.failingTasks()).isComplete).toBe(false);
  await first.app.close();

  // The older node runs the sequential tasks, and only keeps the others' notifications.
  expect(await older.call('go')).toEqual([true, true]);
  await expect.poll(() => older.call('read')).toEqual({ sequential: 'approved', final: 'approved' });
  isFixed = true;
  const last = await boot(current, 2);
  await older.cluster.ready({ nodes: 2 });
  await older.app.close();
  expect(await last.registry.retryTask({ name: 'order', task: 'plain', key: 'retrying' })).toBe(true);
  await expect
    .poll(() => last.call('read'))
    .toEqual({
      ...Object.fromEntries(first.keys.map((key) => [key, 'approved'])),
      retrying: true,
      unsaved: 'found',
    });
  expect(effects.toSorted()).toEqual([
    'final call',
    'parallel tool',
    'retrying call',
    'retrying call',
    'sequential first',
    'unsaved post',
    'versioned first',
  ]);
});
