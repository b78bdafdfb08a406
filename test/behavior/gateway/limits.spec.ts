import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { SwarmCluster } from '../../../lib/index.js';
import { eventually } from '../../support/eventually.js';
import { opened, RawClient, refusal } from './support/raw-client.js';
import { Site, User, watch } from './support/site.js';

const MIB = 1024 * 1024;
const nested = (depth: number): unknown => (depth === 0 ? 0 : [nested(depth - 1)]);

describe('the gateway', () => {
  it('accepts only pages from its own host and from `origins`', async () => {
    const site = await Site.start({ origins: ['https://app.example.com'] });
    for (const origin of [undefined, `http://${site.host}`, 'https://app.example.com'])
      expect(await (await RawClient.connect(site, { origin })).present(site.ticket())).toEqual(opened(1));
    const refused = [
      'https://example.com',
      'https://example.com',
      'http://app.example.com',
      'http://127.0.0.1',
      'null',
    ];
    for (const origin of refused) {
      const raw = await RawClient.connect(site, { origin });
      raw.send('open', 1, site.ticket(), raw.clientId, false, 0);
      expect([await raw.closed, raw.notices]).toEqual([1008, [refusal(403)]]);
    }
    expect(site.metric('refusals_total{reason="origin"}')).toBe(5);
    expect(site.logs.filter((line) => line.includes('page at "https://example.com"'))).toHaveLength(1);
  });

  it('tells a page that its origin is refused, and accepts a Host header without the port', async () => {
    const site = await Site.start();
    const user = new User(site);
    user.socketOptions = { origin: 'https://example.com:8443' };
    await expect(user.room.call('echo')).rejects.toMatchObject({
      status: 403,
      message: expect.stringContaining('origin'),
    });
    user.socketOptions.headers = { host: 'example.com' };
    expect(await user.room.call('echo', 1)).toBe(1);
  });

  it('closes only the connection that sends a malformed or oversized frame', async () => {
    const site = await Site.start();
    const bystander = await RawClient.open(site);
    const frames = ['', '{}', '["call",1]', '['.repeat(60_000), Buffer.from('["ping"]'), ' '.repeat(65_537)];
    const codes = [];
    for (const frame of frames) {
      const raw = await RawClient.open(site);
      raw.socket.send(frame);
      raw.start('call', 'say', 'ignored');
      codes.push(await raw.closed);
    }
    expect(codes).toEqual([1008, 1008, 1008, 1008, 1008, 1009]);
    expect(await bystander.request('call', 'say', 'first')).toEqual([2, 'done', 1]);
    expect(site.metric('refusals_total{reason="malformed"}')).toBe(frames.length);
  });

  it('fails only the request whose payload is too large, too deep, or polluting', async () => {
    const site = await Site.start();
    const user = new User(site);
    await expect(user.room.call('echo', 'é'.repeat(33_000))).rejects.toMatchObject({ status: 413 });
    await expect(user.room.call('echo', nested(33))).rejects.toThrow(TypeError);
    expect(await user.room.call('echo', nested(32))).toEqual(nested(32));
    expect(user.sockets).toHaveLength(1);
    const raw = await RawClient.open(site);
    for (const payload of [nested(33), JSON.parse('{"__proto__":{"x":1}}'), ['$x']])
      expect(await raw.request('call', 'echo', payload)).toEqual(refusal(400));
  });

  it("refuses presence data that is too large, and passes on the deepest that's allowed", async () => {
    const site = await Site.start();
    const { room } = new User(site);
    const large = { x: 'x'.repeat(1_100) };
    expect(() => room.enter(large)).toThrow(expect.objectContaining({ status: 413 }));
    const raw = await RawClient.open(site);
    expect(await raw.request('enter', '', large)).toEqual(refusal(413));
    const members = watch(room.members());
    const seat = raw.start('enter', '', { x: nested(31) });
    await eventually(() => expect(members.items.at(-1)).toMatchObject([{ data: { x: nested(31) } }]));
    raw.send('update', seat, large);
    await eventually(() => expect(raw.of(seat).at(-1)).toEqual(refusal(413)));
  });

  it('makes a fast client wait, and only that one', async () => {
    const site = await Site.start({ limits: { framesPerSecond: 5 } });
    const [fast, bystander] = [await RawClient.open(site), await RawClient.open(site)];
    const began = performance.now();
    const ids = Array.from({ length: 500 }, () => fast.start('call', 'echo'));
    await fast.first(ids[11]!);
    await bystander.request('call', 'echo');
    const allowed = 10 + (5 * (performance.now() - began)) / 1_000;
    expect(ids.filter((id) => fast.of(id).length > 0).length).toBeLessThanOrEqual(allowed);
  });

  it("counts the WebSocket's own pings toward the rate", async () => {
    const site = await Site.start({ limits: { framesPerSecond: 5 } });
    const { socket } = await RawClient.connect(site);
    let pongs = 0;
    socket.on('pong', () => pongs++);
    const began = performance.now();
    for (let sent = 0; sent < 500; sent++) socket.ping();
    await eventually(() => expect(pongs).toBeGreaterThan(10));
    expect(pongs).toBeLessThanOrEqual(10 + (5 * (performance.now() - began)) / 1_000);
  });

  it('makes calls wait at the limit of requests, and refuses subscriptions', async () => {
    const site = await Site.start({ limits: { requests: 3 } });
    const { room } = new User(site);
    const calls = Array.from({ length: 10 }, () => room.call('wait', 0));
    await eventually(() => expect(site.probe.started).toBe(3));
    await new User(site).room.call('echo');
    expect(site.probe.started).toBe(3);
    site.probe.release();
    await Promise.all(calls);
    const queries = Array.from({ length: 4 }, () => watch(room.live('recent')));
    await eventually(() => expect(queries[3]?.error).toMatchObject({ status: 429 }));
    queries[0]?.stop();
    expect(await room.call('echo', 1)).toBe(1);
  });

  it("limits a connection's streams, seats, and workers", async () => {
    const site = await Site.start({ limits: { requests: 25 } });
    const raw = await RawClient.open(site);
    const streams = Array.from({ length: 16 }, () => raw.start('stream', 'count', 1e9));
    expect(await raw.request('stream', 'count', 1)).toEqual(refusal(429));
    raw.send('cancel', streams[0]);
    expect(await raw.request('stream', 'count', 1)).toContain('item');
    for (let seats = 0; seats < 4; seats++) expect(await raw.request('enter', '')).toContain('item');
    expect(await raw.request('enter', '')).toEqual(refusal(429));
    for (let id = 96; id < 120; id++) raw.send('open', id, site.ticket(), raw.clientId, false, 0);
    expect(await raw.present(site.ticket(), 120)).toEqual(refusal(429));
    expect(raw.of(119)).toEqual([opened(119)]);
  });

  it("doesn't count the connections that a client has given up on, and closes them", async () => {
    const site = await Site.start({ limits: { connectionsPerCaller: 1 } });
    const [first, second, delayed] = [
      await RawClient.open(site),
      await RawClient.connect(site),
      await RawClient.connect(site),
    ];
    second.clientId = delayed.clientId = first.clientId;
    expect(await second.present(site.ticket(), 9)).toEqual(opened(9));
    delayed.send('open', 5, site.ticket(), delayed.clientId, true, 0);
    await Promise.all([first.closed, delayed.closed]);
    await eventually(() => expect(site.metric('connections')).toBe(1));
    expect(await (await RawClient.connect(site)).present(site.ticket())).toEqual(refusal(429));
  });

  it("limits a caller's connections", async () => {
    const site = await Site.start({ limits: { connectionsPerCaller: 2 } });
    const [first] = [await RawClient.open(site), await RawClient.open(site)];
    await expect(new User(site).room.call('say', 'x')).rejects.toMatchObject({ status: 429 });
    await RawClient.open(site, site.ticket({ caller: { id: 'ben' } }));
    first.socket.close();
    await eventually(() => expect(site.metric('connections')).toBe(2));
    await RawClient.open(site);
  });
});

