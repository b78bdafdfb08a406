import { describe, expect, it } from 'vitest';
import { watch } from './support/site.js';
import { VirtualWeb } from './support/virtual-web.js';

type View = Array<{ label: unknown }>;

const cards = (round = 0): string[] =>
  Array.from({ length: 500 }, (_, at) => `card ${at} of round ${round} `.repeat(5));

describe('a live query', () => {
  it('sends only what has changed, without hidden fields, and keeps the other objects', async () => {
    const web = await VirtualWeb.start();
    const { wallet, line } = await web.open();
    await web.ask('replace', cards());
    const items = watch(wallet.live('view')).items as View[];
    await web.advance(300);
    const before = line.down.text.length;
    const labels = cards().toSpliced(400, 1).toSpliced(7, 0, 'new');
    await web.ask('replace', labels);
    await web.advance(300);
    expect(items[1]).toEqual(labels.map((label) => ({ label })));
    expect(items[1]?.filter((card) => !items[0]?.includes(card))).toHaveLength(1);
    expect(line.down.text.length - before).toBeLessThan(200);
    expect(line.down.text).not.toContain('PIN');
  });

  it('stays correct when its result grows too large to compare, and shrinks again', async () => {
    const web = await VirtualWeb.start();
    const view = watch((await web.open()).wallet.live('view'));
    for (const labels of [cards(), ['x'.repeat(1_100_000), ...cards()], cards().slice(1)]) {
      await web.ask('replace', labels);
      await web.advance(300);
      expect(view.items.at(-1)).toEqual(labels.map((label) => ({ label })));
    }
  });

  it('skips results on a slow link with large buffers, and sends the last one before it completes', async () => {
    const web = await VirtualWeb.start();
    const { wallet, line } = await web.open();
    line.down.bytesPerSecond = 50_000;
    const view = watch(wallet.live('view'));
    for (let round = 1; round <= 20; round++) {
      await web.ask('replace', cards(round));
      await web.advance(100);
    }
    await web.settle(wallet.call('checkOut'), 5_000);
    expect([view.isDone, (view.items.at(-1) as View)[0]?.label]).toEqual([true, cards(20)[0]]);
  });
});

describe('a writing call', () => {
  it('settles after the live queries and feeds show its changes, even if it throws or changes nothing', async () => {
    const web = await VirtualWeb.start();
    const { wallet } = await web.open();
    const [count, payments] = [watch(wallet.live('countAfter', 200)), watch(wallet.feed('payments'))];
    await web.advance(500);
    const shown = () => [count.items.at(-1), payments.items.at(-1)?.data];
    expect(await web.settle(wallet.call('pay', 'one').then(shown), 700)).toEqual([1, 'one']);
    expect(await web.settle(wallet.call('pay', 'and throw').catch(shown), 700)).toEqual([1, {}]);
    await web.settle(wallet.call('note'), 700);
  });

  it('waits for a query that has no result yet', async () => {
    const web = await VirtualWeb.start();
    const { wallet } = await web.open();
    const count = watch(wallet.live('countAfter', 100));
    expect(
      await web.settle(
        wallet.call('pay').then(() => count.items.at(-1)),
        900,
      ),
    ).toBe(1);
  });

  it('waits at most a second, or half of its remaining time, and keeps its place', async () => {
    const web = await VirtualWeb.start();
    const { wallet } = await web.open();
    const count = watch(wallet.live('countAfter', 4_000));
    await web.advance(4_500);
    await web.settle(wallet.call('pay'), 1_300);
    const order: number[] = [];
    const calls = [30_000, 600].map((timeoutMs, at) =>
      wallet.call('pay', at, { timeoutMs }).then(() => order.push(at)),
    );
    await web.settle(Promise.all(calls), 700);
    expect([order, count.items]).toEqual([[0, 1], [0]]);
  });
});
