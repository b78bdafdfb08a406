import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { SwarmCluster } from '../../../lib/index.js';
import { eventually } from '../../support/eventually.js';
import { RawClient, SESSION } from './support/raw-client.js';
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

  it('keeps a banned user out after a full cluster restart, and lets the others continue', async () => {
    const before = await Site.start();
    const banned = before.ticket({ caller: { id: 'ben' } });
    const ann = new User(before);
    const recent = watch(ann.room.live('recent'));
    await ann.room.call('say', 'before');
    await before.gateway.refresh('ben');
    await before.close();
    const site = (ann.site = await Site.start({ cluster: before.cluster }));

    expect(await (await RawClient.connect(site)).present(banned)).toEqual([SESSION, 'expired']);
    const renewing = await RawClient.open(site, site.ticket({ caller: { id: 'ben' } }));
    renewing.send('renew', SESSION, banned);
    await eventually(() => expect(renewing.of(SESSION).at(-1)).toEqual([SESSION, 'expired']));
    await ann.room.call('say', 'after');
    await eventually(() => expect(String(recent.items.at(-1))).toContain('after'));
    expect(ann.fetches).toBe(2);
  });

  it('refuses only the refreshed tickets after rolling deploys', async () => {
    let site = await Site.start();
    const [valid, banned] = [site.ticket(), site.ticket({ caller: { id: 'ben' } })];
    await site.gateway.refresh('ben');
    for (let deploys = 0; deploys < 2; deploys++) {
      const old = site;
      site = await Site.start({ joins: old });
      await old.app.get(SwarmCluster).ready({ nodes: 2, timeoutMs: 20_000 });
      await old.close();
    }
    await RawClient.open(site, valid);
    expect(await (await RawClient.connect(site)).present(banned)).toEqual([SESSION, 'expired']);
  });

  it("accepts an unconnected node's ticket only if it's newer than the gateway", async () => {
    const issuer = await Site.start();
    const earlier = issuer.ticket();
    const site = await Site.start({ cluster: issuer.cluster });
    expect(await (await RawClient.connect(site)).present(earlier)).toEqual([SESSION, 'expired']);
    await RawClient.open(site, issuer.ticket());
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
