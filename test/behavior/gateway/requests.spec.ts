import { describe, expect, it } from 'vitest';
import { SwarmRegistry } from '../../../lib/index.js';
import { eventually } from '../../support/eventually.js';
import { RawClient, refusal, SESSION } from './support/raw-client.js';
import { Room, tenants } from './support/room.js';
import { collect, Site, User, watch } from './support/site.js';

describe('a client', () => {
  it('calls, casts, and subscribes', async () => {
    const site = await Site.start();
    const { room } = new User(site);
    const [recent, lines] = [watch(room.live('recent')), watch(room.feed('lines'))];
    await eventually(() => expect(lines.items).toHaveLength(1));
    expect(await room.call('say', 'one')).toBe(1);
    room.cast('say', 'two');
    await eventually(() => expect(recent.items.at(-1)).toEqual(['ann:one', 'ann:two']));
    await eventually(() =>
      expect(lines.items).toEqual([
        { type: 'snapshot', data: [] },
        { type: 'event', data: 'ann:one' },
        { type: 'event', data: 'ann:two' },
      ]),
    );
    expect([site.metric('connections'), site.metric('requests_total{kind="cast"}')]).toEqual([1, 1]);
    await site.app.get(SwarmRegistry).unregister('room');
    await eventually(() => expect([recent.isDone, lines.isDone]).toEqual([true, true]));
  });

  it("runs as the ticket's caller, in the ticket route's request context", async () => {
    const site = await Site.start();
    const caller = { id: 'ann', roles: new Set(['admin']) };
    const { room } = new User(site, () => tenants.run('acme', () => site.ticket({ caller })));
    expect(await room.call('who')).toEqual({ caller, tenant: 'acme' });
  });

  it('reads a stream, and pauses it while the loop waits', async () => {
    const site = await Site.start();
    const { room } = new User(site);
    expect(await collect(room.stream('count', 100))).toEqual(Array.from({ length: 100 }, (_, n) => n));
    const raw = await RawClient.open(site);
    const id = raw.start('stream', 'count', 1e9);
    await eventually(() => expect(raw.of(id)).toHaveLength(32));
    await raw.request('call', 'echo');
    expect(raw.of(id)).toHaveLength(32);
    expect(site.probe.produced).toBeLessThan(1_000);
  });

  it('follows an output through a stream handler', async () => {
    const site = await Site.start();
    await site.room.call('write', ['a', 'b']);
    expect(await collect(new User(site).room.stream('follow'))).toEqual(['a', 'b']);
  });

  it('sees the members, and leaves when it closes', async () => {
    const site = await Site.start();
    const ann = new User(site);
    const ben = new User(site, () => site.ticket({ caller: { id: 'ben' }, presence: 'Ben' }));
    const members = watch(ann.room.members());
    const shown = () => members.items.at(-1)?.map(({ user, data, isSelf }) => [user, data, isSelf]);
    ann.room.enter({ x: 1 });
    await eventually(() => expect(shown()).toEqual([['Ann', { x: 1 }, true]]));
    const seat = ben.room.enter({ x: 2 });
    for (const x of [3, 4, 5]) seat.update({ x });
    await eventually(() => expect(shown()?.[1]).toEqual(['Ben', { x: 5 }, false]));
    ben.client.close();
    await eventually(() => expect(shown()).toHaveLength(1));
    expect(await seat.ended).toBeUndefined();
  });

  it("can't replace another user's member, even with the same client ID", async () => {
    const site = await Site.start();
    const tickets = ['ann', 'ben'].map((id) => site.ticket({ caller: { id } }));
    const clients = [await RawClient.connect(site), await RawClient.connect(site)];
    for (const [at, client] of clients.entries()) {
      client.clientId = 'abcdefghijklmnop';
      await client.present(tickets[at]!);
    }
    const [ann, ben] = await Promise.all(clients.map((client) => client.request('enter', '', { x: 0 })));
    expect(ann?.[0]).toBe(ben?.[0]);
    expect(ann?.[2]).not.toBe(ben?.[2]);
  });

  it("doesn't start the worker without `create`", async () => {
    const site = await Site.start();
    const { room } = new User(site, () => site.ticket({ create: false }));
    await expect(room.call('say', 'x')).rejects.toMatchObject({
      status: 404,
      code: 'ERR_SWARM_WORKER_NOT_FOUND',
    });
    const subscriptions = [watch(room.live('recent')), watch(room.members())];
    await eventually(() => expect(subscriptions.map(({ error }) => error?.status)).toEqual([404, 404]));
    expect(await room.enter({ x: 0 }).ended).toMatchObject({ status: 404 });
    expect(site.app.get(SwarmRegistry).count()).toBe(0);
  });

  it("can't choose a payload that the ticket fixes", async () => {
    const site = await Site.start();
    const { room } = new User(site, () => site.ticket({ data: { echo: undefined, padded: 1, count: 2 } }));
    expect(await room.call('echo', 'mine')).toBeUndefined();
    expect(await collect(room.stream('count', 9))).toEqual([0, 1]);
    const padded = watch(room.live('padded', 9));
    await eventually(() => expect(padded.items).toEqual([{ count: 0, padding: 'x' }]));
  });
});

