import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { NodeUnavailableError, SwarmCluster } from '../../../lib/index.js';
import { MAX_STORED_REFRESHES } from '../../../lib/kernel/durability/roster/stored-refreshes.js';
import { SharedRows } from '../../../lib/kernel/durability/roster/shared-rows.js';
import { KernelHolder } from '../../../lib/nest/services/kernel-holder.js';
import { memoryStore } from '../../../lib/testing/index.js';
import { eventually } from '../../support/eventually.js';
import { RawClient, refusal, SESSION } from './support/raw-client.js';
import { Site, User, watch } from './support/site.js';

describe('refresh()', () => {
  it("makes every node ask the route again, for that caller's worker only", async () => {
    const first = await Site.start();
    const second = await Site.start({ joins: first });
    await first.app.get(SwarmCluster).ready({ nodes: 2, timeoutMs: 20_000 });
    const [ann, ben] = [new User(second), new User(second, () => second.ticket({ caller: { id: '7' } }))];
    const recent = watch(ann.room.live('recent'));
    await Promise.all([ann.room.call('say', 'before'), ben.room.call('echo')]);
    await first.gateway.refresh('ann', 'another room');
    await first.gateway.refresh(7, 'room');
    await Promise.all([ann.room.call('echo'), ben.room.call('echo')]);
    expect([ann.fetches, ben.fetches]).toEqual([1, 2]);

    ann.route = () => 403;
    await first.gateway.refresh('ann');
    await ben.room.call('say', 'secret');
    await eventually(() => expect(recent.error).toMatchObject({ status: 403 }));
    expect(String(recent.items)).not.toContain('secret');
    await expect(first.gateway.refresh(undefined as never)).rejects.toThrow(TypeError);
  });

  it('covers a ticket from a clock that is ahead, also on a node that joins later', async () => {
    const first = await Site.start();
    const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 50_000);
    onTestFinished(() => clock.mockRestore());
    const old = first.ticket();
    clock.mockRestore();
    await first.gateway.refresh('ann');
    for (const site of [first, await Site.start({ joins: first })]) {
      const raw = await RawClient.connect(site);
      await raw.present(old);
      await eventually(() => expect(raw.of(SESSION).at(-1)).toEqual([SESSION, 'expired']));
      await RawClient.open(site);
    }
  });

  it('reaches an unlinked gateway through the store', async () => {
    const options = { store: memoryStore(), swarm: { heartbeatMs: 100 } };
    const first = await Site.start(options);
    const raw = await RawClient.open(await Site.start({ ...options, cluster: first.cluster }));
    await first.gateway.refresh('ann');
    await eventually(() => expect(raw.of(SESSION).at(-1)).toEqual([SESSION, 'expired']));
  });

  it("doesn't run a resend that crosses the reply to its call", async () => {
    const site = await Site.start();
    const raw = await RawClient.open(site);
    const call = raw.start('call', 'wait', 0);
    await eventually(() => expect(site.probe.started).toBe(1));
    await site.gateway.refresh('ann');
    await raw.present(site.ticket(), 10);
    site.probe.release();
    await raw.first(call);
    raw.send('call', call, 10, 'wait', 0, true, 3_600_000, '');
    raw.send('call', 11, 10, 'wait', 0, false, 3_600_000, '');
    await raw.first(11);
    expect(site.probe.started).toBe(2);
  });
});

