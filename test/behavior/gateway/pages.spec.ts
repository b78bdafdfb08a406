import { describe, expect, it, vi } from 'vitest';
import { SwarmRegistry, SwarmWorker } from '../../../lib/index.js';
import type { StoreBackend } from '../../../lib/stores/backend/store-backend.js';
import { memoryStore } from '../../../lib/testing/index.js';
import { Room } from './support/room.js';
import { Site, User, watch } from './support/site.js';
import { VirtualWeb } from './support/virtual-web.js';
import { Books, Wallet } from './support/wallet.js';

const range = (length: number): number[] => Array.from({ length }, (_, at) => at);

@SwarmWorker({ type: 'Wallet', durability: 'backup' })
class ReplicatedWallet extends Wallet {}
const REPLICATED = { providers: [ReplicatedWallet, Books] };

describe('a call that an abandoned connection delivers late', () => {
  it.each([
    ['handler', false, 409],
    ['handler', true, 409],
    ['guard', false, 403],
    ['guard', true, 403],
  ] as const)(
    "doesn't run after its %s has refused the resend (rollbackOnError: %s)",
    async (refuser, rollbackOnError, status) => {
      const web = await VirtualWeb.start({ swarm: { workerDefaults: { rollbackOnError } } });
      const { wallet, line } = await web.open();
      line.stall();
      web.books.refuser = refuser;
      await expect(web.settle(wallet.call('pay', 'first'))).rejects.toMatchObject({ status });
      web.books.refuser = undefined;
      await web.settle(wallet.call('pay', 'second'));
      line.stall(false);
      await web.advance(1_000);
      expect(web.books.applied).toEqual(['second']);
    },
  );

  it.each([false, true])(
    "doesn't run after its resend has ended the replicated worker (with a store: %s)",
    async (hasStore) => {
      const web = await VirtualWeb.start({ module: REPLICATED, store: hasStore ? memoryStore() : undefined });
      const { wallet, line } = await web.open();
      line.stall();
      await web.settle(wallet.call('checkOut', 'once'));
      // The close frame never arrives.
      line.up.chunks.length = 2;
      line.stall(false);
      await web.advance(1_000);
      expect([web.gateways[0]?.meter.requests.get('call'), web.books.applied]).toEqual([2, ['once']]);
      expect(web.site.app.get(SwarmRegistry).count()).toBe(0);
    },
  );
});

it('sends the calls behind one that ends its worker to the next worker, even above the limit of requests', async () => {
  const web = await VirtualWeb.start({ limits: { requests: 4 } });
  const { wallet } = await web.open();
  await web.settle(Promise.all(range(20).map((at) => wallet.call(at % 9 ? 'pay' : 'checkOut', at))), 5_000);
  expect(web.books.applied).toEqual(range(20));
});

describe.each([
  ['fails', () => Promise.reject(new Error('the database is down'))],
  ['hangs', () => new Promise<never>(() => {})],
])('while the store %s, a call creates an ended replicated worker again', (_, find) => {
  it.each([false, true])('without waiting for a lookup (one is already running: %s)', async (isRunning) => {
    const store = memoryStore() as StoreBackend;
    const web = await VirtualWeb.start({ module: REPLICATED, store });
    const { wallet } = await web.open();
    vi.spyOn(store, 'find').mockImplementation(find);
    await web.settle(wallet.call('checkOut', 'before'));
    const swarm = web.site.app.get(SwarmRegistry);
    const other = isRunning && swarm.call('wallet', 'pay', 'other', { idempotencyKey: 'key' });
    const paid = wallet.call('pay', 'after');
    await web.advance(2_000);
    expect(web.books.applied).toEqual(isRunning ? ['before', 'other', 'after'] : ['before', 'after']);
    await Promise.all([paid, other]);
  });
});

it('creates an ended replicated worker again for a queued call during a store outage', async () => {
  @SwarmWorker({ durability: 'backup' })
  class ReplicatedRoom extends Room {}
  const store = memoryStore() as StoreBackend;
  const site = await Site.start({ store, module: { providers: [ReplicatedRoom] } });
  const grant = { caller: { id: 'ann' }, create: true, call: ['say', 'finish', 'recent'] } as const;
  const { room } = new User(site, () => site.gateway.ticket('room', ReplicatedRoom, grant).ticket);
  await room.call('say', 'before');
  vi.spyOn(store, 'find').mockRejectedValue(new Error('the database is down'));
  await Promise.all([room.call('finish'), room.call('say', 'after')]);
  expect(await room.call('recent')).toEqual([expect.stringContaining('after')]);
});

