import { describe, expect, it, vi } from 'vitest';
import { NodeRuntime } from '../../../../../lib/common/runtime/node-runtime.js';
import { StoreConnection } from '../../../../../lib/kernel/durability/connection/store-connection.js';
import { type StoreBackend, WorkerStore } from '../../../../../lib/stores/index.js';
import { memoryStore } from '../../../../../lib/stores/memory-store.js';
import { QuietLogger } from '../../../../support/quiet.logger.js';

async function connect() {
  const [runtime, backend] = [new NodeRuntime(), memoryStore() as StoreBackend];
  const insert = { registration: 'r', type: 'Cart', args: null, groups: '[]' };
  await backend.claim('shop', [{ name: 'cart', fence: 3, node: 'a', insert }]);
  const [statementEnded, run] = [vi.fn(), vi.fn()];
  const connection = new StoreConnection(
    {
      runtime,
      logger: new QuietLogger(),
      observer: { statementEnded },
      peerStores: { run, isNeeded: true },
      emit() {},
      statusChanged() {},
      statementSlowed() {},
    },
    new WorkerStore(backend, 'shop', runtime),
  );
  return { connection, statementEnded, run, checkClaims: vi.spyOn(backend, 'checkClaims') };
}

describe('checks', () => {
  it('share a statement, which counts as a find', async () => {
    const { connection, statementEnded, checkClaims } = await connect();
    const results = await Promise.all(
      ['cart', 'gone', 'cart'].map((name) => connection.checks.add({ name })),
    );
    const row = { fence: 3, node: 'a', revision: 0 };
    expect(results).toEqual([row, undefined, row]);
    expect(checkClaims.mock.calls).toEqual([['shop', ['cart', 'gone']]]);
    expect(statementEnded.mock.calls).toEqual([['find', expect.any(Number), false]]);
  });

  it('go through a peer as a find while the store is unavailable', async () => {
    const { connection, run, checkClaims } = await connect();
    connection.outage = 'the database is down';
    run.mockResolvedValueOnce({ name: 'cart', type: 'Cart', fence: 4, node: 'b', revision: 2 });
    expect(await connection.checks.add({ name: 'cart' })).toEqual({ fence: 4, node: 'b', revision: 2 });
    expect(run).toHaveBeenCalledWith('the memory store', { operation: 'find', request: { name: 'cart' } });
    run.mockResolvedValueOnce(undefined);
    expect(await connection.checks.add({ name: 'gone' })).toBeUndefined();
    expect(checkClaims).not.toHaveBeenCalled();
  });

  it('fail when the node abandons its requests', async () => {
    const { connection } = await connect();
    const checked = connection.checks.add({ name: 'cart' });
    connection.abandonRequests();
    await expect(checked).rejects.toThrow('this node has lost its store');
  });
});
