import { act, Activity, createElement, StrictMode, useEffect, useLayoutEffect } from 'react';
import { create, type ReactTestRenderer } from 'react-test-renderer';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { useFeed, useLive, useSeat, useStatus } from '../../../lib/client/react.js';
import { advance, fakeGateway, reply } from './support/fake-gateway.js';

/** Renders a hook in StrictMode, and records its results. */
async function render<T>(useHook: (id: string) => T) {
  vi.stubGlobal('IS_REACT_ACT_ENVIRONMENT', true);
  // This turns off the renderer's deprecation warning. Its successor needs a DOM.
  vi.stubGlobal('IS_REACT_NATIVE_TEST_ENVIRONMENT', true);
  onTestFinished(() => void vi.unstubAllGlobals());
  const results: T[] = [];
  const Probe = ({ id }: { id: string }): null => {
    results.push(useHook(id));
    return null;
  };
  const element = (id: string) =>
    createElement(
      StrictMode,
      null,
      createElement(
        Activity,
        { mode: id === 'hidden' ? id : 'visible' } as never,
        createElement(Probe, { id }),
      ),
    );
  let renderer!: ReactTestRenderer;
  await act(async () => (renderer = create(element('a'), { unstable_isConcurrent: true } as never)));
  return {
    results,
    rerender: (id: string) => act(async () => renderer.update(element(id))),
    unmount: () => act(async () => renderer.unmount()),
  };
}

it("subscribes once, and never shows another source's data", async () => {
  const { room, accept } = fakeGateway();
  const { results, rerender, unmount } = await render((id) => useLive(room.live('stats', id)));
  const socket = await accept();
  await act(async () => socket.notify([socket.idsOf('live')[0], 'item', 1]));
  await rerender('a');
  expect([results.at(-1)?.data, socket.idsOf('live').length]).toEqual([1, 1]);
  results.length = 0;
  await rerender('b');
  await rerender('a');
  expect(results.filter(({ data }) => data !== undefined)).toEqual([]);
  await unmount();
  expect(socket.idsOf('cancel')).toEqual(socket.idsOf('live'));
});

it("applies each of a feed's events once, and keeps the data after an error", async () => {
  const { room, accept } = fakeGateway();
  const { results } = await render(() => useFeed(room.feed('lines'), (all, line) => `${all}${line}`));
  const socket = await accept();
  const [id] = socket.idsOf('feed');
  const item = (type: string, data: string) => [id, 'item', { type, data }];
  await act(async () => socket.notify(item('snapshot', 'a'), item('event', 'b'), item('event', 'c')));
  expect(results.at(-1)).toEqual({ data: 'abc', error: undefined, isDone: false });
  await act(async () => socket.notify(item('snapshot', 'x'), [id, 'error', { status: 403 }]));
  expect(results.at(-1)).toMatchObject({ data: 'x', error: { status: 403 } });
});

it('holds one seat while the component is mounted', async () => {
  const { client, accept } = fakeGateway();
  const { results, rerender, unmount } = await render((id) => useSeat(client.worker(id), { x: 0 }));
  const socket = await accept();
  await rerender('a');
  results.at(-1)?.({ x: 1 });
  await advance(50);
  await unmount();
  expect(socket.sent.map(([kind]) => kind)).toEqual(['open', 'enter', 'update', 'cancel']);
});

it("enters with the update of an effect that runs first, as a child's does", async () => {
  const { client, accept } = fakeGateway();
  const { rerender } = await render((id) => {
    const update = useSeat(client.worker(id), 'initial');
    useLayoutEffect(() => (id === 'c' ? undefined : update(id)), [id]);
  });
  const socket = await accept();
  for (const id of ['b', 'c']) {
    await rerender(id);
    socket.notify([socket.idsOf('open').at(-1), 'opened']);
  }
  expect(socket.sent.filter(([kind]) => kind === 'enter').map((frame) => frame[4])).toEqual([
    'a',
    'b',
    'initial',
  ]);
});

it('returns the status', async () => {
  const { client, room, accept } = fakeGateway();
  const { results } = await render(() => useStatus(client).state);
  await act(async () => void room.live('stats').subscribe({}));
  const socket = await act(accept);
  await act(async () => socket.dispatchEvent(new Event('close')));
  expect([...new Set(results)]).toEqual(['idle', 'connecting', 'connected', 'reconnecting']);
});

