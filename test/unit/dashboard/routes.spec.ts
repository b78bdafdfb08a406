import {
  type CallHandler,
  type CanActivate,
  type ExecutionContext,
  Inject,
  Injectable,
  Logger,
  Module,
  UnauthorizedException,
  VersioningType,
} from '@nestjs/common';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { map } from 'rxjs';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { messagesOf } from '../../../lib/dashboard/text/event-stream.js';
import type { LiveMessage } from '../../../lib/dashboard/http/live-message.interface.js';
import type { SwarmDashboardOptions } from '../../../lib/dashboard/index.js';
import { LiveStreams } from '../../../lib/dashboard/http/live-streams.js';
import { type DashboardApp, startDashboard } from '../../e2e/dashboard/support/dashboard.app.js';
import { LONG, MARKUP } from '../../e2e/dashboard/support/sample.view.js';
import { waitUntil } from '../../support/wait-until.js';
import { closeApp } from '../../support/close-app.js';

@Injectable()
class Passwords {
  readonly token = 'open sesame';
}
@Module({ providers: [Passwords], exports: [Passwords] })
class PasswordsModule {}

@Injectable()
class TokenGuard implements CanActivate {
  constructor(@Inject(Passwords) private readonly passwords: Passwords) {}

  canActivate(context: ExecutionContext): boolean {
    const { headers } = context.switchToHttp().getRequest<{ headers: Record<string, string> }>();
    if (headers['authorization'] === undefined) throw new UnauthorizedException();
    return headers['authorization'] === `Bearer ${this.passwords.token}`;
  }
}

const authorization = 'Bearer open sesame';
const adapters = [
  ['Express', () => new ExpressAdapter()],
  ['Fastify', () => new FastifyAdapter()],
] as const;

