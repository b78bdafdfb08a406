// Passes tasks with long journals through a real 0.4.0 node, and back.
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import * as current from '../../lib/index.js';
import { openSqlite } from '../e2e/stores/support/open-sqlite.mjs';
import { PATIENT } from '../e2e/support/patience.js';
import * as stores from '../support/all-stores.js';
import { freePort } from '../support/free-port.js';
import { releasedModule } from './released-build.js';
import { releasedStores } from './support/stores.js';

type Library = typeof current;

const HOUR_MS = 3_600_000;
/** The size of each task's two results. Release 0.4 can run only the small ones. */
const SIZES = { small: 8_000, large: 200_000, canceled: 200_000, older: 8_000 };
type Key = keyof typeof SIZES;

it.each([
  { setup: 'replicas', isStored: false, meets: true },
  { setup: 'a store', isStored: true, meets: true },
  { setup: 'a store and a full restart', isStored: true, meets: false },
])('keeps long journals through a rollback to 0.4.0, with $setup', async ({ isStored, meets }) => {
  const ports = await Promise.all([1, 2, 3].map(() => freePort()));
  const peers = ports.map((port) => `127.0.0.1:${port}`);
  const database = await openSqlite(':memory:');
  onTestFinished(() => database.close());
  const effects: string[] = [];

  async function boot(library: Library, nodes: number) {
    @library.SwarmWorker({ type: 'Agent' })
    class Agent {
      @library.SwarmState() private readonly results: Record<string, unknown> = {};
      @library.SwarmTask() private readonly loop = new library.DurableTask<void, string>(async (task) => {
        const call = (name: string) =>
          task.step(name, () => {
            effects.push(`${task.key} ${name}`);
            return 'x'.repeat(SIZES[task.key as Key]);
          });
        const text = (await call('first')) + (await call('second'));
        await task.wait('early', { timeoutMs: 0 });
        await task.update('ready', () => (this.results[task.key] = 'ready'));
        const decision = await task.wait('go', { timeoutMs: HOUR_MS });
        await task.update('end', () => (this.results[task.key] = `${decision} ${text.length}`));
      });

      @MessagePattern('begin')
      begin(@Payload() key: string) {
        this.loop.start(undefined, { key });
      }

      @MessagePattern('notify')
      notify(@Payload() [key, name]: [string, string]) {
        return this.loop.notify(name, 'approved', { key });
      }

      @MessagePattern('cancel')
      cancel(@Payload() key: string) {
        return this.loop.cancel(key);
      }

      @MessagePattern('read')
      read() {
        return this.results;
      }
    }
    const { sqliteStore } = library === current ? stores : await releasedStores('0.4.0');
    const options = {
      ...{ ...PATIENT, cluster: 'shop', aloneAfterMs: 50, discovery: [library.staticPeers(peers)] },
      node: { host: '127.0.0.1', port: ports.shift()! },
      ...(isStored && { store: sqliteStore(database) }),
    };
    @Module({ imports: [library.SwarmModule.forRoot(options)], providers: [Agent] })
    class AppModule {}
    const app = await NestFactory.createApplicationContext(AppModule, {
      logger: false,
      abortOnError: false,
    });
    onTestFinished(() => app.close());
    const [cluster, registry] = [app.get(library.SwarmCluster), app.get(library.SwarmRegistry)];
    await cluster.ready({ nodes });
    const call = (pattern: string, data?: unknown) => registry.ref('agent', 'Agent').call(pattern, data);
    return { app, cluster, call, results: () => expect.poll(() => call('read'), { timeout: 30_000 }) };
  }
  const entryCount = () =>
    (database.prepare('select count(*) as count from swarm_workers_entries').all()[0] as { count: number })
      .count;

  const first = await boot(current, 1);
  for (const key of ['small', 'large', 'canceled']) await first.call('begin', key);
  await first.results().toEqual({ small: 'ready', large: 'ready', canceled: 'ready' });
  if (isStored) expect(entryCount()).toBe(12);
  if (!meets) await first.app.close();
  const older = await boot(await releasedModule<Library>('0.4.0', 'index'), meets ? 2 : 1);
  if (meets) await first.cluster.ready({ nodes: 2 });
  await first.app.close();

  expect(await older.call('notify', ['large', 'early'])).toBe(false);
  for (const key of ['small', 'large']) expect(await older.call('notify', [key, 'go'])).toBe(true);
  expect(await older.call('cancel', 'canceled')).toBe(true);
  await older.call('begin', 'older');
  const small = meets ? 'approved 16000' : 'ready';
  await older.results().toEqual({ small, large: 'ready', canceled: 'ready', older: 'ready' });

  const last = await boot(current, 2);
  await older.cluster.ready({ nodes: 2 });
  await older.app.close();
  expect(await last.call('notify', ['older', 'go'])).toBe(true);
  await last.results().toEqual({
    small: 'approved 16000',
    large: 'approved 400000',
    canceled: 'ready',
    older: 'approved 16000',
  });
  expect(effects.toSorted()).toEqual(
    Object.keys(SIZES)
      .flatMap((key) => [`${key} first`, `${key} second`])
      .sort(),
  );
  if (!isStored) return;
  expect(entryCount()).toBe(0);
  expect(JSON.stringify(database.prepare('select * from swarm_workers').all())).not.toContain('xxx');
});