describe('a client that never reads', () => {
  const bytesOf = (raw: RawClient): number => JSON.stringify(raw.notices).length;

  it('costs a bounded buffer however many feeds it has, and then gets new snapshots', async () => {
    const site = await Site.start();
    const raw = await RawClient.open(site);
    const feeds = Array.from({ length: 50 }, () => raw.start('feed', 'lines'));
    await raw.first(feeds.at(-1)!);
    const bystander = watch(new User(site).room.feed('lines'));
    await eventually(() => expect(bystander.items).toHaveLength(1));
    raw.socket.pause();
    // This is 100 MB for the stalled client.
    for (let sent = 1; sent <= 20; sent++) {
      site.room.cast('shout', 100_000);
      await eventually(() => expect(bystander.items).toHaveLength(sent + 1));
    }
    expect(site.app.get(SwarmCluster).metrics()).toMatch(/^nestjs_swarm_subscri\w+\{.*feed.*\} 1$/m);
    await site.room.call('say', 'last');
    raw.socket.resume();
    const snapshot = { type: 'snapshot', data: ['undefined:last'] };
    await eventually(() =>
      expect(feeds.map((id) => raw.of(id).at(-1)?.[2])).toEqual(feeds.map(() => snapshot)),
    );
    // The operating system buffers some more.
    expect(bytesOf(raw)).toBeLessThan(25 * MIB);
  });

  it('skips results, and gets the latest one', async () => {
    const site = await Site.start();
    const raw = await RawClient.open(site);
    const query = raw.start('live', 'padded', MIB);
    await raw.first(query);
    const bystander = watch(new User(site).room.live('recent'));
    raw.socket.pause();
    for (let sent = 1; sent <= 40; sent++) {
      await site.room.call('say', '');
      await eventually(() => expect(bystander.items.at(-1)).toHaveLength(sent));
    }
    raw.socket.resume();
    await eventually(() => expect((raw.of(query).at(-1)![2] as { count: number }).count).toBe(40));
    expect(raw.of(query).length).toBeLessThan(25);
  });

  it('is disconnected when its replies exceed 16 MiB', async () => {
    const site = await Site.start();
    const raw = await RawClient.open(site);
    for (let sent = 0; sent < 40; sent++) raw.start('call', 'wait', MIB);
    await eventually(() => expect(site.probe.started).toBe(40));
    raw.socket.pause();
    site.probe.release();
    await eventually(() => expect(site.metric('refusals_total{reason="slow"}')).toBe(1));
    raw.socket.resume();
    expect(await raw.closed).toBe(1013);
  });

  it("isn't read from", async () => {
    const site = await Site.start();
    const raw = await RawClient.open(site);
    const bystander = await RawClient.open(site);
    raw.socket.pause();
    raw.start('call', 'padded', 15 * MIB);
    await bystander.request('call', 'padded', 0);
    await bystander.request('call', 'echo');
    const id = raw.start('call', 'say', 'second');
    expect((await bystander.request('call', 'say', 'first'))[2]).toBe(1);
    raw.socket.resume();
    expect((await raw.first(id))[2]).toBe(2);
  });

  it("doesn't delay a shutdown", async () => {
    const site = await Site.start();
    const raw = await RawClient.open(site);
    raw.socket.pause();
    const closed = once(site.app.getHttpServer(), 'close');
    const began = performance.now();
    await Promise.all([site.close(), closed]);
    // Without a deadline, the WebSocket would wait 30 seconds for the client.
    expect(performance.now() - began).toBeLessThan(15_000);
  });
});
