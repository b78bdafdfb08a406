import { once } from 'node:events';
import { Ctx, EventPattern, MessagePattern, Payload } from '@nestjs/microservices';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import {
  type DieReason,
  DurableTask,
  OnHandoff,
  SwarmContext,
  SwarmList,
  SwarmModule,
  type SwarmModuleOptions,
  SwarmRegistry,
  SwarmState,
  SwarmTask,
  SwarmWorker,
  type WorkerContext,
} from '../../../lib/index.js';
import { memoryStore, SwarmTestCluster } from '../../../lib/testing/index.js';
import { eventually } from '../../support/eventually.js';

let lines: string[];
let entered: ReturnType<typeof promiseWithResolvers<void>>;
beforeEach(() => void ([lines, entered] = [[], promiseWithResolvers()]));

@SwarmWorker()
class Archive {
  @EventPattern('add')
  add(@Payload() line: string) {
    lines.push(line);
  }
}

@SwarmWorker()
class Order {
  @SwarmState() status: unknown = 'open';
  @SwarmState() private readonly notes = new SwarmList<unknown>();
  private worker!: WorkerContext;

  constructor(private readonly registry: SwarmRegistry) {}

  onWorkerStart(worker: WorkerContext) {
    this.worker = worker;
  }

  @MessagePattern('remind')
  remind() {
    this.worker.remind('expire', { inMs: 0 });
  }

  @EventPattern<string>('expire')
  expire() {
    this.close();
    throw new Error('the mail server is down');
  }

  @MessagePattern('waitForAbort')
  async waitForAbort(@Ctx() { signal }: SwarmContext) {
    const aborted = once(signal, 'abort');
    this.close();
    entered.resolve();
    await aborted;
  }

  @MessagePattern('addBadNote')
  addBadNote() {
    this.close();
    this.notes.push(() => undefined);
  }

  @MessagePattern('saveBadState')
  async saveBadState() {
    this.close();
    this.status = () => undefined;
    await this.worker.save();
  }

  @MessagePattern('fail')
  fail() {
    this.close();
    this.worker.fail(new Error('it broke'));
  }

  @OnHandoff('die')
  die(reason: DieReason) {
    this.archive(reason);
  }

  private close() {
    this.status = 'closed';
    this.archive('closed');
    this.worker.stop();
  }

  private archive(line: string) {
    this.registry.ref('archive', Archive).cast('add', line);
  }
}

@SwarmWorker()
class TaskOrder extends Order {
  @SwarmTask() private readonly expiry = new DurableTask<void>((task) =>
    task.update('expire', () => this.expire()),
  );

  @MessagePattern('startTask')
  startTask() {
    this.expiry.start();
  }
}

describe.each<[string, () => Partial<SwarmModuleOptions>]>([
  ['replicas', () => ({})],
  ['a store', () => ({ store: memoryStore() })],
])('a handler that has called stop(), with %s', (_, options) => {
  async function start() {
    const cluster = await SwarmTestCluster.create({
      nodes: 2,
      module: (defaults) => ({
        module: class AppModule {},
        imports: [SwarmModule.forRoot({ ...defaults, ...options() })],
        providers: [Archive, Order, TaskOrder],
      }),
    });
    onTestFinished(() => cluster.close());
    const registry = cluster.app(0).get(SwarmRegistry);
    const expectEnding = async () => {
      await eventually(() => expect(lines).toContain('stopped'));
      expect(lines).toEqual(['closed', 'stopped']);
      await eventually(async () => expect(await registry.locate('order')).toBeUndefined());
    };
    return { registry, order: registry.ref('order', Order), expectEnding };
  }

  it('keeps its casts if it is a reminder that throws', async () => {
    const { order, expectEnding } = await start();
    await order.call('remind');
    await expectEnding();
  });

  it('keeps its casts if it is an update that throws', async () => {
    const { registry, expectEnding } = await start();
    await registry.ref('order', TaskOrder).call('startTask');
    await expectEnding();
  });

  it('keeps its casts if it is a call with a key that is aborted', async () => {
    const { order, expectEnding } = await start();
    const caller = new AbortController();
    const call = order.call('waitForAbort', undefined, { idempotencyKey: 'key', signal: caller.signal });
    await entered.promise;
    caller.abort();
    await Promise.allSettled([call]);
    await expectEnding();
  });

  it.each(['addBadNote', 'saveBadState'] as const)('keeps its casts if %s throws', async (pattern) => {
    const { order, expectEnding } = await start();
    await expect(order.call(pattern)).rejects.toThrow();
    await expectEnding();
  });

  it('keeps its casts and its reply if it then calls fail()', async () => {
    const { order, expectEnding } = await start();
    await order.call('fail');
    await expectEnding();
  });
});
