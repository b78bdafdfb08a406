import { firstValueFrom, from } from 'rxjs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { advance, failureOf, fakeGateway, reply } from './support/fake-gateway.js';

const UNKNOWN = { status: 503, code: 'ERR_SWARM_OUTCOME_UNKNOWN' };
const NOT_SENT = { status: 503, code: 'ERR_SWARM_NOT_SENT' };
const observer = () => ({ next: vi.fn(), error: vi.fn(), complete: vi.fn() });

describe('the connection', () => {
  it('opens for the first request, and closes 30 seconds after the last', async () => {
    const { client, room, route, accept } = fakeGateway();
    const connected = observer();
    client.connected.subscribe(connected);
    room.live('stats').subscribe(observer())();
    await advance(1_000);
    expect(route).not.toHaveBeenCalled();
    room.cast('say');
    const socket = await accept();
    await advance(29_999);
    expect(socket.closeCode).toBeUndefined();
    await advance(1);
    expect([socket.closeCode, vi.getTimerCount()]).toEqual([1000, 0]);
    expect(connected.next.mock.calls).toEqual([[false], [true], [false]]);
  });

  it('is replaced after 35 seconds of silence', async () => {
    const { room, accept } = fakeGateway();
    room.live('stats').subscribe(observer());
    const socket = await accept();
    await advance(30_000);
    socket.notify();
    await advance(35_000);
    expect(socket.closeCode).toBeUndefined();
    await advance(4_000);
    expect(socket.closeCode).toBe(4000);
    expect((await accept()).idsOf('live')).toEqual(socket.idsOf('live'));
  });

  it('is probed while a call is pending, and replaced if the probe fails', async () => {
    const { room, accept } = fakeGateway();
    const call = room.call('say', 'hi');
    const first = await accept();
    await advance(8_000);
    expect(first.idsOf('ping')).toHaveLength(1);
    first.notify();
    await advance(8_000);
    expect(first.closeCode).toBeUndefined();
    await advance(4_000);
    expect(first.closeCode).toBe(4000);
    const second = await accept();
    const [, id, , ...rest] = second.sent.at(-1)!;
    expect([id, ...rest]).toEqual([
      first.idsOf('call')[0],
      'say',
      'hi',
      true,
      expect.closeTo(10_000, -3),
      '',
    ]);
    first.notify([id, 'done', 'stale']);
    second.notify([id, 'done', 'current']);
    expect(await call).toBe('current');
  });

  it.each([1, 3])('fails all requests if the gateway uses protocol %i', async (protocol) => {
    const { room, greet } = fakeGateway();
    const call = failureOf(room.call('say'));
    const socket = await greet(protocol);
    expect(await call).toMatchObject({ status: 426, code: 'ERR_SWARM_PROTOCOL' });
    expect([socket.sent, socket.closeCode, vi.getTimerCount()]).toEqual([[], 1000, 0]);
  });

  it("says why it can't be created", async () => {
    const { room } = fakeGateway({ url: '/swarm' });
    await expect(room.call('say')).rejects.toThrow('cannot connect to /swarm: Invalid URL');
  });
});

