// A start has to be repeated, or takes over a name that has no host (guarantees P1 and P4).
import { describe, expect, it, vi } from 'vitest';
import { OperationTimeoutError } from '../../../lib/common/errors/index.js';
import { staticQuorumRing } from '../../../lib/kernel/distribution/index.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';

describe("a quorum worker's row that isn't acknowledged in time", () => {
  async function underQuorum() {
    const start = vi.fn();
    const notebook = await startNotebook({
      strategy: staticQuorumRing({ size: 2 }),
      isReplicated: true,
      start,
    });
    const timeOutOn = (node: typeof notebook.host) =>
      vi
        .spyOn(partsOf(node).rowAcks, 'acknowledged')
        .mockRejectedValueOnce(new OperationTimeoutError('waiting', 1));
    return { ...notebook, start, timeOutOn };
  }

  it('keeps a restart waiting', async () => {
    const { swarm, host, successor, call, start, timeOutOn } = await underQuorum();
    const waits = timeOutOn(successor);
    swarm.crash(host);
    await swarm.advance(10_000);
    expect([await call('add', 'second'), start.mock.calls.length, waits.mock.calls.length]).toEqual([
      ['first', 'second'],
      2,
      2,
    ]);
  });

  it('stops a new worker, and frees its name', async () => {
    const { swarm, host, call, register, timeOutOn } = await underQuorum();
    await call('stop');
    await swarm.advance(1_000);
    timeOutOn(host);
    expect([await outcomeOf(register()), partsOf(host).host.has(NAME), swarm.ownRows(NAME)]).toEqual([
      'ERR_SWARM_OPERATION_TIMEOUT',
      false,
      [],
    ]);
    await register();
    expect(await call('add', 'new')).toEqual(['new']);
  });
});

it('registers a name whose sleeping worker is deleted during the start', async () => {
  const { swarm, host, successor, call, register } = await startNotebook({ isStored: true, idleMs: 500 });
  await swarm.advance(2_000);
  const { table } = swarm.database;
  const row = table.get(NAME) as { fence: number };
  // A peer has claimed the row to delete it.
  table.set(NAME, { ...row, node: successor.kernel.self.id, fence: row.fence + 1e8 });
  const names = partsOf(host).storedNames!;
  const claim = names.claim.bind(names);
  vi.spyOn(names, 'claim').mockImplementationOnce((...args) =>
    claim(...args).finally(() => table.delete(NAME)),
  );
  await register();
  expect(await call('add', 'new')).toEqual(['new']);
});

it("doesn't bring back a stored worker that was replaced while no node could host it", async () => {
  const { swarm, host, successor, third, call } = await startNotebook({ isStored: true });
  const { node: client, started } = swarm.boot(undefined, { hosting: false });
  await swarm.settle(started);
  await swarm.advance(1_000);
  for (const node of [host, successor, third]) swarm.crash(node);
  await swarm.advance(10_000);
  expect(partsOf(client).index.get(NAME)?.orphaned).toBe(true);
  const session = workerType('Session', { handler: () => ({ accepts: 'message', invoke: () => 'session' }) });
  await swarm.settle(client.kernel.registerLocal(NAME, session, {}, true));
  const next = swarm.boot();
  await swarm.settle(next.started);
  await swarm.advance(5_000);
  expect([
    await call('read', undefined, next.node),
    swarm.ownRows(NAME).length,
    swarm.database.table.has(NAME),
  ]).toEqual(['session', 1, false]);
});

it('restarts a resumed worker whose successor has moved and fallen asleep', async () => {
  const { swarm, host, successor, send, call, until } = await startNotebook({
    isStored: true,
    idleMs: 20_000,
  });
  // A log is replayed only to a peer that has read some of it.
  await swarm.settle(successor.kernel.registerLocal('session', workerType('Session', {}), {}, false));
  swarm.pause(host);
  await swarm.advance(10_000);
  const { node: newcomer } = swarm.boot(undefined, { weight: 100 });
  await swarm.advance(5_000);
  expect(partsOf(newcomer).host.has(NAME)).toBe(true);
  await swarm.advance(30_000);
  await swarm.settle(swarm.stop(newcomer));
  // The host reads of the move, and keeps the successor's row while it waits in vain for the newcomer's.
  swarm.resume(host);
  const stale = send('add', 'stale', host);
  const { rows, peerRows } = partsOf(host);
  await until(() => rows.get(NAME)?.isSuspended === true && peerRows.awaitsSuccessor(NAME));
  await swarm.advance(8_000);
  expect([await stale, await call('read')]).toEqual(['ERR_SWARM_NODE_UNAVAILABLE', ['first']]);
});
