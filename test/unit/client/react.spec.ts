import { act, createElement, StrictMode } from 'react';
import { create, type ReactTestRenderer } from 'react-test-renderer';
import { expect, it, onTestFinished, vi } from 'vitest';
import { useFeed, useLive, useSeat } from '../../../lib/client/react.js';
import { advance, fakeGateway } from './support/fake-gateway.js';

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
  const element = (id: string) => createElement(StrictMode, null, createElement(Probe, { id }));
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
