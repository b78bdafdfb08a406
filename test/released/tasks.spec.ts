// Each release stores tasks in every condition that it knows, and this build finishes them after a full cluster restart.
import { MessagePattern, Payload } from '@nestjs/microservices';
import { expect, it } from 'vitest';
import type { Received } from '../../lib/kernel/workers/api/received.js';
import type { StepFailedError, StepOptions, TaskContext, TaskStartOptions } from '../../lib/index.js';
import { predates, releasesSince } from './released-build.js';
import { restartsOf } from './support/restarts.js';
import { type Build, deploysSince } from './support/stores.js';

type Task = TaskContext<string>;
type Programs = Record<string, (task: Task) => Promise<unknown>>;

const HOUR_MS = 3_600_000;
/** A result that makes a journal long. Release 0.4.0 keeps it in its task anyway. */
const PAGE = 'x'.repeat(20_000);

const approval = (task: Task, name = 'go') => task.wait(name, { timeoutMs: HOUR_MS });

/** A worker that runs the program for each task's key, and the services that it calls. */
class Shop {
  readonly effects: string[] = [];
  isDown = true;
  /** Set by `open`. See `restartsOf`. */
  backUp!: (name: string) => () => void;

  step<R>(task: Task, name: string, result: R, options?: StepOptions<Received<R>>) {
    return task.step<R>(name, () => (this.effects.push(`${task.key} ${name}`), result), options as never);
  }

  /** Has its effect only once the shop has recovered. */
  request(effect: string): string {
    if (this.isDown) throw new Error('down');
    this.effects.push(effect);
    return 'done';
  }

  async open(programs: Programs) {
    const { restart, backUp } = await restartsOf(({ DurableTask, SwarmState, SwarmTask, SwarmWorker }) => {
      @SwarmWorker({ type: 'Order' })
      class Order {
        @SwarmState() private readonly results: Record<string, unknown> = {};
        @SwarmTask()
        readonly job = new DurableTask<void, string, unknown>(async (task) => {
          const result = await programs[task.key]!(task);
          return task.update('end', () => (this.results[task.key] = result));
        });

        @MessagePattern('start')
        start(@Payload() options: TaskStartOptions) {
          return this.job.start(undefined, options);
        }

        @MessagePattern('notify')
        notify(@Payload() name: string) {
          return this.job.notify(name, `got ${name}`);
        }

        @MessagePattern('results')
        read() {
          return this.results;
        }
      }
      return [Order];
    });
    this.backUp = backUp;
    return async (build: Build, inBetween?: () => void) => {
      const swarm = await restart(build, inBetween);
      const abort = (key: string) => swarm.abortTask({ name: 'order', task: 'job', key });
      const retry = (key: string) => swarm.retryTask({ name: 'order', task: 'job', key });
      // Release 0.4.0 has no `pending()`.
      const tasks = () => swarm['holder'].kernel.monitor.workerVitals('order')?.tasks ?? [];
      const statuses = () => Object.fromEntries(tasks().map(({ key, status }) => [key, status]));
      return { abort, retry, tasks, statuses, order: swarm.ref('order', 'Order') };
    };
  }
}

it.each(releasesSince('0.4.0'))('finishes the tasks of %s, and repeats no effect', async (release) => {
  const shop = new Shop();
  const hasParallel = !predates(release, '0.5.0');
  const afterApproval = (task: Task) => (result: unknown) => approval(task).then(() => result);
  const programs: Programs = {
    plain: (task) => shop.step(task, 'charge', new Date(7)).then(afterApproval(task)),
    long: (task) => shop.step(task, 'fetch', PAGE).then(afterApproval(task)),
    notified: (task) => approval(task).then(() => approval(task, 'early')),
    retrying: (task) => task.step('call', () => shop.request('retrying call')),
    failed: (task) =>
      task
        .step('call', () => shop.request('failed call'), { attempts: 1 })
        .catch(({ reason }: StepFailedError) => reason)
        .then(afterApproval(task)),
    sleeping: (task) => task.sleep(HOUR_MS),
    ...(hasParallel && { parallel: (task) => Promise.all([shop.step(task, 'tool', 1), approval(task)]) }),
  };
  const restart = await shop.open(programs);
  const before = await restart(release);
  const keys = Object.keys(programs);
  for (const key of keys) await before.order.call('start', { key });
  await before.order.call('notify', 'early');
  await expect.poll(before.statuses).toEqual({
    ...Object.fromEntries(keys.map((key) => [key, 'waiting'])),
    retrying: 'retrying',
    sleeping: 'sleeping',
  });

  const { order, statuses } = await restart('current');
  shop.isDown = false;
  await order.call('notify', 'go');
  await expect.poll(statuses).toEqual({ sleeping: 'sleeping' });
  expect(await order.call('results')).toEqual({
    plain: new Date(7),
    long: PAGE,
    notified: 'got early',
    retrying: 'done',
    failed: 'down',
    ...(hasParallel && { parallel: [1, 'got go'] }),
  });
  expect(shop.effects.toSorted()).toEqual([
    'long fetch',
    ...(hasParallel ? ['parallel tool'] : []),
    'plain charge',
    'retrying call',
  ]);
});