describe('a call', () => {
  it('tells at its timeout whether it was sent', async () => {
    const { room, accept } = fakeGateway();
    const early = failureOf(room.call('say', 1, { timeoutMs: 100 }));
    const late = failureOf(room.call('say', 2, { timeoutMs: 200 }));
    await advance(100);
    const socket = await accept();
    await advance(100);
    expect([await early, await late]).toMatchObject([NOT_SENT, UNKNOWN]);
    expect(socket.idsOf('call')).toHaveLength(1);
    await expect(room.call('say', 3, { timeoutMs: 60_001 })).rejects.toThrow(RangeError);
  });

  it("isn't resent after the computer has slept past its deadline", async () => {
    const { room, accept } = fakeGateway();
    const call = failureOf(room.call('say'));
    (await accept()).dispatchEvent(new Event('close'));
    vi.setSystemTime(Date.now() + 3_600_000);
    expect((await accept()).idsOf('call')).toEqual([]);
    expect(await call).toMatchObject(UNKNOWN);
  });

  it('is resent with its original payload', async () => {
    const { room, accept } = fakeGateway();
    const payload = { text: 'first' };
    void failureOf(room.call('say', payload));
    (await accept()).dispatchEvent(new Event('close'));
    payload.text = 'changed';
    expect((await accept()).sent.at(-1)).toContainEqual({ text: 'first' });
  });

  it('is never sent as another user', async () => {
    const { room, route, accept } = fakeGateway();
    const sent = failureOf(room.call('say'));
    room.live('stats').subscribe(observer());
    const socket = await accept();
    route.mockResolvedValue(reply(201, { ticket: 'ben.2' }));
    socket.notify([socket.idsOf('open')[0], 'expired']);
    const unsent = failureOf(room.call('say'));
    await advance(0);
    socket.notify([socket.idsOf('open')[1], 'opened']);
    expect([await sent, await unsent]).toMatchObject([UNKNOWN, NOT_SENT]);
    expect([socket.idsOf('call').length, socket.idsOf('live').length]).toEqual([1, 2]);
  });

  it.each([
    ['fails if the next ticket has another context', { 'context.tenant': 'b' }, 0],
    ['fails if the next ticket has no context', {}, 0],
    ['is sent if the next ticket has the same context', { 'context.tenant': 'a' }, 1],
  ])('that has waited for its first session %s', async (_, digests, sends) => {
    const { room, route, greet } = fakeGateway();
    route.mockResolvedValueOnce(reply(201, { ticket: 'ann.1', digests: { 'context.tenant': 'a' } }));
    route.mockResolvedValue(reply(201, { ticket: 'ann.2', digests }));
    const failures: unknown[] = [];
    room.call('say').catch((error: unknown) => failures.push(error));
    const socket = await greet();
    socket.notify([socket.idsOf('open')[0], 'expired']);
    await advance(0);
    socket.notify([socket.idsOf('open')[1], 'opened']);
    await advance(0);
    const failure = { ...NOT_SENT, message: expect.stringContaining('another context.tenant') };
    expect([socket.idsOf('call').length, failures]).toMatchObject([sends, sends ? [] : [failure]]);
  });

  it('gets its reply if a renewal changes the context while it runs', async () => {
    const { room, route, accept } = fakeGateway();
    route.mockImplementation(async () =>
      reply(201, { ticket: 'ann.1', digests: { 'context.id': String(route.mock.calls.length) } }),
    );
    const call = room.call('say');
    const socket = await accept();
    socket.notify([socket.idsOf('open')[0], 'expiring']);
    await advance(0);
    socket.notify([socket.idsOf('call')[0], 'done', 7]);
    expect([socket.idsOf('renew').length, await call]).toEqual([1, 7]);
  });

  it('ends at close(), like a stream and a subscription', async () => {
    const { client, room, route, accept } = fakeGateway();
    const live = observer();
    room.live('stats').subscribe(live);
    const ends = [room.call('say'), room.stream('count')[Symbol.asyncIterator]().next()].map(failureOf);
    await accept();
    ends.push(failureOf(room.call('say')));
    client.close();
    expect(await Promise.all(ends)).toMatchObject([UNKNOWN, UNKNOWN, NOT_SENT]);
    expect([live.complete.mock.calls.length, vi.getTimerCount()]).toEqual([1, 0]);
    room.cast('say');
    expect((await accept()).idsOf('cast')).toHaveLength(1);
    expect(route).toHaveBeenCalledTimes(2);
  });
});

it("sends a call's deadline on the gateway's clock, even if its own is set back", async () => {
  const { room, accept } = fakeGateway();
  room.live('stats').subscribe(observer());
  const socket = await accept();
  socket.notify([0, 'time', 500_000]);
  await advance(2_000);
  vi.setSystemTime(Date.now() - 3_600_000);
  void failureOf(room.call('say', 1, { timeoutMs: 100 }));
  await advance(0);
  expect(socket.sent.at(-1)?.[6]).toBe(502_100);
});

it('cancels a stream that is waiting for an item', async () => {
  const { room, accept } = fakeGateway();
  const abort = new AbortController();
  const streams = [room.stream('follow'), room.stream('follow', undefined, abort)];
  const iterators = streams.map((stream) => stream[Symbol.asyncIterator]());
  const reads = iterators.map((iterator) => iterator.next());
  const socket = await accept();
  await iterators[0]?.return?.();
  abort.abort();
  expect(await Promise.all(reads)).toMatchObject([{ done: true }, { done: true }]);
  expect(socket.idsOf('cancel')).toEqual([1, 2]);
});