describe.each(adapters)('the dashboard on %s', (_, adapter) => {
  let dashboard: DashboardApp;
  let address: string;
  const get = (path: string, headers: Record<string, string> = {}) =>
    fetch(`${address}${path}`, { headers: { authorization, ...headers } });
  const post = (path: string, headers: Record<string, string> = {}) =>
    fetch(`${address}${path}`, { method: 'POST', headers: { authorization, ...headers } });

  beforeAll(async () => {
    const options: SwarmDashboardOptions = {
      path: 'ops/swarm',
      guards: [TokenGuard],
      imports: [PasswordsModule],
      actions: true,
    };
    dashboard = await startDashboard(adapter(), options, (app) =>
      app
        .setGlobalPrefix('v/api')
        .enableVersioning({ type: VersioningType.URI, defaultVersion: '1' })
        .useGlobalInterceptors({
          intercept: (__, next: CallHandler) => next.handle().pipe(map((data) => ({ data }))),
        })
        .useGlobalPipes({ transform: () => 'changed by a pipe' }),
    );
    address = `${dashboard.url}/v/api/ops/swarm`;
  });
  afterAll(() => closeApp(dashboard.app));

  it('serves the page with relative asset URLs and a strict content security policy', async () => {
    const page = await get('?theme="><script>');
    const html = await page.text();
    expect(page.headers.get('content-type')).toBe('text/html; charset=utf-8');
    expect(page.headers.get('content-security-policy')).toMatch(
      /^default-src 'none'; script-src 'self'; style-src 'self'/,
    );
    expect(html).not.toMatch(/<script>|<style|style=|onclick/);
    const links = Array.from(html.matchAll(/(?:src|href)="(\.[^"]+)"/g), ([, link = '']) => link);
    const files = await Promise.all(
      links.map((link) => fetch(new URL(link, address), { headers: { authorization } })),
    );
    const types = files.map(
      ({ status, headers }) => `${status} ${headers.get('content-type')?.split(';')[0]}`,
    );
    expect(types).toEqual(['200 image/svg+xml', '200 text/css', '200 text/javascript']);
  });

  it('returns JSON unaffected by interceptors, pipes, and versioning', async () => {
    const overview = await (await get('/api/overview')).json();
    expect(overview).toMatchObject({ cluster: 'charging', actions: true, workers: { running: 12_480 } });
    const ask = async (path: string, query: Record<string, string>) =>
      (await get(`/api/${path}?${new URLSearchParams(query)}`)).json();
    expect(await ask('name', { name: LONG })).toMatchObject({ name: LONG, status: 'running' });
    expect(await ask('name', { name: 'a/b?c=ü' })).toMatchObject({ name: 'a/b?c=ü', status: 'unknown' });
    expect(await ask('names', { prefix: MARKUP, limit: '1' })).toMatchObject({ names: [{ name: MARKUP }] });
    expect(await ask('type', { type: 'Session' })).toMatchObject({
      type: { type: 'Session' },
      names: { names: [{ name: 'session/8c1e07' }, {}] },
    });
    expect(await ask('node', { node: 'nobody' })).toBeNull();
    expect(await ask('events', { kind: 'job' })).toHaveLength(1);
    for (const path of ['types', 'jobs', 'events', 'names'])
      expect((await get(`/api/${path}`)).status, path).toBe(200);
  });

  it('rejects invalid requests with 400 or 404', async () => {
    const answers = [
      '/api/name',
      '/api/names?limit=51',
      '/api/events?kind=x',
      '/api/nothing',
      '/api/live',
      '/api/drain',
    ];
    const statuses = await Promise.all(answers.map(async (path) => (await get(path)).status));
    expect(statuses).toEqual([400, 400, 400, 404, 400, 404]);
    expect(await (await get('/api/names?limit=51')).json()).toMatchObject({
      message: expect.stringMatching(/from 1 to 50/),
    });
  });

  it('applies the guards to every route', async () => {
    const paths = ['', '/page.js', '/page.css', '/icon.svg', '/api/overview', '/api/live?of=overview'];
    for (const path of paths) {
      expect((await fetch(`${address}${path}`)).status, path).toBe(401);
      expect((await get(path, { authorization: 'Bearer guess' })).status, path).toBe(403);
    }
    const refused = await fetch(`${address}/api/drain?node=${encodeURIComponent('eu-1@10.0.4.17:7946')}`, {
      method: 'POST',
    });
    expect(refused.status).toBe(401);
    expect(dashboard.view.done).toEqual([]);
  });

  it('drains a node and unregisters a worker on POST', async () => {
    const { view } = dashboard;
    const drained = await post(`/api/drain?node=${encodeURIComponent('eu-1@10.0.4.17:7946')}`);
    expect([drained.status, await drained.json()]).toEqual([200, { done: true }]);
    expect((await post('/api/drain?node=nobody')).status).toBe(404);
    expect(await (await post(`/api/unregister?${new URLSearchParams({ name: LONG })}`)).json()).toEqual({
      done: true,
    });
    expect(await (await post('/api/unregister?name=nobody')).json()).toEqual({ done: false });
    expect(view.done.splice(0)).toEqual([
      'drain eu-1@10.0.4.17:7946',
      `unregister ${LONG}`,
      'unregister nobody',
    ]);
  });

  it('rejects cross-site requests', async () => {
    const others: Array<Record<string, string>> = [
      { 'sec-fetch-site': 'cross-site' },
      { 'sec-fetch-site': 'same-site' },
      { origin: 'http://elsewhere.example' },
      { origin: 'null' },
    ];
    for (const headers of others) {
      expect((await post('/api/unregister?name=a', headers)).status, JSON.stringify(headers)).toBe(403);
      expect((await post('/api/restart?name=a', headers)).status, JSON.stringify(headers)).toBe(403);
      expect((await post('/api/run?job=a', headers)).status, JSON.stringify(headers)).toBe(403);
      expect((await get('/api/overview', headers)).status, JSON.stringify(headers)).toBe(403);
    }
    expect(dashboard.view.done).toEqual([]);
    expect((await post('/api/unregister?name=a', { origin: dashboard.url })).status).toBe(200);
    expect((await post('/api/unregister?name=a', { 'sec-fetch-site': 'same-origin' })).status).toBe(200);
    dashboard.view.done.length = 0;
  });

  it('streams updates until the client disconnects', async () => {
    const streams = dashboard.app.get(LiveStreams, { strict: false });
    const leave = new AbortController();
    const { body } = await fetch(`${address}/api/live?of=name&name=tariff%2Fnight`, {
      headers: { authorization },
      signal: leave.signal,
    });
    const messages = messagesOf<LiveMessage>(body!);
    const seen = [(await messages.next()).value, (await messages.next()).value] as LiveMessage[];
    expect(seen[0]).toMatchObject({
      head: { cluster: 'charging', actions: true },
      answer: { name: 'tariff/night' },
    });
    expect(seen[1]!.head.at).toBeGreaterThan(seen[0]!.head.at);
    expect(streams.size).toBe(1);
    leave.abort();
    await waitUntil(() => streams.size === 0, "the disconnected client's stream closes");
    const { asked } = dashboard.view;
    const head = await fetch(`${address}/api/live?of=overview`, {
      method: 'HEAD',
      headers: { authorization },
    });
    expect([head.status, streams.size, dashboard.view.asked]).toEqual([200, 0, asked]);
  });
});

