// Expires rows that the published 0.2.0 package wrote, with a rollback in between. The wall clock skips an hour between the releases.
import { MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished, vi } from 'vitest';
import * as library from '../../../lib/index.js';
import { bootApp } from '../../support/boot-app.js';
import { combinations } from '../../support/combinations.js';
import * as stores from '../../support/all-stores.js';
import { releasedModule } from '../../released/released-build.js';
import { databaseKinds } from '../support/databases.js';
import { nodeStore, TIMEOUT_MS } from './support/contract.js';
import { openDatabase, type OpenStore } from './support/open-database.js';

const HOUR_MS = 3_600_000;

const CURRENT = { library, stores, options: { expireAfterMs: 10_000 } };
const RELEASED = {
  library: await releasedModule<typeof library>('0.2.0', 'index'),
  stores: await releasedModule<typeof stores>('0.2.0', 'stores/index'),
  options: {},
};

async function run(
  build: typeof CURRENT | typeof RELEASED,
  openStore: OpenStore,
  work: (registry: library.SwarmRegistry) => Promise<unknown>,
): Promise<void> {
  const { SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } = build.library;

  @SwarmWorker({ type: 'Cart', idleMs: HOUR_MS, ...build.options })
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

  const options = { cluster: 'shop', discovery: [], store: openStore(build.stores) };

  const app = await bootApp({ imports: [SwarmModule.forRoot(options)], providers: [Cart] });
  await work(app.get(SwarmRegistry));
  await app.close();
}

it.each(combinations(databaseKinds, 'postgres'))(
  'restarts the count for a row that 0.2.0 has only read, in %s',
  async (kind) => {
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

    await run(RELEASED, openStore, (swarm) =>
      Promise.all(names.map((name) => swarm.ref(name, 'Cart').call('add'))),
    );
    hours++;
    await run(CURRENT, openStore, async (swarm) => {
      await untilRowsAre([1, 1]);
      const { items } = await swarm.list('Cart');
      expect(items).toEqual(expect.arrayContaining(names.map((name) => ({ name, sleeping: true }))));
    });
    hours++;
    await run(RELEASED, openStore, async (swarm) => expect(await swarm.call('visited', 'show')).toBe(1));
    await run(CURRENT, openStore, async (swarm) => {
      await untilRowsAre(['deleted', 2]);
      expect(await swarm.existing('visited', 'Cart').call('show')).toBe(1);
      await expect(swarm.existing('forgotten', 'Cart').call('show')).rejects.toThrow(
        library.WorkerNotFoundError,
      );
    });
  },
);