describe('casts', () => {
  it("all arrive at a screen's rate, and don't delay calls", async () => {
    const web = await VirtualWeb.start();
    const { wallet } = await web.open();
    for (const at of range(1_600)) {
      wallet.cast('note', at);
      if (at % 4 === 0) await web.advance(25);
    }
    await web.settle(wallet.call('note', 1_600), 500);
    expect(web.books.applied).toEqual(range(1_601));
  });

  it('are refused above their rate, which the status reports, while later ones arrive', async () => {
    const web = await VirtualWeb.start({ limits: { framesPerSecond: 5 } });
    const { wallet, client } = await web.open();
    const status = watch(client.status);
    for (const at of range(400)) {
      wallet.cast('note', at);
      await web.advance(25);
    }
    expect(web.books.applied.at(-1)).toBeGreaterThan(390);
    await web.advance(10_500);
    expect(status.items).toMatchObject([
      { error: undefined },
      { state: 'connected', error: { status: 429 } },
      { state: 'connected', error: undefined },
    ]);
  });

  it('keep arriving on a link that is too slow for all of them', async () => {
    const web = await VirtualWeb.start();
    const { wallet, line } = await web.open();
    line.up.bytesPerSecond = 400;
    for (const at of range(300)) {
      wallet.cast('note', at);
      await web.advance(100);
    }
    expect(web.books.applied.at(-1)).toBeGreaterThan(200);
  });

  it('arrive after a dialog has delayed a time notice', async () => {
    const web = await VirtualWeb.start();
    const tab = await web.open();
    tab.pause();
    await web.advance(42_000);
    tab.resume();
    tab.wallet.cast('note', 'after');
    await web.advance(200);
    expect([web.books.applied, tab.lines.length]).toEqual([['after'], 1]);
  });
});

describe('a page', () => {
  async function seated() {
    const web = await VirtualWeb.start();
    const tab = await web.open();
    const members = watch((await web.open('ben')).wallet.members());
    const seat = tab.run((wallet) => wallet.enter(0));
    await web.advance(500);
    members.items.length = 0;
    return { web, tab, seat, members };
  }

  it('leaves when it enters the back/forward cache, after its last casts, and joins when it returns', async () => {
    const { web, tab } = await seated();
    tab.fire('pagehide');
    tab.wallet.cast('note', 'goodbye');
    tab.pause();
    await web.advance(1_000);
    expect([await web.ask('online'), web.books.applied]).toEqual([[], ['goodbye']]);
    tab.resume();
    tab.fire('pageshow');
    await web.advance(1_000);
    expect(await web.ask('online')).toEqual(['ann']);
  });

  it("doesn't return from the cache as a user who has logged out on another page", async () => {
    const { web, tab, seat } = await seated();
    tab.fire('pagehide');
    tab.pause();
    await web.advance(1_000);
    tab.user = 'eve';
    tab.resume();
    tab.fire('pageshow');
    await web.advance(1_000);
    expect([await seat.ended, await web.ask('online')]).toMatchObject([
      { code: 'ERR_SWARM_USER_CHANGED' },
      [],
    ]);
    tab.run((wallet) => wallet.enter(0));
    await web.advance(1_000);
    expect(await web.ask('online')).toEqual(['eve']);
  });

  it('stays a member when a proxy closes its connection with 1001', async () => {
    const { web, tab, members } = await seated();
    tab.line.socket.close(1001);
    await web.advance(6_000);
    expect([tab.lines.length, members.items.map(({ length }) => length)]).toEqual([2, [1]]);
  });

  it('replaces its connection after a change of network, but only a dead one', async () => {
    const { web, tab } = await seated();
    const status = watch(tab.client.status);
    tab.fire('online');
    await web.advance(5_000);
    tab.line.stall();
    tab.fire('online');
    await web.advance(5_000);
    expect(status.items.map(({ state, error }) => [state, error?.status])).toEqual([
      ['connected', undefined],
      ['reconnecting', 503],
      ['connected', undefined],
    ]);
  });

  it('can send all member data that the client accepts', async () => {
    const { web, seat, members } = await seated();
    const data = range(255).map(() => 0.5);
    expect(() => seat.update([...data, 0.5])).toThrow('exceeds');
    seat.update(data);
    await web.advance(500);
    expect(members.items.at(-1)).toMatchObject([{ data }]);
  });

  it("takes its seat once a worker that couldn't start does", async () => {
    const web = await VirtualWeb.start();
    web.books.refuser = 'start';
    const { wallet, client } = web.newTab();
    wallet.enter(0);
    await web.advance(5_000);
    expect(watch(client.status).items).toMatchObject([{ error: { status: 503 } }]);
    web.books.refuser = undefined;
    await web.advance(3_000);
    expect(await web.ask('online')).toEqual(['ann']);
  });
});