describe('refresh() and full cluster restarts', () => {
  const CLIENT = { node: { host: '127.0.0.1', port: 0, hosting: false } };
  const ticketOf = (site: Site, id: string) => site.ticket({ caller: { id } });
  const verdictOf = (raw: RawClient) =>
    eventually(
      () => raw.of(SESSION).find(([, kind]) => kind !== 'expiring')?.[1] ?? expect.fail('no verdict'),
    );

  async function verdictOn(site: Site, ticket: string) {
    const raw = await RawClient.connect(site);
    await raw.present(ticket);
    return verdictOf(raw);
  }

  /** Presents a ticket that the gateway can't check, and then calls the worker anyway. */
  async function waitWith(site: Site, ticket: string) {
    const raw = await RawClient.connect(site);
    expect(await raw.present(ticket)).toEqual([SESSION, 'expiring']);
    raw.start('call', 'say', 'too early');
    expect(await raw.request('cast', 'say', 'too early')).toEqual(refusal(503));
    return raw;
  }

  function breakReads() {
    const read = vi.spyOn(SharedRows.prototype, 'read').mockRejectedValue(new Error('the database is down'));
    onTestFinished(() => read.mockRestore());
    return read;
  }

  function shiftClock(ms: number) {
    const { now } = Date;
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + ms);
    onTestFinished(() => clock.mockRestore());
    return clock;
  }

  async function stored() {
    const store = memoryStore();
    const site = await Site.start({ store });
    const restart = () => site.close().then(() => Site.start({ cluster: site.cluster, store }));
    return { store, site, restart };
  }

  it.each([0, -50_000, 50_000])(
    'refuses only the revoked tickets if the clock is off by %i ms',
    async (ms) => {
      const { site, restart } = await stored();
      const tickets = [ticketOf(site, 'ann'), ticketOf(site, 'ben')];
      await site.gateway.refresh('ben');
      await site.close();
      shiftClock(ms);
      const next = await restart();
      expect(await Promise.all(tickets.map((ticket) => verdictOn(next, ticket)))).toEqual([
        'opened',
        'expired',
      ]);
      expect(await verdictOn(next, ticketOf(next, 'ben'))).toBe('opened');
    },
  );

  it('revokes the ticket of a stopped node whose clock was ahead', async () => {
    const { site, restart } = await stored();
    const clock = shiftClock(50_000);
    const ticket = site.ticket();
    clock.mockRestore();
    const next = await restart();
    await next.gateway.refresh('ann');
    expect(await verdictOn(next, ticket)).toBe('expired');
  });

  it('keeps more concurrent refreshes from two nodes than the store lists', async () => {
    const { site, store, restart } = await stored();
    const other = await Site.start({ joins: site, store });
    const ids = Array.from({ length: MAX_STORED_REFRESHES + 20 }, (_, index) => `user-${index}`);
    const tickets = ids.map((id) => ticketOf(site, id));
    await Promise.all(ids.map((id, index) => [site, other][index % 2]!.gateway.refresh(id)));
    await other.close();
    const next = await restart();
    for (const ticket of [...tickets.slice(0, 4), ...tickets.slice(-4)])
      expect(await verdictOn(next, ticket)).toBe('expired');
    expect(await verdictOn(next, ticketOf(next, 'user-0'))).toBe('opened');
  });

  it("uses a peer's store on a client-only gateway", async () => {
    const { site, restart } = await stored();
    const client = await Site.start({ joins: site, swarm: CLIENT });
    await client.app.get(SwarmCluster).ready({ nodes: 2, timeoutMs: 20_000 });
    const ticket = client.ticket();
    await client.gateway.refresh('ann');
    await client.close();
    const next = await Site.start({ joins: await restart(), swarm: CLIENT });
    expect(await verdictOn(next, ticket)).toBe('expired');
  });

  it('reads the store when a node leaves, to take over its sweeps', async () => {
    const { site, store } = await stored();
    const other = await Site.start({ joins: site, store });
    await site.app.get(SwarmCluster).ready({ nodes: 2, timeoutMs: 20_000 });
    await other.gateway.refresh('ben');
    const load = vi.spyOn(site.app.get(KernelHolder).kernel.monitor, 'loadRefreshes');
    await other.close();
    await expect.poll(() => load).toHaveBeenCalled();
  });

  it('holds tickets until it has read the store', async () => {
    const { site, restart } = await stored();
    const tickets = [ticketOf(site, 'ann'), ticketOf(site, 'ben')];
    await site.gateway.refresh('ben');
    const read = breakReads();
    const next = await restart();
    const clients = await Promise.all(tickets.map((ticket) => waitWith(next, ticket)));
    read.mockRestore();
    expect(await Promise.all(clients.map(verdictOf))).toEqual(['opened', 'expired']);
    expect(await next.room.call('recent')).toEqual([]);
  });

  it('holds tickets on a client-only gateway that starts before the hosts', async () => {
    const { site, store } = await stored();
    const tickets = [ticketOf(site, 'ann'), ticketOf(site, 'ben')];
    await site.gateway.refresh('ben');
    await site.close();
    const gateway = await Site.start({ cluster: site.cluster, swarm: CLIENT });
    const clients = await Promise.all(tickets.map((ticket) => waitWith(gateway, ticket)));
    const host = await Site.start({ joins: gateway, store });
    expect(await Promise.all(clients.map(verdictOf))).toEqual(['opened', 'expired']);
    expect(await host.room.call('recent')).toEqual([]);
  });

  it("serves a page with any running node's new ticket during a store outage", async () => {
    const { site, store, restart } = await stored();
    const user = new User(site);
    await user.room.call('say', 'before');
    breakReads();
    const issuer = await restart();
    user.route = () => issuer.issue();
    user.site = await Site.start({ joins: issuer, store });
    await user.room.call('say', 'after');
    expect(await issuer.room.call('recent')).toHaveLength(2);
    expect(user.fetches).toBeGreaterThan(1);
  });

  it.each(['fails', 'returns the old ticket'])(
    'keeps a page reconnecting during a store outage if its route %s',
    async (how) => {
      const { site, restart } = await stored();
      const ticket = site.ticket();
      const user = new User(site, () => ticket);
      await user.room.call('say', 'before');
      const status = watch(user.client.status);
      const read = breakReads();
      if (how === 'fails') user.route = () => 500;
      user.site = await restart();
      const call = user.room.call('say', 'after');
      await eventually(() => expect(user.fetches).toBeGreaterThan(1));
      expect(status.items.at(-1)).toMatchObject({ state: 'reconnecting' });
      read.mockRestore();
      await call;
      expect(status.items.at(-1)).toMatchObject({ state: 'connected' });
    },
  );

  it("doesn't extend a session with a ticket that it can't check", async () => {
    const { site, restart } = await stored();
    const ticket = site.ticket();
    breakReads();
    const raw = await RawClient.open(await restart());
    raw.send('renew', SESSION, ticket);
    await eventually(() => expect(raw.of(SESSION).at(-1)).toEqual([SESSION, 'changed']));
  });

  it('learns the revoked tickets from a running peer during a store outage', async () => {
    const { site, store, restart } = await stored();
    const [valid, revoked] = [ticketOf(site, 'ann'), ticketOf(site, 'ben')];
    await site.gateway.refresh('ben');
    const peer = await restart();
    expect(await verdictOn(peer, valid)).toBe('opened');
    breakReads();
    const next = await Site.start({ joins: peer, store });
    expect([await verdictOn(next, valid), await verdictOn(next, revoked)]).toEqual(['opened', 'expired']);
  });

  it.each(['no store', 'a store outage'])(
    'learns the revoked tickets from hosts without a gateway, with %s',
    async (setup) => {
      const options = { hasGateway: false, ...(setup !== 'no store' && { store: memoryStore() }) };
      const host = await Site.start(options);
      const gateway = await Site.start({ joins: host, swarm: CLIENT });
      const [valid, revoked] = [ticketOf(gateway, 'ann'), ticketOf(gateway, 'ben')];
      expect(await verdictOn(gateway, revoked)).toBe('opened');
      await gateway.gateway.refresh('ben');
      await gateway.close();
      breakReads();
      const successor = await Site.start({ ...options, joins: host });
      const { cutoffs } = successor.app.get(KernelHolder).gatewayQueries;
      await eventually(() => expect(cutoffs.list().inForce).toHaveLength(1));
      await host.close();
      const next = await Site.start({ joins: successor, swarm: CLIENT });
      expect([await verdictOn(next, valid), await verdictOn(next, revoked)]).toEqual(['opened', 'expired']);
    },
  );

  it('throws without a host, and saves the refresh once a host is up', async () => {
    const gateway = await Site.start({ swarm: CLIENT });
    const ticket = gateway.ticket();
    await expect(gateway.gateway.refresh('ann')).rejects.toThrow('no host is connected');
    const update = vi.spyOn(SharedRows.prototype, 'update');
    onTestFinished(() => update.mockRestore());
    const store = memoryStore();
    const host = await Site.start({ joins: gateway, store });
    await eventually(() => expect(update).toHaveResolvedWith(true));
    await Promise.all([gateway.close(), host.close()]);
    expect(await verdictOn(await Site.start({ cluster: host.cluster, store }), ticket)).toBe('expired');
  });

  it("throws if it can't save a refresh, but applies it", async () => {
    const { site } = await stored();
    const ticket = site.ticket();
    const update = vi
      .spyOn(SharedRows.prototype, 'update')
      .mockRejectedValueOnce(new Error('the database is down'));
    onTestFinished(() => update.mockRestore());
    await expect(site.gateway.refresh('ann')).rejects.toThrow(NodeUnavailableError);
    expect(await verdictOn(site, ticket)).toBe('expired');
    await site.gateway.refresh('ann');
  });

  it('accepts earlier tickets without a store', async () => {
    const site = await Site.start();
    const ticket = site.ticket();
    await site.close();
    expect(await verdictOn(await Site.start({ cluster: site.cluster }), ticket)).toBe('opened');
  });
});