it.each(deploysSince('0.6.0'))('stores sagas on %s that %s completes or undoes', async (writer, reader) => {
  const shop = new Shop();
  async function saga(task: Task): Promise<unknown> {
    await shop.step(task, 'charge', 5, {
      compensate: (cents) => shop.request(`${task.key} refund ${cents}`),
    });
    if (task.key === 'committed') await task.commit();
    return task.key === 'kept' ? 'receipt' : approval(task);
  }
  const keys = ['committed', 'kept', 'open', 'undoing'];
  const restart = await shop.open(Object.fromEntries(keys.map((key) => [key, saga])));
  const before = await restart(writer);
  for (const key of keys) await before.order.call('start', { key, timeoutMs: HOUR_MS, keepMs: HOUR_MS });
  await expect.poll(before.statuses).toEqual({ committed: 'waiting', open: 'waiting', undoing: 'waiting' });
  await before.abort('undoing');
  await expect.poll(before.statuses).toMatchObject({ undoing: 'retrying' });

  const { order, abort } = await restart(reader);
  shop.isDown = false;
  expect([await abort('committed'), await abort('open')]).toEqual([false, true]);
  await order.call('notify', 'go');
  const outcomes = keys.map((key) => order.result('job', key).catch(({ name }: Error) => name));
  expect(await Promise.all(outcomes)).toEqual(['got go', 'receipt', 'TaskAbortedError', 'TaskAbortedError']);
  expect(shop.effects.toSorted()).toEqual(
    [...keys.map((key) => `${key} charge`), 'open refund 5', 'undoing refund 5'].sort(),
  );
});

it.each(deploysSince('0.7.0'))(
  'announces a step on %s that %s undoes after a crash',
  async (writer, reader) => {
    const shop = new Shop();
    const keys = { charged: [] as string[], refunded: [] as string[] };
    let code: 'charges' | 'throws' | 'is fixed' = 'charges';
    let crash: (() => void) | undefined;
    const restart = await shop.open({
      saga: async (task) => {
        if (code === 'throws') task.fail(new Error('broken'));
        await task.step(
          'charge',
          ({ idempotencyKey }) => {
            keys.charged.push(idempotencyKey);
            crash ??= shop.backUp('order');
          },
          { compensate: (_, { stepKey }) => void keys.refunded.push(stepKey) },
        );
      },
    });
    await (await restart(writer)).order.call('start', { key: 'saga' });
    await expect.poll(() => crash).toBeDefined();

    // The row is now as it was during the step. This code doesn't reach the step, so only `announced` shows that it ran.
    const broken = await restart(reader, () => (crash!(), (code = 'throws')));
    await expect
      .poll(broken.tasks)
      .toMatchObject([{ status: 'stuck', reason: expect.stringContaining('"charge"') }]);
    await broken.abort('saga');

    const fixed = await restart(reader, () => (code = 'is fixed'));
    await fixed.retry('saga');
    await expect.poll(fixed.tasks).toEqual([]);
    expect([keys.charged.length, keys.refunded]).toEqual([1, keys.charged]);
  },
);

it.each(deploysSince('0.7.0'))('fails and interrupts steps on %s that %s repeats', async (writer, reader) => {
  const shop = new Shop();
  const started: string[] = [];
  const restart = await shop.open({
    failed: (task) => task.step('call', () => shop.request('failed call')),
    interrupted: (task) =>
      task.step(
        'call',
        ({ idempotencyKey }) => (started.push(idempotencyKey) > 1 ? 'done' : new Promise(() => undefined)),
        { interruptible: true },
      ),
  });
  const before = await restart(writer);
  for (const key of ['failed', 'interrupted']) await before.order.call('start', { key });
  await expect.poll(() => [before.statuses()['failed'], started.length]).toEqual(['retrying', 1]);

  const { order, retry } = await restart(reader, () => (shop.isDown = false));
  await retry('failed');
  await expect.poll(() => order.call('results')).toEqual({ failed: 'done', interrupted: 'done' });
  expect(started).toEqual([started[0], started[0]]);
});
