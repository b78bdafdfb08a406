// Compiles the code in docs/guides/context.md and its recipes against the real packages, and runs each example on two nodes.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { codeFiles, CONTEXT_RECIPES } from '../../package/support/pages.js';
import { compilePage } from '../../package/support/compiled-page.js';
import { ServerProcess } from '../../package/support/server-process.js';
import { eventually } from '../../support/eventually.js';
import { SENTRY_FILES } from './sentry-probe.js';

/** Adds a controller and a worker to the example that EXAMPLE names. */
const MAIN = `
import 'reflect-metadata';
import { Controller, Get, Module, Param } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { ClsServiceManager } from 'nestjs-cls';
import { SwarmCluster, SwarmRegistry, SwarmWorker } from 'nestjs-swarm';
import { logger, nestLogger } from './cls/logger.js';
import { Invoices } from './tenants/invoices.worker.js';

const cls = ClsServiceManager.getClsService();
const identity = () => ({ id: cls.getId(), userId: cls.get('userId') });

@SwarmWorker()
class Relay {
  constructor(private readonly registry: SwarmRegistry) {}

  @MessagePattern('relay')
  async relay(@Payload() [next, ...rest]: string[]): Promise<unknown[]> {
    logger.info('relaying');
    if (next === 'throw') throw new Error('out of stock');
    return [identity(), ...(next ? await this.registry.ref(next, Relay).call('relay', rest) : [])];
  }
}

@Controller()
class ProbeController {
  constructor(private readonly registry: SwarmRegistry, private readonly cluster: SwarmCluster) {}

  @Get('names/:prefix')
  async names(@Param('prefix') prefix: string) {
    const names = Array.from({ length: 100 }, (_, index) => prefix + index);
    const isLocal = (name: string) => this.cluster.ownerOf(name) === this.cluster.self.id;
    return { local: names.find(isLocal), remote: names.find((name) => !isLocal(name)) };
  }

  @Get('issue/:name')
  async issue(@Param('name') name: string) {
    return [await this.registry.ref(name, Invoices).call('issue')];
  }

  @Get('relay/:names')
  async relay(@Param('names') names: string) {
    const [first, ...rest] = names.split(',');
    const relayed = await this.registry.ref(first, Relay).call('relay', rest).catch(() => []);
    return [identity(), ...relayed];
  }
}

const { AppModule } = await import('./' + process.env.EXAMPLE + '/app.module.js');

@Module({ imports: [AppModule], controllers: [ProbeController], providers: [Relay] })
class ProbeModule {}

const app = await NestFactory.create(ProbeModule, { logger: nestLogger });
await app.listen(0, '127.0.0.1');
await app.get(SwarmCluster).ready({ nodes: 2 });
console.log('listening on port ' + app.getHttpServer().address().port);
`;

let folder: string;
let discoveryFolder: string;
let servers: ServerProcess[] = [];

beforeAll(async () => {
  folder = await compilePage('docs/guides/context.md', {
    ...Object.fromEntries(codeFiles(CONTEXT_RECIPES)),
    'src/main.ts': MAIN,
    ...SENTRY_FILES,
  });
});
afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.end()));
  await rm(discoveryFolder, { recursive: true, force: true });
});
afterAll(() => rm(folder, { recursive: true, force: true }));

async function start(EXAMPLE: string, script = 'src/main.js') {
  discoveryFolder = await mkdtemp(join(tmpdir(), 'swarm-context-'));
  const settings = { EXAMPLE, TMPDIR: discoveryFolder, NODE_ENV: 'e2e' };
  servers = await Promise.all([1, 2].map(() => ServerProcess.start(script, folder, settings)));
  await Promise.all(servers.map((server) => server.printed(/^listening on port \d+$/m)));
  const [web, other] = servers as [ServerProcess, ServerProcess];
  const get = async <T>(path: string, headers: Record<string, string> = {}) => {
    const response = await fetch(`http://127.0.0.1:${web.port}/${path}`, { headers });
    const body: unknown = await response.json();
    return (response.ok ? body : response.status) as T;
  };
  const names = (prefix: string) => get<{ local: string; remote: string }>(`names/${prefix}`);
  return { web, other, get, names };
}

it('lets each tenant call only its own worker', async () => {
  const { get, names } = await start('tenants');
  for (const name of Object.values(await names('invoices:'))) {
    const tenant = name.slice('invoices:'.length);
    expect(await get(`issue/${name}`, { 'x-tenant': tenant })).toEqual([`${tenant}-1`]);
    expect(await get(`issue/${name}`, { 'x-tenant': 'intruder' })).toBe(403);
    expect(await get(`issue/${name}`)).toBe(403);
  }
});

it("passes the nestjs-cls store through nested calls, and adds its ID to pino's lines", async () => {
  const { web, other, get, names } = await start('cls');
  const { local, remote } = await names('relay-');
  const seen = await get<Array<{ id: string }>>(`relay/${remote},${local}`, { 'x-user-id': 'ada' });
  const id = seen[0]!.id;
  expect(id).toMatch(/^\w+$/);
  expect(seen).toEqual([1, 2, 3].map(() => ({ id, userId: 'ada' })));
  for (const server of [web, other]) await server.printed(new RegExp(`"requestId":"${id}","msg":"relaying"`));

  const [failed] = await get<Array<{ id: string }>>(`relay/${remote},throw`);
  await other.printed(new RegExp(`"level":50,.*"requestId":"${failed!.id}".*out of stock`));
});

it('handles calls with openTelemetry() before an SDK is registered', async () => {
  const { get, names } = await start('traced');
  const { local, remote } = await names('relay-');
  expect(await get(`relay/${remote},${local}`)).toHaveLength(3);
});

describe('Sentry', () => {
  interface Scope {
    readonly trace: string;
    readonly user?: string;
  }

  it.each(['recipe', 'spans'])('gets traces, users, and errors right: %s', async (example) => {
    const { web, other, get } = await start(example, 'src/sentry-main.js');
    const seenBy = async (server: ServerProcess): Promise<unknown> =>
      (await server.request('GET', 'seen')).json();

    const place = () => get<{ caller: Scope; handler: Scope }>('call/place');
    const replies = [await place(), await place()];
    for (const { caller, handler } of replies)
      expect([caller, handler]).toEqual([{ trace: expect.stringMatching(/^\w{32}$/) }, caller]);
    expect(replies[0]!.caller.trace).not.toBe(replies[1]!.caller.trace);
    expect(await get('call/find')).toBe(404);
    // The handler's user hasn't leaked, and the 404 wasn't captured.
    for (const server of [web, other]) expect(await seenBy(server)).toEqual({ events: [], warnings: [] });

    const { trace } = await get<Scope>('cast/fail');
    const event = {
      exception: { values: [{ type: 'RangeError', value: 'out of stock' }] },
      user: { id: 'grace' },
      breadcrumbs: [{ message: 'handler', data: { hasSpan: example === 'spans' } }],
      // With inheritAppConfig, Sentry's filter captures the error before onError does.
      contexts: { trace: { trace_id: trace }, ...(example === 'recipe' && { worker: { kind: 'cast' } }) },
    };
    await eventually(async () => expect(await seenBy(other)).toMatchObject({ events: [event] }));
  });
});