describe('after close(), mounted hooks', () => {
  async function closeWith(response: ReturnType<typeof reply>) {
    const gateway = fakeGateway();
    const { client, room, route, accept } = gateway;
    const { results } = await render(() => useLive(room.live('inbox')));
    async function expectToShow(data: string): Promise<void> {
      const socket = await act(accept);
      await act(async () => socket.notify([socket.idsOf('live')[0], 'item', data]));
      expect(results.at(-1)).toEqual({ data, isDone: false });
    }
    await expectToShow("Ann's");
    route.mockResolvedValue(response);
    await act(async () => client.close());
    expect(results.at(-1)).toMatchObject({ data: undefined, isDone: true });
    route.mockResolvedValue(reply(201, { ticket: 'ben.1' }));
    return { ...gateway, expectToShow };
  }

  it('continue as the next user', async () => {
    await (await closeWith(reply(201, { ticket: 'ben.1' }))).expectToShow("Ben's");
  });

  it('continue after the next login', async () => {
    const { client, expectToShow } = await closeWith(reply(401, {}));
    await act(async () => client.close());
    await expectToShow("Ben's");
  });

  it("keep no ticket of a user whose logout is still on its way, and continue with the page's next request", async () => {
    const { room, sockets, expectToShow } = await closeWith(reply(201, { ticket: 'ann.2' }));
    expect(sockets).toHaveLength(1);
    room.cast('say');
    await expectToShow("Ben's");
    expect(sockets[1]?.sent[0]).toContain('ben.1');
  });
});

describe.each(['close()', 'a new cookie'])("after %s, the next user's seat", (cause) => {
  async function seatOfAnn() {
    const { client, room, route, accept, sockets } = fakeGateway();
    const { results, rerender } = await render(() => useSeat(room, 'initial'));
    const subscribe = () => room.live('stats').subscribe({});
    subscribe();
    const socket = await act(accept);
    const update = results.at(-1)!;
    update("Ann's draft");
    async function logInBen(): Promise<void> {
      route.mockResolvedValue(reply(201, { ticket: 'ben.1' }));
      if (cause === 'close()') {
        await act(async () => client.close());
        subscribe();
        await act(accept);
      } else {
        socket.notify([socket.idsOf('open')[0], 'expired']);
        await advance(0);
        socket.notify([socket.idsOf('open')[1], 'opened']);
      }
    }
    async function enteredByBen(): Promise<unknown[]> {
      await advance(100);
      const frames = sockets.flatMap(({ sent }) => sent).filter(([kind]) => kind === 'enter');
      return frames.slice(1).map((frame) => frame[4]);
    }
    return { update, rerender, logInBen, enteredByBen };
  }

  it('enters only at the next update', async () => {
    const { update, rerender, logInBen, enteredByBen } = await seatOfAnn();
    await logInBen();
    await rerender('a');
    expect(await enteredByBen()).toEqual([]);
    update("Ben's draft");
    await advance(0);
    update("Ben's second draft");
    expect(await enteredByBen()).toEqual(["Ben's draft"]);
  });

  it('has no earlier update if its component was hidden during the login', async () => {
    const { rerender, logInBen, enteredByBen } = await seatOfAnn();
    await rerender('hidden');
    await logInBen();
    await rerender('a');
    expect(await enteredByBen()).toEqual(['initial']);
  });
});

it('requests one ticket for the updates after a logout, and enters after the next login', async () => {
  const { client, room, route, accept } = fakeGateway();
  const update = (await render(() => useSeat(room, 0))).results.at(-1)!;
  await act(accept);
  route.mockClear().mockResolvedValue(reply(401, {}));
  await act(async () => client.close());
  for (const data of [1, 2, 3]) await act(async () => update(data));
  expect(route).toHaveBeenCalledTimes(1);
  route.mockResolvedValue(reply(201, { ticket: 'ben.1' }));
  await act(async () => client.close());
  update(4);
  expect((await act(accept)).sent.find(([kind]) => kind === 'enter')?.[4]).toBe(4);
});

it("doesn't create a deleted worker again with an update", async () => {
  const { room, accept } = fakeGateway();
  const update = (await render(() => useSeat(room, 0))).results.at(-1)!;
  const socket = await act(accept);
  await act(async () => socket.notify([socket.idsOf('enter')[0], 'done']));
  await act(async () => update(1));
  expect(socket.idsOf('enter')).toHaveLength(1);
});

it("doesn't delay the next user's requests behind a hook's first ticket", async () => {
  const { client, room, route, sockets } = fakeGateway();
  route.mockReturnValueOnce(new Promise(() => {}));
  await render(() => useLive(room.live('inbox')));
  await act(async () => client.close());
  expect(sockets).toHaveLength(0);
  await act(async () => room.cast('say'));
  expect(sockets).toHaveLength(1);
});

it('subscribes a hook that was mounted together with close()', async () => {
  const { client, room, sockets } = fakeGateway();
  await render(() => {
    useLive(room.live('inbox'));
    useEffect(() => client.close(), []);
  });
  expect(sockets).toHaveLength(1);
});
