// A task sees the same values in its first run as in a replay, whatever its updates do with its objects.
import { MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import {
  DurableTask,
  SwarmMap,
  SwarmState,
  SwarmTask,
  SwarmWorker,
  type TaskContext,
} from '../../../lib/index.js';
import { createTestWorker } from '../../../lib/testing/index.js';

type Order = { status: string; lines: Array<{ count: number }> };
const newOrder = (): Order => ({ status: 'new', lines: [{ count: 1 }] });
let script: (task: TaskContext, shop: Shop, input: Order) => Promise<unknown>;

@SwarmWorker()
class Shop {
  @SwarmState() orders: Order[] = [];
  @SwarmState() readonly byId = new SwarmMap<number, Order>();
  @SwarmTask() readonly job = new DurableTask((task, input: Order) => script(task, this, input));
  cache = new Map<number, unknown>();

  @MessagePattern()
  start(): void {
    this.job.start(newOrder());
  }

  @MessagePattern()
  read() {
    return [...this.orders, ...this.byId.values()];
  }
}

async function run(given: typeof script) {
  script = given;
  const warnings: string[] = [];
  const logger = { log() {}, error() {}, warn: (text: unknown) => warnings.push(String(text)) };
  const kit = await createTestWorker(Shop, { logger });
  onTestFinished(() => kit.close());
  await kit.ref.call('start');
  await kit.advance(1_000);
  expect(await kit.tasks()).toEqual([]);
  return { orders: await kit.ref.call('read'), warnings };
}

it.each<[string, (shop: Shop, order: Order) => unknown]>([
  ['an array', (shop, order) => shop.orders.push(order)],
  ['a collection', (shop, order) => shop.byId.set(1, order)],
])(
  "keeps an update's change of a result or the input from the task, if it stores that in %s",
  async (_, store) => {
    for (const source of ['result', 'input']) {
      const seen: Order[] = [];
      const { orders, warnings } = await run(async (task, shop, input) => {
        const order = source === 'input' ? input : await task.step('load', newOrder);
        order.status = 'checked';
        await task.update('store', () => {
          order.lines[0]!.count++;
          store(shop, order);
        });
        await task.step('mail', () => void seen.push(structuredClone(order)));
      });
      expect(seen).toEqual([{ status: 'checked', lines: [{ count: 1 }] }]);
      expect(orders).toEqual([{ status: 'checked', lines: [{ count: 2 }] }]);
      expect(warnings.join()).toContain('Store a structuredClone()');
    }
  },
);

it("doesn't replay a task that changes its objects itself", async () => {
  let runs = 0;
  const { orders } = await run(async (task, shop, input) => {
    runs++;
    for (const status of ['paid', 'sent']) {
      input.status = status;
      await task.update(status, () => void shop.orders.push(input));
    }
  });
  expect([runs, orders.map(({ status }) => status)]).toEqual([1, ['paid', 'sent']]);
});

it("searches a large cache only once, but still finds the state's objects that are added to it", async () => {
  let reads = 0;
  const { orders } = await run(async (task, shop) => {
    const entry = () => Object.defineProperty({}, 'value', { enumerable: true, get: () => reads++ });
    for (let id = 0; id < 1_000; id++) shop.cache.set(id, entry());
    for (let round = 0; round < 5; round++) await task.update('add', () => void shop.orders.push(newOrder()));
    expect(reads).toBeLessThan(3_000);
    await task.update('index', () => void shop.cache.set(-1, shop.orders[shop.orders.push(newOrder()) - 1]));
    await task.update('pay', () => void ((shop.cache.get(-1) as Order).status = 'paid'));
  });
  expect(orders.at(-1)!.status).toBe('paid');
});

it('keeps an index right that is a class of its own, or in a #private field of a class with onWorkerUndo()', async () => {
  class Index {
    readonly orders: Order[] = [];
  }

  @SwarmWorker()
  class Store {
    @SwarmState() readonly orders: Order[] = [];
    @SwarmTask() readonly job = new DurableTask((task, order: Order) =>
      task.update('add', () =>
        [this.orders, this.index.orders, this.#all].forEach((list) => list.push(order)),
      ),
    );
    private readonly index = new Index();
    #all: Order[] = [];

    onWorkerUndo(): void {
      this.#all = [...this.orders];
    }

    @MessagePattern()
    start(): void {
      this.job.start(newOrder());
    }

    @MessagePattern()
    pay() {
      this.index.orders[0]!.status = 'paid';
      this.#all[0]!.lines = [];
      return this.orders;
    }
  }

  const kit = await createTestWorker(Store);
  onTestFinished(() => kit.close());
  await kit.ref.call('start');
  await kit.advance(1_000);
  expect(await kit.ref.call('pay')).toEqual([{ status: 'paid', lines: [] }]);
});
