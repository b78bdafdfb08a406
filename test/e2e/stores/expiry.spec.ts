// Expires the rows of each release. The wall clock skips ahead between the starts.
import { MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished, vi } from 'vitest';
import * as library from '../../../lib/index.js';
import { bootApp } from '../../support/boot-app.js';
import { combinations } from '../../support/combinations.js';
import * as stores from '../../support/all-stores.js';
import { ALL_RELEASES } from '../../released/released-build.js';
import { type Build, loadBuild } from '../../released/support/stores.js';
import { databaseKinds } from '../support/databases.js';
import { nodeStore, TIMEOUT_MS } from './support/contract.js';
import { openDatabase, type OpenStore } from './support/open-database.js';

const HOUR_MS = 3_600_000;

async function run(
  build: Build,
  openStore: OpenStore,
  work: (registry: library.SwarmRegistry) => Promise<unknown>,
): Promise<void> {
  const loaded = await loadBuild(build);
  const { SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } = loaded.library;
  // A release only has to put its workers to sleep. Release 0.2.0 has no expiry.
  const lifetime =
    build === 'current'
      ? { idleMs: HOUR_MS, expireAfterMs: 10_000 }
      : { idleMs: 100, ...(build !== '0.2.0' && { expireAfterMs: HOUR_MS }) };

  @SwarmWorker({ type: 'Cart', ...lifetime })
  class Cart {
    @SwarmState() private total = 0;

    @MessagePattern('add')
    add(): number {
      return ++this.total;
    }

    @MessagePattern('show')
    show(): number {
      return this.total;
    }
  }

  const options = { cluster: 'shop', discovery: [], store: openStore(loaded.stores) };

  const app = await bootApp({ imports: [SwarmModule.forRoot(options)], providers: [Cart] });
  await work(app.get(SwarmRegistry));
  await app.close();
}

const RUNS = combinations(ALL_RELEASES).flatMap((release) =>
  combinations(databaseKinds, 'postgres').map((kind) => [release, kind] as const),
);

it.each(RUNS)('expires the sleeping workers of %s, unless they are called, in %s', async (release, kind) => {
  const { openStore } = await openDatabase(kind);
  const realNow = Date.now;
  const startedAt = realNow();
  let hours = 0;
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => realNow() + hours * HOUR_MS);
  const hourOf = (time = NaN) => Math.floor((time - startedAt) / HOUR_MS);
  onTestFinished(() => clock.mockRestore());
  const names = ['forgotten', 'visited'];
  const rows = nodeStore(openStore(stores));
  const untilRowsAre = (expected: unknown[]) =>
    vi.waitFor(async () => {
      const records = await rows.read(names, { withState: false }, TIMEOUT_MS);
      expect(records.map((record) => (record ? hourOf(record.asleepSince) : 'deleted'))).toEqual(expected);
    }, TIMEOUT_MS);

  await run(release, openStore, async (swarm) => {
    await Promise.all(names.map((name) => swarm.ref(name, 'Cart').call('add')));
    if (release !== '0.2.0') await untilRowsAre([0, 0]);
  });
  if (release === '0.2.0') {
    // The count starts `idleMs` after a sweep first finds the rows, because they may have been in use until a deploy.
    hours++;
    await run('current', openStore, async (swarm) => {
      await untilRowsAre([2, 2]);
      const { items } = await swarm.list('Cart');
      expect(items).toEqual(expect.arrayContaining(names.map((name) => ({ name, sleeping: true }))));
    });
    hours++;
  }
  await run('current', openStore, async (swarm) => {
    expect(await swarm.call('visited', 'show')).toBe(1);
    hours++;
    await untilRowsAre(['deleted', NaN]);
    expect(await swarm.existing('visited', 'Cart').call('show')).toBe(1);
    await expect(swarm.existing('forgotten', 'Cart').call('show')).rejects.toThrow(
      library.WorkerNotFoundError,
    );
  });
});
