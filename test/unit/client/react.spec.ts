import {
  act,
  Activity,
  createElement,
  startTransition,
  StrictMode,
  use,
  useEffect,
  useLayoutEffect,
  useState,
} from 'react';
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
    const { results } = await render(() => {
      useSeat(room, 0);
      return useLive(room.live('inbox'));
    });
    async function expectToShow(data: string): Promise<void> {
      const socket = await act(accept);
      await act(async () => socket.notify([socket.idsOf('live')[0], 'item', data]));
      expect([results.at(-1), socket.idsOf('enter').length]).toEqual([{ data, isDone: false }, 1]);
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

describe("the next user's seat", () => {
  async function seatOfAnn() {
    const { client, room, route, accept } = fakeGateway();
    const { results, rerender } = await render(() => {
      const [initial, setInitial] = useState('initial');
      return { setInitial, update: useSeat(room, initial) };
    });
    await act(accept);
    route.mockResolvedValue(reply(201, { ticket: 'ben.1' }));
    const entered = async () => (await act(accept)).sent.slice(1).map((frame) => [frame[0], frame[4]]);
    return { ...results.at(-1)!, client, rerender, entered };
  }

  it('has no earlier update, even if its component was hidden during the login', async () => {
    const { client, update, rerender, entered } = await seatOfAnn();
    update("Ann's draft");
    await rerender('hidden');
    await act(async () => client.close());
    await rerender('a');
    expect(await entered()).toEqual([['enter', 'initial']]);
  });

  it('has the initial data that was set together with close()', async () => {
    const { client, setInitial, entered } = await seatOfAnn();
    await act(async () => {
      setInitial("Ben's name");
      client.close();
    });
    expect(await entered()).toEqual([['enter', "Ben's name"]]);
  });

  it('has the initial data of a deferred render if an effect calls close()', async () => {
    const { client, room, route, accept } = fakeGateway();
    let load!: (name: string) => void;
    const ben = new Promise<string>((resolve) => (load = resolve));
    const { results } = await render(() => {
      const [next, setNext] = useState<Promise<string>>();
      const name = next ? use(next) : "Ann's name";
      useSeat(room, name);
      useEffect(() => client.close(), [name]);
      return setNext;
    });
    await act(accept);
    route.mockResolvedValue(reply(201, { ticket: 'ben.1' }));
    await act(async () => startTransition(() => results.at(-1)!(ben)));
    await act(async () => load("Ben's name"));
    const { sent } = await act(accept);
    expect(sent.slice(1).map((frame) => [frame[0], frame[4]])).toEqual([['enter', "Ben's name"]]);
  });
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