describe.each(adapters)('shutdown on %s', (_, adapter) => {
  it('closes open streams', async () => {
    const { app, url, view } = await startDashboard(adapter());
    const { body } = await fetch(`${url}/swarm/api/live?of=overview`);
    const messages = messagesOf(body!);
    await messages.next();
    await app.close();
    expect((await messages.next()).done).toBe(true);
    expect(view.asked).toBeLessThan(4);
  });
});

describe('the dashboard', () => {
  it('streams client errors to the page but hides internal ones', async () => {
    const { app, url, view } = await startDashboard(new ExpressAdapter());
    try {
      view.types = () => Promise.reject(new Error('secret'));
      const faultOf = async (question: string) => {
        const { body } = await fetch(`${url}/swarm/api/live?of=${question}`);
        const { value } = await messagesOf<LiveMessage>(body!).next();
        return (value as LiveMessage).fault;
      };
      expect(await faultOf('name')).toBe('the query parameter "name" is required');
      expect(await faultOf('nothing')).toMatch(/Unknown dashboard route/);
      expect(await faultOf('types')).toBe('The request failed. See the application log for details.');
    } finally {
      await closeApp(app);
    }
  });

  it("logs each of the streams' errors once a minute, and at most 100 of them", async () => {
    const { app, url, view } = await startDashboard(new ExpressAdapter());
    const logged = vi.spyOn(Logger.prototype, 'error').mockReturnValue();
    const now = vi.spyOn(performance, 'now').mockReturnValue(0);
    onTestFinished(() => {
      logged.mockRestore();
      now.mockRestore();
      return closeApp(app);
    });
    const failWith = async (message: string) => {
      view.types = () => Promise.reject(new Error(message));
      const page = new AbortController();
      const { body } = await fetch(`${url}/swarm/api/live?of=types`, { signal: page.signal });
      await messagesOf(body!).next();
      page.abort();
    };
    await failWith('same');
    await failWith('same');
    expect(logged).toHaveBeenCalledTimes(1);
    for (let index = 0; index < 110; index++) await failWith(`error ${index}`);
    expect(logged).toHaveBeenCalledTimes(100);
    now.mockReturnValue(60_000);
    await failWith('same');
    expect(logged).toHaveBeenLastCalledWith(new Error('same'));
  });

  it('rejects actions unless they are enabled', async () => {
    const { app, url, view } = await startDashboard(new ExpressAdapter());
    try {
      const refused = await fetch(`${url}/swarm/api/unregister?name=a`, { method: 'POST' });
      expect([refused.status, await refused.json()]).toMatchObject([403, { message: /actions: true/ }]);
      expect((await fetch(`${url}/swarm/api/run?job=a`, { method: 'POST' })).status).toBe(403);
      expect(await (await fetch(`${url}/swarm/api/overview`)).json()).toMatchObject({ actions: false });
      expect(view.done).toEqual([]);
    } finally {
      await closeApp(app);
    }
  });

  it('resolves asset URLs when the path has a trailing slash', async () => {
    const { app, url } = await startDashboard(new ExpressAdapter(), { path: '/ops/' });
    try {
      expect(await (await fetch(`${url}/ops/`)).text()).toContain('src="./page.js"');
      expect((await fetch(`${url}/ops/page.js`)).status).toBe(200);
    } finally {
      await closeApp(app);
    }
  });
});
