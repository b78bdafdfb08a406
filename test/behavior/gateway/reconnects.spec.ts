import { setImmediate as nextTick } from 'node:timers/promises';
import { throwError } from 'rxjs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { MailboxFullError, SwarmCluster, SwarmRegistry } from '../../../lib/index.js';
import { memoryStore } from '../../../lib/testing/index.js';
import { eventually } from '../../support/eventually.js';
import { RawClient } from './support/raw-client.js';
import { Sleeper, Unkeyed } from './support/room.js';
import { collect, Site, User, watch } from './support/site.js';

const UNKNOWN = { status: 503, code: 'ERR_SWARM_OUTCOME_UNKNOWN' };

describe('after a lost connection, a client', () => {
  it('gets the first replies of its calls from another node, and keeps their order', async () => {
    const first = await Site.start();
    const second = await Site.start({ joins: first });
    await first.app.get(SwarmCluster).ready({ nodes: 2, timeoutMs: 20_000 });
    const user = new User(first);
    await user.room.call('say', '1');
    user.isDeaf = true;
    const calls = [user.room.call('say', '2'), user.room.call('say', '3')];
    await eventually(async () => expect(await first.room.call('recent')).toHaveLength(3));
    calls.push(user.room.call('say', '4'));
    user.site = second;
    user.disconnect();
    calls.push(user.room.call('say', '5'));
    expect(await Promise.all(calls)).toEqual([2, 3, 4, 5]);
    expect(await first.room.call('recent')).toEqual(['ann:1', 'ann:2', 'ann:3', 'ann:4', 'ann:5']);
    expect(user.fetches).toBe(1);
  });

  it('resumes a live query whose worker is overloaded, although a new one fails', async () => {
    const site = await Site.start();
    const user = new User(site);
    const resumed = watch(user.room.live('recent'));
    await eventually(() => expect(resumed.items).toEqual([[]]));
    const live = vi.spyOn(Object.getPrototypeOf(site.room), 'live');
    onTestFinished(() => live.mockRestore());
    live.mockImplementation(() => throwError(() => new MailboxFullError('room', 1)));
    user.disconnect();
    const added = watch(user.room.live('recent'));
    await eventually(() => expect([added.error?.status, live.mock.calls.length > 1]).toEqual([429, true]));
    live.mockRestore();
    await user.room.call('say', 'hi');
    await eventually(() => expect(resumed.items.at(-1)).toEqual(['ann:hi']));
    expect([resumed.error, site.logs]).toEqual([undefined, []]);
  });

  it('keeps the order of many calls while its worker and its gateway move', async () => {
    const first = await Site.start();
    const user = new User(first);
    await user.room.call('echo');
    const texts = Array.from({ length: 150 }, (_, at) => String(at));
    const second = await Site.start({ joins: first });
    await first.app.get(SwarmCluster).ready({ nodes: 2, timeoutMs: 20_000 });
    const [host, other] =
      first.room.node === first.app.get(SwarmCluster).self.id ? [first, second] : [second, first];
    user.site = host;
    user.disconnect();
    await user.room.call('echo');
    user.site = other;
    const closed = host.close();
    const calls = [];
    for (const text of texts) {
      calls.push(user.room.call('say', text));
      await nextTick();
    }
    expect(await Promise.all(calls)).toEqual(texts.map((_, at) => at + 1));
    await closed;
    expect(await other.room.call('recent')).toEqual(texts.map((text) => `ann:${text}`));
  });

  it.each([
    ['shuts down', (site: Site) => site.close()],
    ['has drained', (site: Site) => site.app.get(SwarmCluster).drain()],
  ])('continues on another node when its own %s', async (_, stop) => {
    const first = await Site.start();
    const second = await Site.start({ joins: first });
    await first.app.get(SwarmCluster).ready({ nodes: 2, timeoutMs: 20_000 });
    const user = new User(first);
    const recent = watch(user.room.live('recent'));
    await user.room.call('say', '1');
    const closed = new Promise((resolve) => user.sockets[0]!.on('close', resolve));
    user.site = second;
    await stop(first);
    expect(await user.room.call('say', '2')).toBe(2);
    expect(await closed).toBe(1012);
    expect(second.logs.filter((line) => line.includes('request failed'))).toEqual([]);
    await eventually(() => expect(recent.items.at(-1)).toEqual(['ann:1', 'ann:2']));
  });

  it('is sent away from a node that has drained before it connected', async () => {
    const site = await Site.start();
    const ticket = site.ticket();
    await site.app.get(SwarmCluster).drain();
    const raw = await RawClient.open(site, ticket);
    raw.start('call', 'say', 'hi');
    expect(await raw.closed).toBe(1012);
  });

  it("doesn't repeat a call to a class that can't have keys", async () => {
    const site = await Site.start();
    const grant = { caller: { id: 'ann' }, create: true, call: ['add'] } as const;
    const user = new User(site, () => site.gateway.ticket('unkeyed', Unkeyed, grant).ticket);
    await user.room.call('add');
    user.isDeaf = true;
    const call = user.room.call('add');
    await eventually(() => expect(site.metric('requests_total{kind="call"}')).toBe(2));
    user.disconnect();
    await expect(call).rejects.toMatchObject(UNKNOWN);
    expect(await user.room.call('add')).toBe(3);
  });

  it("doesn't take a refusal of the repeat for the outcome of the call", async () => {
    const site = await Site.start();
    const user = new User(site, () => site.ticket({ create: false }));
    await site.room.call('clear');
    await user.room.call('echo');
    user.isDeaf = true;
    const call = user.room.call('say', 'applied');
    await eventually(async () => expect(await site.room.call('recent')).toHaveLength(1));
    await site.app.get(SwarmRegistry).unregister('room');
    user.disconnect();
    await expect(call).rejects.toMatchObject(UNKNOWN);
  });

  it('reports that a call was applied if a guard refuses its repeat', async () => {
    const site = await Site.start();
    const user = new User(site);
    await user.room.call('echo');
    user.isDeaf = true;
    const call = user.room.call('lock');
    await eventually(() => expect(site.probe.isLocked).toBe(true));
    user.disconnect();
    await expect(call).rejects.toMatchObject({ status: 422, code: 'ERR_SWARM_IDEMPOTENCY' });
    await expect(user.room.call('lock')).rejects.toMatchObject({ status: 423 });
  });

  it.each([
    ['is gone', 0],
    ['has been created again', 1],
  ])("doesn't repeat a call that ended its worker, which %s", async (_, workers) => {
    const site = await Site.start();
    const swarm = site.app.get(SwarmRegistry);
    const user = new User(site);
    await user.room.call('say', 'first');
    user.isDeaf = true;
    const call = user.room.call('finish');
    await eventually(() => expect([site.probe.started, swarm.count()]).toEqual([1, 0]));
    if (workers > 0) await site.room.call('say', 'again');
    user.disconnect();
    await expect(call).rejects.toMatchObject(UNKNOWN);
    expect([site.probe.started, swarm.count()]).toEqual([1, workers]);

    // The client learns about the next worker, so its calls can be resent again.
    const length = await user.room.call('say', 'next');
    user.isDeaf = true;
    const last = user.room.call('say', 'last');
    await eventually(async () => expect(await site.room.call('recent')).toContain('ann:last'));
    user.disconnect();
    expect(await last).toBe(Number(length) + 1);
  });

  it('gets the reply of its first call, whether that created or woke a worker that has since slept', async () => {
    const site = await Site.start({ store: memoryStore(), module: { providers: [Sleeper] } });
    const swarm = site.app.get(SwarmRegistry);
    const grant = { caller: { id: 'ann' }, create: true, call: ['add'] } as const;
    for (const total of [1, 2]) {
      const user = new User(site, () => site.gateway.ticket('sleeper', Sleeper, grant).ticket);
      const call = user.room.call('add');
      user.deafAfter = 'opened';
      await eventually(() => expect(site.metric('requests_total{kind="call"}')).toBe(2 * total - 1));
      await eventually(() => expect(swarm.count()).toBe(0));
      user.disconnect();
      expect(await call).toBe(total);
      await eventually(() => expect(swarm.count()).toBe(0));
    }
  });

  it('gets a new snapshot, keeps its member, and fails a stream that had started', async () => {
    const site = await Site.start();
    const user = new User(site);
    const [lines, members] = [watch(user.room.feed('lines')), watch(new User(site).room.members())];
    const seat = user.room.enter({ x: 1 });
    const stream = user.room.stream('count', 1e9)[Symbol.asyncIterator]();
    await stream.next();
    await eventually(() => expect([lines.items.length, members.items.at(-1)?.length]).toEqual([1, 1]));
    const [{ id }] = members.items.splice(0).at(-1) as [{ id: string }] & unknown[];
    user.disconnect();
    seat.update({ x: 2 });
    await site.room.call('say', 'missed');
    await expect(collect({ [Symbol.asyncIterator]: () => stream })).rejects.toMatchObject(UNKNOWN);
    await eventually(() =>
      expect(JSON.stringify(lines.items.slice(1))).toMatch(/^\[{"type":"snapshot".*missed/),
    );
    await eventually(() => expect(members.items.at(-1)).toMatchObject([{ data: { x: 2 } }]));
    expect(new Set(members.items.map((list) => list.map((member) => member.id).join()))).toEqual(
      new Set([id]),
    );
  });

  it.each([
    ['deleted', 0],
    ['deleted and created again', 1],
  ])('completes its subscriptions and seats if the worker was %s meanwhile', async (_, workers) => {
    const site = await Site.start();
    const user = new User(site);
    const seat = user.room.enter({ x: 1 });
    const [recent, members] = [watch(user.room.live('recent')), watch(user.room.members())];
    await eventually(() => expect([recent.items.length, members.items.at(-1)?.length]).toEqual([1, 1]));
    user.isDeaf = true;
    await site.app.get(SwarmRegistry).unregister('room');
    if (workers > 0) await site.room.call('say', 'again');
    user.disconnect();
    await eventually(() => expect([recent.isDone, members.isDone]).toEqual([true, true]));
    expect(await seat.ended).toBeUndefined();
    expect([site.app.get(SwarmRegistry).count(), recent.items]).toEqual([workers, [[]]]);
  });
});

describe('after a full cluster restart, a subscription', () => {
  async function restart(create: boolean, store?: ReturnType<typeof memoryStore>) {
    const first = await Site.start({ store });
    await first.room.call('say', 'before');
    const user = new User(first, () => first.ticket({ create }));
    const recent = watch(user.room.live('recent'));
    user.room.enter({ x: 1 });
    await user.room.call('say', 'seen');
    // The user is offline until the next node is up.
    user.isDeaf = true;
    user.sockets[0]!.pause();
    if (store) await first.app.get(SwarmRegistry).unregister('room');
    await first.close();
    user.site = await Site.start({ cluster: first.cluster, store });
    user.disconnect();
    return { user, recent };
  }

  it('continues with a new worker, like a seat, if the old one was only in memory', async () => {
    const { user, recent } = await restart(true);
    const members = watch(user.room.members());
    await eventually(() => expect([recent.items.at(-1), members.items.at(-1)?.length]).toEqual([[], 1]));
  });

  it("fails if its ticket can't create that worker", async () => {
    const { recent } = await restart(false);
    await eventually(() => expect(recent.error).toMatchObject({ status: 404 }));
  });

  it('completes if a store shows that the worker was deleted', async () => {
    const { user, recent } = await restart(true, memoryStore());
    await eventually(() => expect(recent.isDone).toBe(true));
    expect(user.site.app.get(SwarmRegistry).count()).toBe(0);
  });
});
