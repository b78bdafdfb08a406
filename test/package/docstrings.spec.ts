// Compiles and runs the `@example` blocks in lib/, which the API reference shows.
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { DynamicModule, Type } from '@nestjs/common';
import { TerminusModule } from '@nestjs/terminus';
import { SwarmCluster, SwarmJobs, SwarmModule, SwarmRegistry } from 'nestjs-swarm';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { PATIENCE_MS } from '../e2e/support/patience.js';
import { compileFiles } from './support/compiled-page.js';
import { PROGRAM, unusedExamples } from './support/docstring-examples.js';
import { setEnv, startApp, startCluster, startWorker } from './support/start.js';

type Workers = 'Board' | 'Canvas' | 'Cart' | 'Customer' | 'DeviceWorker' | 'Order' | 'Room';
type Program = Record<Workers | 'Consumer' | 'Mailer' | 'Money' | 'Readiness' | 'Reports', Type> &
  Record<'withContext' | 'withQuorum' | 'withTelemetry', () => DynamicModule> & {
    log: unknown[];
    testOrder(mailer: object): Promise<void>;
    testCluster(): Promise<void>;
  };

let folder: string | undefined;
let program: Program;

beforeAll(async () => {
  folder = await compileFiles('docstrings', [['program.ts', PROGRAM]], 'typescript-7');
  program = (await import(pathToFileURL(join(folder, 'program.js')).href)) as Program;
});
beforeEach(() => void program.log.splice(0));
afterAll(() => folder && rm(folder, { recursive: true, force: true }));

it('includes every example', () => {
  expect(unusedExamples, 'add these to support/docstring-examples.ts').toEqual([]);
});

it('runs the tasks', async () => {
  const { worker, call } = await startWorker(program.Customer, { providers: [program.Mailer] });
  const mail = ['ann@example.com', expect.any(String)];
  await call('join', mail[0]);
  await worker.advance(0);
  expect(program.log).toEqual([mail]);
  expect(worker.instance).toHaveProperty('isWelcomed', true);
  await worker.advance(24 * 60 * 60_000);
  expect(program.log).toEqual([mail, mail]);
});

it('sets the reminders', async () => {
  const { worker, call } = await startWorker(program.Order, { providers: [program.Mailer] });
  await call('place');
  expect((await worker.reminders()).map(({ pattern }) => pattern).sort()).toEqual(['expire', 'report']);
});

it('runs the tests of a worker and of a cluster', async () => {
  await program.testOrder(new program.Mailer());
  expect(program.log).toEqual([['expired']]);
  await program.testCluster();
});

it('restores the collections', async () => {
  const { worker, call } = await startWorker(program.Room);
  await call('post', 'hello');
  await worker.restart();
  expect(await call('post', 'again')).toEqual([['hello', 'again'], [['ann', { posts: 2 }]]]);
});

it('declares presence and an output', async () => {
  const { worker } = await startWorker(program.Canvas);
  expect(worker.instance).toHaveProperty('people.size', 0);
});

it('reads renamed and packed state fields', async () => {
  const state = { total: 1, items: ['tea'], price: 450 };
  const { worker, call } = await startWorker(program.Cart, { state });
  await worker.restart();
  expect(await call('getTotal')).toBe(1);
  expect(worker.instance).toMatchObject({ lines: ['tea'], price: new program.Money(450) });
});

it('migrates the tags', async () => {
  const { worker } = await startWorker(program.Board, { state: { tags: 'new,hot' }, version: 0 });
  expect(worker.instance).toHaveProperty('tags', ['new', 'hot']);
});

it('hands off the total', async () => {
  const cluster = await startCluster([program.DeviceWorker]);
  const lampAt = (node: number) => cluster.app(node).get(SwarmRegistry).ref('lamp', 'DeviceWorker');
  await lampAt(0).call('add', 2);
  const host = lampAt(0).node === cluster.app(0).get(SwarmCluster).self.id ? 0 : 1;
  await cluster.stop(host);
  expect(await lampAt(1 - host).call('add', 3)).toBe(5);
  expect(program.log).toEqual(['closed']);
});

it('runs the cron job', async () => {
  const cluster = await startCluster([program.Reports]);
  const jobs = cluster.app(0).get(SwarmJobs);
  await expect.poll(async () => (await jobs.list())[0]?.nextAt).toBeDefined();
  const [{ nextAt } = {}] = await jobs.list();
  await cluster.advance(nextAt!.getTime() - Date.now() + 60_000, { timeoutMs: PATIENCE_MS });
  expect(program.log).toEqual([nextAt]);
});

it('runs the singleton', async () => {
  await startCluster([program.Consumer]);
  await expect.poll(() => program.log).toContain('order');
});

it('reports health to Terminus', async () => {
  const imports = [SwarmModule.forRoot(), TerminusModule];
  const { app } = await startApp({ imports, providers: [program.Readiness] });
  expect(await app.get(program.Readiness).check()).toMatchObject({ info: { swarm: { status: 'up' } } });
});

it.each(['withContext', 'withQuorum', 'withTelemetry'] as const)('calls a worker %s', async (module) => {
  setEnv('SWARM_QUORUM', '1');
  const { app } = await startApp({ imports: [program[module]()], providers: [program.DeviceWorker] });
  expect(await app.get(SwarmRegistry).ref('lamp', 'DeviceWorker').call('add', 2)).toBe(2);
});
