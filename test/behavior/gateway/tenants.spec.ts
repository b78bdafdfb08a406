// Nothing that a page began as one user or tenant continues as another.
import { expect, it } from 'vitest';
import { eventually } from '../../support/eventually.js';
import { RawClient, SESSION } from './support/raw-client.js';
import { tenants } from './support/room.js';
import { collect, Site, User, watch } from './support/site.js';

const ROUTES = {
  'context.tenant': (site: Site, tenant: string) => tenants.run(tenant, () => site.issue()),
  caller: (site: Site, tenant: string) => site.issue({ caller: { id: 'ann', tenant } as { id: string } }),
};

/** Makes requests that cross the end of a session of the tenant acme. */
async function switchTo(next: string, issue: (site: Site, tenant: string) => ReturnType<Site['issue']>) {
  const site = await Site.start();
  const user = new User(site, () => issue(site, 'acme'));
  await user.room.call('say', 0);
  user.route = () => issue(site, next);
  user.sockets[0]!.pause();
  await site.gateway.refresh('ann');
  user.room.cast('say', 1);
  const pending = [user.room.call('say', 2), collect(user.room.stream('count', 1))];
  const outcomes = Promise.all(pending.map((request) => request.catch((error: unknown) => error)));
  await Promise.resolve();
  user.sockets[0]!.resume();
  const settled = await outcomes;
  await user.room.call('say', 3);
  return { settled, history: await site.room.call('recent') };
}

it.each(Object.entries(ROUTES))(
  'fails pending requests if the next ticket has another %s',
  async (name, issue) => {
    const failure = {
      code: 'ERR_SWARM_OUTCOME_UNKNOWN',
      message: expect.stringContaining(`another ${name}`),
    };
    expect(await switchTo('globex', issue)).toMatchObject({
      settled: [failure, failure],
      history: ['ann:0', 'ann:3'],
    });
  },
);

it.each(Object.entries(ROUTES))(
  'resends pending requests if the next ticket has an equal %s',
  async (_, issue) => {
    expect(await switchTo('acme', issue)).toEqual({
      settled: [3, [0]],
      history: ['ann:0', 'ann:1', 'ann:2', 'ann:3'],
    });
  },
);

it('runs a call that waits in the gateway as the tenant that it arrived with', async () => {
  const site = await Site.start();
  const ticketOf = (tenant: string) => tenants.run(tenant, () => site.ticket({ call: ['hold', 'bill'] }));
  const raw = await RawClient.open(site, ticketOf('acme'));
  raw.start('call', 'hold');
  const waiting = raw.start('call', 'bill');
  raw.send('renew', SESSION, ticketOf('globex'));
  const later = raw.start('call', 'bill');
  // The gateway reads frames in order, so this refusal shows that it has the renewal.
  await raw.request('call', 'unlisted');
  site.probe.release();
  expect([(await raw.first(waiting))[2], (await raw.first(later))[2]]).toEqual(['acme', 'globex']);
});

it("ends a seat if the next ticket is another user's", async () => {
  const site = await Site.start();
  const { items } = watch(new User(site, () => site.issue({ caller: { id: 'cy' } })).room.members());
  const user = new User(site);
  const seat = user.room.enter({ x: "Ann's draft" });
  await eventually(() => expect(items.at(-1)).toHaveLength(1));
  user.route = () => site.issue({ caller: { id: 'ben' }, presence: 'Ben' });
  await site.gateway.refresh('ann');
  expect(await seat.ended).toMatchObject({ status: 409, code: 'ERR_SWARM_USER_CHANGED' });
  user.room.enter({ x: "Ben's draft" });
  const ofBen = () => items.flat().filter((member) => member.user === 'Ben');
  await eventually(() => expect(ofBen()).not.toEqual([]));
  expect(JSON.stringify(ofBen())).not.toContain("Ann's draft");
});
