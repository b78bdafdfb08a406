// Runs a real 0.2.0 node on reminders that this version has written.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type INestApplicationContext, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import * as current from '../../lib/index.js';
import { REMINDERS } from '../../lib/stores/index.js';
import { sqliteStore } from '../../lib/stores/sqlite/sqlite-store.js';
import { encoded, firstClaim, nodeStore, TIMEOUT_MS, remindersOf } from '../e2e/stores/support/contract.js';
import { openSqlite } from '../e2e/stores/support/open-sqlite.mjs';
import { freePort } from '../support/free-port.js';
import { releasedModule } from './released-build.js';
import { PATIENT } from '../e2e/support/patience.js';

type Library = typeof current;

const released = await releasedModule<Library>('0.2.0', 'index');
const releasedSqlite = await releasedModule<{ sqliteStore: typeof sqliteStore }>(
  '0.2.0',
  'stores/sqlite.store',
);

/** Errors that any node has logged. */
let errors: unknown[];
beforeEach(() => void (errors = []));

async function boot(
  { SwarmModule, SwarmState, SwarmWorker }: Library,
  type: string,
  options: current.SwarmModuleOptions,
): Promise<INestApplicationContext> {
  @SwarmWorker({ type })
  class Alarm {
    @SwarmState() private rung: string[] = [];

    @MessagePattern('set')
    set(@Payload() at: Date, @Ctx() { worker }: current.SwarmContext) {
      worker.remind('ring', { everyMs: 1, at, key: 'interval' }, 'interval');
      worker.remind('ring', { cron: '0 0 1 1 *', timeZone: 'UTC', key: 'cron' }, 'cron');
    }

    @MessagePattern('ring')
    ring(@Payload() what: string) {
      this.rung.push(what);
    }

    @MessagePattern('show')
    show() {
      return this.rung;
    }
  }
  @Module({
    imports: [SwarmModule.forRoot({ ...PATIENT, cluster: 'shop', aloneAfterMs: 50, ...options })],
    providers: [Alarm],
  })
  class AppModule {}
  const logger = { log() {}, warn() {}, error: (line: unknown) => void errors.push(line) };
  const app = await NestFactory.createApplicationContext(AppModule, { logger, abortOnError: false });
  onTestFinished(() => app.close());
  return app;
}

it('runs a repeating reminder once when its worker moves to 0.2.0, and drops it', async () => {
  const ports = [await freePort(), await freePort()];
  const peers = ports.map((port) => `127.0.0.1:${port}`);
  const optionsOf = (library: Library, port: number): current.SwarmModuleOptions => ({
    node: { host: '127.0.0.1', port },
    discovery: [library.staticPeers(peers)],
  });
  const ours = await boot(current, 'Alarm', optionsOf(current, ports[0]!));
  const alarm = await ours.get(current.SwarmRegistry).register('alarm', 'Alarm');
  await alarm.call('set', new Date(Date.now() + 3_000));
  const theirs = await boot(released, 'Alarm', optionsOf(released, ports[1]!));
  await theirs.get(released.SwarmCluster).ready({ nodes: 2 });
  await ours.get(current.SwarmCluster).ready({ nodes: 2 });
  await ours.close();
  const show = () => theirs.get(released.SwarmRegistry).call<string[]>('alarm', 'show');
  // On a busy machine, the first occurrences may come before the move.
  await vi.waitUntil(async () => (await show()).length > 0, 30_000);
  // The reminder repeats every millisecond, so if it doesn't run during 20 consecutive calls, it was dropped.
  await vi.waitUntil(
    async () => {
      await theirs.get(released.SwarmRegistry).call('alarm', 'ring', 'look');
      return (await show()).slice(-20).filter((what) => what === 'look').length === 20;
    },
    { timeout: 30_000, interval: 5 },
  );
  expect([(await show())[0], errors]).toEqual(['interval', []]);
});

it('runs reminders with every new field after a rollback to 0.2.0, and drops them', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'swarm-reminders-'));
  const database = await openSqlite(join(folder, 'swarm.db'));
  onTestFinished(async () => {
    database.close();
    await rm(folder, { recursive: true });
  });
  const due = new Date(Date.now() - 1_000);
  const reminders = Object.entries({
    interval: { everyMs: 1 },
    cron: { cron: '* * * * * *', timeZone: 'UTC' },
    retry: { everyMs: 1, occurrence: due, failures: 2 },
    crash: { crashes: 3, isRunning: true },
    ancient: { due: new Date('-000500-01-01') },
  }).map(([key, fields]) => Object.assign({ pattern: 'ring', key, due, data: key, failures: 0 }, fields));
  const store = nodeStore(sqliteStore(database));
  const claim = firstClaim('alarm');
  await store.claim([{ ...claim, insert: { ...claim.insert!, args: null } }], TIMEOUT_MS);
  const state = encoded({ rung: [], [REMINDERS]: reminders });
  await store.save([{ name: 'alarm', fence: 1, node: 'a', revision: 1, state }], TIMEOUT_MS);

  const app = await boot(released, claim.insert!.type, {
    node: { host: '127.0.0.1', port: await freePort() },
    discovery: [],
    store: releasedSqlite.sqliteStore(database),
  });
  await vi.waitUntil(async () => (await remindersOf(store, ['alarm']))[0]!.length === 0, 30_000);
  const rung = await app.get(released.SwarmRegistry).call('alarm', 'show');
  expect([rung, errors]).toEqual([['ancient', 'interval', 'cron', 'retry', 'crash'], []]);
});
