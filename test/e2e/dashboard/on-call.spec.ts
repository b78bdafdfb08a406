// Asks the dashboard of a real two-node cluster the questions of whoever is on call, in Chromium.
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import { SwarmRegistry } from '../../../lib/index.js';
import { waitUntil } from '../../support/wait-until.js';
import { Browser, hasBrowser, type Page } from './support/browser.js';
import { type Setup, SETUPS } from './support/setups.js';
import { Cart, gates, Order, Reports, type Shop, startShop } from './support/shop.app.js';

const ORDINARY = Array.from({ length: 30 }, (_, index) => `order-${index}`);

describe.skipIf(!hasBrowser()).each(SETUPS)(
  'the dashboard of a cluster in trouble, on %s',
  (_setup, open) => {
    const over = new AbortController();
    let setup: Setup;
    let shops: Shop[] = [];
    let traffic: Promise<void>;
    let browser: Browser;
    let page: Page;
    const show = (view: string) => page.show(`${shops[0]!.url}#/${view}`);
    const says = (selector: string, text: string) =>
      page.until(
        `document.querySelector(${JSON.stringify(selector)})?.innerText.includes(${JSON.stringify(text)})`,
      );

    /** Keeps calling, because the dashboard shows only the last minute. The slow call spans all others of its round. */
    async function callUntilOver(registry: SwarmRegistry): Promise<void> {
      const order = (name: string) => registry.ref(name, Order);
      while (!over.signal.aborted) {
        const round = promiseWithResolvers<void>();
        gates.set('round', round.promise);
        const slow = order('order-slow').call('wait', 'round');
        await Promise.all([
          ...ORDINARY.map((name) => order(name).call('add', 'tea')),
          ...Array.from({ length: 20 }, () => order('order-hot').call('add', 'tea')),
          ...Array.from({ length: 5 }, () =>
            expect(order('order-broken').call('pay')).rejects.toThrow('card declined'),
          ),
        ]);
        await sleep(500);
        round.resolve();
        await slow;
      }
    }

    beforeAll(async () => {
      setup = await open();
      const first = await startShop(
        { store: setup.store(), node: { name: 'shop-1', zone: 'north' } },
        { actions: true, showState: true },
        undefined,
        setup,
      );
      shops = [first];
      shops.push(
        await startShop({ store: setup.store(), node: { name: 'shop-2', zone: 'south' } }, {}, first, setup),
      );
      const registry = shops[1]!.app.get(SwarmRegistry);
      for (const name of [...ORDINARY, 'order-hot', 'order-slow', 'order-broken', 'order-stuck'])
        await registry.register(name, Order);
      await registry.ref('cart-7', Cart).call('add', 'jam');
      await waitUntil(() => !registry.whereis('cart-7'), 'the cart is asleep');
      gates.set('over', once(over.signal, 'abort'));
      for (let index = 0; index < 8; index++) registry.ref('order-stuck', Order).cast('wait', 'over');
      traffic = callUntilOver(registry);
      browser = await Browser.start();
      page = await browser.open();
      await page.size(1_400, 900);
    });
    afterAll(async () => {
      over.abort();
      await browser?.close();
      await traffic;
      for (const { app } of shops) await app.close();
      await setup.close();
    });

    it.each([
      ['hot', 'busiest', "'tea' => "],
      ['slow', 'slowest', 'Runs on'],
      ['broken', 'failing', 'card declined'],
      ['stuck', 'mailboxes', '7 messages'],
    ])('leads to the %s worker in two clicks', async (kind, list, detail) => {
      await show('');
      await page.click('Activity');
      await says(`#table-${list} tbody tr`, `order-${kind}`);
      await page.click(`order-${kind}`);
      await says('main h1', `order-${kind}`);
      await says('main', detail);
    });

    it('reports the failing calls and the zones on the overview', async () => {
      await show('');
      await says('main h1', 'of calls to Order failed');
      await says('.verdict', 'The latest was to order-broken (pay): ');
      for (const zone of ['north', 'south']) await says('#table-nodes', `zone ${zone}`);
    });

    it("shows a type's handlers, starting with the failing one", async () => {
      await show('type/Order');
      await says('#table-handlers tbody tr', 'pay');
      await says('#table-handlers tbody tr', '(100 %)');
      await says('#table-errors', 'card declined');
    });

    it('shows state only on the node that has showState', async () => {
      for (const name of ['order-hot', 'cart-7'])
        await vi.waitFor(async () => {
          const { state } = await shops[1]!.ask<{ state: object }>(`name?name=${name}`);
          expect(Object.keys(state)).toEqual(['bytes', 'keptIn', 'savedAt']);
        }, 60_000);
    });

    it('runs a job now', async () => {
      await show('jobs');
      await page.click('Run now…');
      await page.click('Run');
      await says('#table-jobs', 'The last run succeeded');
      expect(shops.reduce((sum, { app }) => sum + app.get(Reports).runs, 0)).toBe(1);
      expect(await shops[0]!.ask('run?job=nothing', 'POST')).toMatchObject({ statusCode: 404 });
    });

    it('finds a sleeping worker, shows its state, and warns before deleting it', async () => {
      await show('type/Cart');
      await page.click('cart-7');
      await says('.state', "items: Set(1) { 'jam' }");
      await says('.answer', 'Asleep');
      await page.click('Unregister…');
      await says('dialog', 'Its state will be permanently deleted.');
      await page.click('Unregister');
      await says('.answer', 'Worker not found');
      expect(page.complaints).toEqual([]);
    });
  },
);
