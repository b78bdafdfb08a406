// An operator sets the state of a worker with an outbox to null.
import { expect, it, onTestFinished } from 'vitest';
import { SwarmModule, SwarmRegistry } from '../../../lib/index.js';
import { SwarmTestCluster } from '../../../lib/testing/index.js';
import { TappedStore } from '../support/tapped-store.js';
import { Account, decline, MINUTE, Outside } from './support/bank.js';

/** Restarts the cluster after a payment, and returns the errors about lost messages. */
async function lossesAfterRestart({ isWaiting, isReset }: { isWaiting: boolean; isReset: boolean }) {
  const store = new TappedStore();
  const outside = Object.assign(new Outside(), { code: (account: Account) => account.pay('b', 1) });
  const errors: string[] = [];
  async function bootAndCall(pattern: 'run' | 'read'): Promise<void> {
    const cluster = await SwarmTestCluster.create({
      nodes: 1,
      logger: { log() {}, warn() {}, error: (message: string) => errors.push(message) },
      module: (options) => ({
        module: class {},
        imports: [SwarmModule.forRoot({ ...options, store: store.backend })],
        providers: [Account, { provide: Outside, useValue: outside }],
      }),
    });
    onTestFinished(() => cluster.close());
    await cluster.app(0).get(SwarmRegistry).ref('a', Account).call(pattern);
    await cluster.advance(MINUTE, { timeoutMs: 20_000 });
    await cluster.close();
  }
  if (isWaiting) outside.onCredit = decline;
  await bootAndCall('run');
  if (isReset) store.rows.get('a')!.state = null;
  await bootAndCall('read');
  await bootAndCall('read');
  return errors.filter((line) => line.includes('has lost'));
}

it('reports the waiting messages that a reset has lost, once', async () => {
  expect(await lossesAfterRestart({ isWaiting: true, isReset: true })).toEqual([
    expect.stringMatching(/"a" has lost its outbox's waiting messages to "b"/),
  ]);
});

it.each([
  { isWaiting: true, isReset: false },
  { isWaiting: false, isReset: true },
])('reports no loss with %o', async (options) => {
  expect(await lossesAfterRestart(options)).toEqual([]);
});
