import { MessagePattern } from '@nestjs/microservices';
import { BehaviorSubject, Subject } from 'rxjs';
import { expect, it } from 'vitest';
import { SwarmFeed, SwarmWorker } from '../../../lib/index.js';
import { eventually } from '../../support/eventually.js';
import { startCluster, watch } from '../support/readers.js';

type Change = { status: string; n?: number };

it.each([
  ['Subject', () => new Subject<Change>()],
  ['BehaviorSubject', () => new BehaviorSubject<Change>({ status: 'new' })],
])("keeps the order of the events that a %s's listener emits", async (_, create) => {
  @SwarmWorker()
  class Order {
    @SwarmFeed() readonly changes = create();

    onWorkerStart() {
      let n = 0;
      this.changes.subscribe((change) => {
        if (change.status !== 'new') change.n = ++n;
        if (change.status === 'paid') for (const status of ['packed', 'sent']) this.changes.next({ status });
      });
    }

    @MessagePattern('pay')
    pay() {
      this.changes.next({ status: 'paid' });
      this.changes.next({ status: 'done' });
    }
  }
  const order = (await startCluster(1, [Order])).registry(0).ref('order', Order);
  const { items } = watch(order.feed('changes'));
  await eventually(() => expect(items).toHaveLength(1));
  await order.call('pay');
  await eventually(() => expect(items).toHaveLength(5));
  expect(items.slice(1).map(({ data }) => data)).toEqual(
    ['paid', 'packed', 'sent', 'done'].map((status, index) => ({ status, n: index + 1 })),
  );
});