describe('a ticket', () => {
  it('is requested again if a renewal returns a page', async () => {
    const { room, route, accept } = fakeGateway();
    room.live('stats').subscribe(observer());
    const socket = await accept();
    route.mockResolvedValueOnce({ status: 200, json: async () => JSON.parse('<html>') as unknown });
    socket.notify([socket.idsOf('open')[0], 'expiring']);
    await advance(250);
    expect(socket.idsOf('renew')).toHaveLength(1);
  });

  it('is requested again after a 5xx, a 429, a network error, or no response', async () => {
    const { room, route, accept } = fakeGateway();
    route
      .mockResolvedValueOnce(reply(502, {}))
      .mockResolvedValueOnce(reply(429, {}))
      .mockRejectedValueOnce(new TypeError('offline'))
      .mockReturnValueOnce(new Promise(() => {}));
    room.live('stats').subscribe(observer());
    expect((await accept()).idsOf('live')).toHaveLength(1);
    expect(route).toHaveBeenCalledTimes(5);
  });

  it("is missing if the route returns a page, as a development server's fallback does", async () => {
    const { room, route } = fakeGateway();
    route.mockResolvedValue({ status: 200, json: async () => JSON.parse('<html>') as unknown });
    await expect(room.call('say')).rejects.toMatchObject({
      status: 500,
      message: '/ticket returned no ticket',
    });
  });

  it('is given up if the `fetch` option keeps throwing, but not while the network is down', async () => {
    const { client, room, route } = fakeGateway();
    const live = observer();
    route.mockRejectedValue(new TypeError('Failed to fetch'));
    room.live('stats').subscribe(live);
    await advance(60_000);
    expect(await firstValueFrom(from(client.status))).toMatchObject({
      state: 'connecting',
      error: { status: 503 },
    });
    route.mockRejectedValue(new ReferenceError('token is not defined'));
    await advance(10_000);
    expect(live.error.mock.calls).toMatchObject([
      [{ message: expect.stringContaining('token is not defined') }],
    ]);
  });

  it('is given up after five refusals in a row', async () => {
    const { room, route, greet } = fakeGateway();
    const call = failureOf(room.call('say'));
    const socket = await greet();
    for (let refused = 0; refused < 5; refused++) {
      socket.notify([socket.idsOf('open')[refused], 'expired']);
      await advance(4_000);
      socket.notify();
    }
    expect(await call).toMatchObject({ status: 401, code: 'ERR_SWARM_TICKET_REFUSED' });
    expect(route).toHaveBeenCalledTimes(5);
  });
});

describe('a subscription', () => {
  it('waits for an unavailable worker, and fails on any other error', async () => {
    const { room, accept } = fakeGateway();
    const live = observer();
    room.live('stats').subscribe(live);
    const socket = await accept();
    const [id] = socket.idsOf('live');
    socket.notify([id, 'error', { status: 503, message: '' }]);
    await advance(2_000);
    expect(socket.idsOf('live')).toEqual([id, id]);
    socket.notify([id, 'error', { status: 403, message: 'no' }]);
    expect(live.error.mock.calls).toMatchObject([[{ status: 403, message: 'no' }]]);
  });

  it("isn't affected by another's callback that throws", async () => {
    const reportError = vi.fn();
    vi.stubGlobal('reportError', reportError);
    onTestFinished(() => void vi.unstubAllGlobals());
    const { room, accept } = fakeGateway();
    const live = observer();
    room.live('stats').subscribe({ next: () => expect.fail('a bug') });
    room.live('stats').subscribe(live);
    const socket = await accept();
    socket.notify(...socket.idsOf('live').map((id) => [id, 'item', 1]));
    expect([reportError.mock.calls, live.next.mock.calls]).toMatchObject([[[{ message: 'a bug' }]], [[1]]]);
  });
});

it.each([undefined, null, 5, { cmd: 'say' }])('rejects %j as a name, and sends nothing', async (value) => {
  const { room, route } = fakeGateway();
  const name = value as never;
  for (const kind of ['cast', 'live', 'feed', 'stream'] as const)
    expect(() => room[kind](name)).toThrow('must be a string');
  await expect(room.call(name)).rejects.toThrow('must be a string');
  await advance(0);
  expect(route).not.toHaveBeenCalled();
});

it("doesn't start a stream whose signal is invalid", async () => {
  const { client, room, route } = fakeGateway();
  const stream = room.stream('count', 1, { signal: new AbortController() as never });
  expect(() => stream[Symbol.asyncIterator]()).toThrow(TypeError);
  await advance(0);
  expect(route).not.toHaveBeenCalled();
  expect(await firstValueFrom(from(client.status))).toMatchObject({ state: 'idle' });
});

