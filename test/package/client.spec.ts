// Runs the code in the client's pages, with stand-ins for a browser's globals. package.spec.ts checks its types.
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { ExecutionContext, Type } from '@nestjs/common';
import { APP_GUARD } from '@nestjs/core';
import { SwarmModule, SwarmRegistry, SwarmWorker, type TaskOutput } from 'nestjs-swarm';
import { createClient } from 'nestjs-swarm/client';
import { SwarmGateway } from 'nestjs-swarm/gateway';
import { createElement, type FunctionComponent, Profiler, startTransition } from 'react';
import { create } from 'react-test-renderer';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { codeBelow } from './support/pages.js';
import { setEnv, startApp } from './support/start.js';
import { transpilePages } from './support/transpiled-pages.js';

const PAGE = 'docs/guides/client.md';

let folder: string;

beforeAll(async () => {
  const [{ code = '' } = {}] = codeBelow(PAGE, '## Using it from React');
  const [{ code: wave = '' } = {}] = codeBelow('docs/recipes/frontends.md', '## Optimistic updates');
  ({ folder } = await transpilePages([PAGE], { 'src/lobby/chat.tsx': code, 'src/lobby/wave.tsx': wave }));
});
afterAll(() => rm(folder, { recursive: true, force: true }));

async function documented<T = Type<object>>(file: string, name: string): Promise<T> {
  const url = pathToFileURL(join(folder, `src/lobby/${file}.js`)).href;
  return ((await import(url)) as Record<string, T>)[name]!;
}

/** Names the user after the bearer token, or `ann` without one. */
const guard = {
  canActivate(context: ExecutionContext): boolean {
    if (context.getType() !== 'http') return true;
    const request = context.switchToHttp().getRequest();
    const id = request.headers.authorization?.replace('Bearer ', '') ?? 'ann';
    request.user = { id, name: id.toUpperCase() };
    return true;
  },
};

/** Starts the server, and makes this process look like one of its pages. */
async function openPage(...providers: Type[]) {
  setEnv('TICKET_SECRET', 'a secret that is only for these tests');
  const { app, url } = await startApp({
    imports: [SwarmModule.forRoot(), await documented('lobby.module', 'LobbyModule')],
    providers: [{ provide: APP_GUARD, useValue: guard }, ...providers],
  });
  const { fetch } = globalThis;
  vi.stubGlobal('location', new URL(url));
  vi.stubGlobal('fetch', (path: string, init: RequestInit) => fetch(new URL(path, url), init));
  vi.stubGlobal('WebSocket', WebSocket);
  onTestFinished(() => void vi.unstubAllGlobals());
  return app;
}

it('chats from React', async () => {
  await openPage();
  // This turns off the renderer's deprecation warning. Its successor needs a DOM.
  vi.stubGlobal('IS_REACT_NATIVE_TEST_ENVIRONMENT', true);
  const Chat = await documented<FunctionComponent<{ id: string }>>('chat', 'Chat');
  const page = create(createElement(Chat, { id: 'main' }), { unstable_isConcurrent: true } as never);
  onTestFinished(() => page.unmount());
  const propsOf = (tag: 'form' | 'input' | 'p' | 'pre') => page.root.findByType(tag).props;

  await expect.poll(() => propsOf('p')['children']).toBe('ANN');
  propsOf('input')['onFocus']();
  await expect.poll(() => propsOf('p')['children']).toBe('ANN…');
  await propsOf('form')['action'](new Map([['text', 'Hello']]));
  await expect.poll(() => propsOf('pre')['children']).toBe('ann: Hello');
});

it('shows an optimistic guess without a flicker', async () => {
  const app = await openPage();
  vi.stubGlobal('IS_REACT_NATIVE_TEST_ENVIRONMENT', true);
  await app.get(SwarmRegistry).ref('lobby:main', 'Lobby').call('say', 'first');
  const Wave = await documented<FunctionComponent>('wave', 'Wave');
  const shown: number[] = [];
  const onRender = (): void => void shown.push(page.root.findByType('output').props['children']);
  const page = create(createElement(Profiler, { id: 'wave', onRender }, createElement(Wave)), {
    unstable_isConcurrent: true,
  } as never);
  onTestFinished(() => page.unmount());
  for (let lines = 1; lines < 6; lines++) {
    await expect.poll(() => shown.at(-1)).toBe(lines);
    await new Promise((resolve) =>
      startTransition(() => page.root.findByType('form').props['action']().then(resolve)),
    );
  }
  await expect.poll(() => shown.at(-1)).toBe(6);
  expect(shown).toEqual(shown.toSorted());
});

it('enforces a ban', async () => {
  const Bans = await documented<Type<{ enforce(user: string, lobby: string): Promise<void> }>>(
    'bans.service',
    'BansService',
  );
  const app = await openPage(Bans);
  const client = createClient();
  onTestFinished(() => client.close());
  const observer = { next: vi.fn(), error: vi.fn() };
  client.worker('/lobbies/main/ticket').live('stats').subscribe(observer);
  await expect.poll(() => observer.next).toHaveBeenCalled();
  const refusal = vi.spyOn(guard, 'canActivate').mockReturnValue(false);
  onTestFinished(() => refusal.mockRestore());
  await app.get(Bans).enforce('ann', 'main');
  await expect.poll(() => observer.error.mock.calls).toMatchObject([[{ status: 403 }]]);
});

it('watches the lobby with a token', async () => {
  const app = await openPage();
  const log = vi.spyOn(console, 'log').mockReturnValue();
  onTestFinished(() => log.mockRestore());
  type Watch = (getToken: () => Promise<string>) => Promise<() => void>;
  const watchLobby = await documented<Watch>('watch-lobby', 'watchLobby');
  onTestFinished(await watchLobby(async () => 'ben'));
  await expect.poll(() => log).toHaveBeenCalledWith('0 online');
  expect(await app.get(SwarmRegistry).call('lobby:main', 'recent')).toEqual(['ben: Hello']);
});

it("follows a task's output", async () => {
  const Summary = await documented<Type<{ words: TaskOutput<string>; follow(): AsyncGenerator<string> }>>(
    'summary.worker',
    'Summary',
  );
  // The page leaves out the code that writes the output.
  @SwarmWorker({ type: 'Summary' })
  class WrittenSummary extends Summary {
    onWorkerStart() {
      this.words.open('Hello');
      this.words.close('again');
    }
  }
  const app = await openPage(WrittenSummary);
  const grant = { caller: { id: 'ann' }, create: true, stream: ['follow'] } as const;
  const ticket = app.get(SwarmGateway).ticket('summary', WrittenSummary, grant);
  const client = createClient({ fetch: async () => Response.json(ticket) });
  onTestFinished(() => client.close());
  const [summary, { signal }] = [client.worker<typeof ticket>('/ticket'), new AbortController()];
  const words = [];
  for await (const word of summary.stream('follow', undefined, { signal })) words.push(word);
  expect(words).toEqual(['Hello', 'again']);
});