describe('the gateway', () => {
  it("refuses everything that the ticket doesn't list", async () => {
    const site = await Site.start({ limits: { framesPerSecond: 1_000 } });
    await site.room.call('say', 'kept');
    const grant = { caller: { id: 'ann' }, call: ['say'], feed: {} } as const;
    const raw = await RawClient.open(site, site.gateway.ticket('room', Room, grant).ticket);
    const prototype = ['__proto__', 'constructor', 'toString', 'hasOwnProperty', 'size', 'get', 'has', '0'];
    const names = [
      'clear',
      'room.say',
      'recent',
      'lines',
      'people',
      'answer',
      'swarm:presence',
      '',
      ...prototype,
    ];
    const ids = ['call', 'cast', 'live', 'feed', 'stream', 'members', 'enter'].flatMap((kind) =>
      [...names, ...(kind === 'call' ? [] : ['say'])].map((name) => raw.start(kind, name)),
    );
    await raw.first(ids.at(-1)!);
    expect(ids.map((id) => raw.of(id))).toEqual(ids.map(() => [refusal(403)]));
    expect(site.metric('refusals_total{reason="forbidden"}')).toBe(ids.length);
    expect(await site.room.call('recent')).toHaveLength(1);
  });

  it("doesn't start a call or a cast that arrives after its deadline", async () => {
    const site = await Site.start();
    const raw = await RawClient.open(site);
    raw.send('ping');
    const time = await eventually(() => raw.of(0).find(([, kind]) => kind === 'time')![2]);
    raw.send('cast', 100, SESSION, 'say', 'late', false, time, '');
    raw.send('call', 101, SESSION, 'say', 'late', false, time, '');
    expect((await raw.first(101))[2]).toMatchObject({ code: 'ERR_SWARM_NOT_SENT' });
    expect((await raw.request('call', 'say', 'first'))[2]).toBe(1);
  });

  it('sends a writing call only after the previous one, even across sessions, and only while its session lasts', async () => {
    const site = await Site.start();
    const raw = await RawClient.open(site);
    raw.start('call', 'hold');
    const dropped = raw.start('call', 'say', 'dropped');
    raw.send('close', SESSION);
    await raw.present(site.ticket(), 100);
    for (const id of [101, 102]) raw.send('call', id, 100, 'say', String(id), false, 3_600_000, '');
    raw.send('call', 103, 100, 'echo', null, false, 3_600_000, '');
    await raw.first(103);
    const overtaking = site.room.call('say', 'server');
    site.probe.release();
    await Promise.all([overtaking, raw.first(102)]);
    expect(await site.room.call('recent')).toEqual(['undefined:server', 'ann:101', 'ann:102']);
    expect(raw.of(dropped)).toEqual([]);
  });

  it("shows an HttpException's response, and nothing of any other error", async () => {
    const site = await Site.start();
    const raw = await RawClient.open(site);
    const failureOf = async (how: string) => (await raw.request('call', 'fail', how))[2];
    expect(await failureOf('http')).toEqual({
      status: 400,
      message: 'Bad Request',
      body: { statusCode: 400, error: 'Bad Request', message: ['too short'] },
    });
    expect(await failureOf('text')).toEqual({
      status: 429,
      message: 'slow down',
      body: { statusCode: 429, message: 'slow down' },
    });
    expect(site.logs.filter((line) => line.includes('request failed'))).toEqual([]);
    for (let times = 0; times < 3; times++)
      expect(await failureOf('other')).toEqual({ status: 500, message: 'Internal Server Error' });
    expect(site.logs.filter((line) => /request failed.*hunter2/.test(line))).toHaveLength(1);
  });
});

describe('ticket()', () => {
  it('lists every mistake in a grant', async () => {
    const site = await Site.start();
    const grant = {
      calls: [],
      call: ['room.say', 'shout', 'toString'],
      cast: 'say',
      live: ['say'],
      stream: ['clear'],
      feed: { people: true, lines: 'say' },
      data: { ehco: 1 },
      expiresAt: new Date(NaN),
    };
    const faults = [
      /^calls is not part of a grant; did you mean call\?/,
      /^expiresAt/,
      /^call: "room.say" is not the name of a method/,
      /^call: "shout" has @EventPattern/,
      /^call: "toString" is not/,
      /^cast must be an array/,
      /^live: "say" needs @ReadOnly/,
      /^stream: "clear" needs @ReadOnly/,
      /^feed: "people" is not a @SwarmFeed/,
      /^feed: "say" needs @ReadOnly/,
      /^data: "ehco" is not/,
    ];
    expect(() => site.ticket(grant as never)).toThrow(
      expect.objectContaining({ faults: faults.map((fault) => expect.stringMatching(fault)) }),
    );
    expect(() => site.ticket({ caller: { id: '' } })).toThrow(TypeError);
  });

  it('refuses values that would widen a grant', async () => {
    const site = await Site.start();
    const ticket = (grant: object) => () => site.ticket(grant as never);
    expect(ticket({ create: Promise.resolve(false) })).toThrow('create is a promise');
    expect(ticket({ data: Promise.resolve({ echo: 1 }) })).toThrow('data is a promise');
    expect(ticket({ data: new Map([['echo', 1]]) })).toThrow('not a Map');
  });

  it("refuses a ticket that a client couldn't send", async () => {
    const site = await Site.start({ limits: { frameBytes: 2_048 } });
    expect(() => site.ticket({ data: { echo: 'x'.repeat(1_400) } })).toThrow(/the ticket is \d+ bytes/);
  });
});