it("doesn't list the previous user's member as its own", async () => {
  const { room, route, accept } = fakeGateway();
  const members = observer();
  room.enter(0);
  room.members().subscribe(members);
  const socket = await accept();
  socket.notify([socket.idsOf('enter')[0], 'item', 'ann']);
  route.mockResolvedValue(reply(201, { ticket: 'ben.2' }));
  socket.notify([socket.idsOf('open')[0], 'expired']);
  await advance(0);
  room.enter(1);
  socket.notify([socket.idsOf('open')[1], 'opened']);
  socket.notify([socket.idsOf('enter')[1], 'item', 'ben']);
  const data = ['ann', 'ben'].map((id) => [id, 0, id]);
  socket.notify([socket.idsOf('members')[1], 'item', { type: 'snapshot', data }]);
  expect(members.next.mock.lastCall![0]).toMatchObject([
    { id: 'ann', isSelf: false },
    { id: 'ben', isSelf: true },
  ]);
});

it('sends at most one update per 50 ms, and repeats the latest after a reconnect', async () => {
  const { room, accept } = fakeGateway();
  const seat = room.enter(0);
  const socket = await accept();
  const updates = () => socket.sent.filter(([kind]) => kind === 'update').map(([, , data]) => data);
  for (const data of [1, 2, 3]) seat.update(data);
  await advance(49);
  expect(updates()).toEqual([1]);
  await advance(1);
  expect(updates()).toEqual([1, 3]);
  socket.dispatchEvent(new Event('close'));
  seat.update(4);
  expect((await accept()).sent.find(([kind]) => kind === 'enter')?.[4]).toBe(4);
});

it('takes a function as an observer, and works with RxJS', async () => {
  const { room, accept } = fakeGateway();
  const next = vi.fn();
  const subscription = room.live('stats').subscribe(next);
  const first = firstValueFrom(from(room.live('stats')));
  const socket = await accept();
  socket.notify(...socket.idsOf('live').map((id) => [id, 'item', 7]));
  subscription.unsubscribe();
  expect([await first, next.mock.calls, socket.idsOf('cancel').length]).toEqual([7, [[7]], 2]);
});

it('needs no random values until it connects, and neither crypto nor AbortSignal.timeout', async () => {
  onTestFinished(() => void vi.unstubAllGlobals().restoreAllMocks());
  const random = vi.spyOn(Math, 'random');
  vi.stubGlobal('crypto', undefined).stubGlobal('AbortSignal', {});
  vi.stubGlobal('fetch', async () => reply(201, { ticket: 'ann.1' }));
  const { room, accept } = fakeGateway({ fetch: undefined });
  const stats = room.live('stats');
  expect(random).not.toHaveBeenCalled();
  stats.subscribe(observer());
  expect((await accept()).sent[0]?.[3]).toMatch(/^(?!0{8})[\da-f]{24}$/);
});

it('reports a cast that it could not send', async () => {
  const { client, room } = fakeGateway();
  room.cast('say');
  await advance(5_000);
  expect(await firstValueFrom(from(client.status))).toMatchObject({ error: NOT_SENT });
});

it('keeps messages for the next socket while its socket is closing', async () => {
  const { room, accept } = fakeGateway();
  room.cast('first');
  const closing = await accept();
  await advance(0);
  Object.assign(closing, { readyState: 2 });
  room.cast('second');
  void failureOf(room.call('third'));
  await advance(0);
  closing.dispatchEvent(new Event('close'));
  const next = await accept();
  await advance(0);
  const names = [closing, next].map(({ sent }) => sent.slice(1).map((frame) => frame[3]));
  expect(names).toEqual([['first'], ['second', 'third']]);
});

it.each([
  ['resends a cast that an ended session has refused', 'ann.2', 0, 2],
  ["doesn't resend a cast whose refusal comes after another user's ticket", 'ben.1', 0, 1],
  ["doesn't resend a refused cast after its deadline", 'ann.2', 5_000, 1],
])('%s', async (_, ticket, delayMs, sends) => {
  const { room, route, accept } = fakeGateway();
  room.live('stats').subscribe({});
  room.cast('say');
  const socket = await accept();
  route.mockResolvedValue(reply(201, { ticket }));
  socket.notify([socket.idsOf('open')[0], 'expired']);
  await advance(delayMs);
  const refusal = [socket.idsOf('cast')[0], 'error', { status: 503, code: 'ERR_SWARM_NOT_SENT' }];
  socket.notify(refusal, [socket.idsOf('open')[1], 'opened']);
  await advance(0);
  expect(socket.idsOf('cast')).toHaveLength(sends);
});
