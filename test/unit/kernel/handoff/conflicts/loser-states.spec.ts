import { expect, it, vi } from 'vitest';
import { LoserStates } from '../../../../../lib/kernel/handoff/conflicts/loser-states.js';
import type { Row } from '../../../../../lib/kernel/registry/row.js';
import { resume } from '../../../../../lib/kernel/workers/api/handoff-decision.js';
import { durableAccount } from '../../workers/support/durable-worker.js';

const ROW = { name: 'lamp', type: 'Device', isRunning: true } as Row;

/** Returns what a loser offers while its handler is about to change a value outside the state fields. */
async function offerOf(
  hasLease: boolean,
  pack: (states: LoserStates, fields: Uint8Array) => ReturnType<LoserStates['pack']>,
) {
  let uploads = 0;
  const worker = await durableAccount(
    { upload: (): Promise<number> => worker.wait(100).then(() => ++uploads) },
    { isStored: false, begin: () => resume(uploads) },
  );
  const states = new LoserStates({
    ...worker,
    rows: { has: () => true },
    handoff: { timeoutMs: 1_000 },
    membership: { leases: { isHeld: () => hasLease } },
    isStored: () => false,
  } as never);
  worker.send('upload');
  await worker.advance(10);
  const packed = pack(states, worker.encode({ checking: 7 }));
  await worker.advance(500);
  const { state, fields } = await packed;
  return { state: state && worker.codec.decode(state), hasFields: fields !== undefined };
}

it('offers a state only while the node has a lease', async () => {
  const pack = (states: LoserStates) => states.pack(ROW);
  expect([await offerOf(true, pack), await offerOf(false, pack)]).toEqual([
    { state: 1, hasFields: true },
    { state: undefined, hasFields: false },
  ]);
});

it('reports no loss for a stored worker that has already stopped', async () => {
  const worker = await durableAccount({});
  const logger = { warn: vi.fn<(message: string) => void>() };
  const states = new LoserStates({
    ...worker,
    logger,
    rows: { has: () => true },
    handoff: { timeoutMs: 1_000 },
    membership: { leases: { isHeld: () => true } },
    isStored: () => true,
  } as never);
  const packed = await states.pack({ ...ROW, name: 'stopped' } as Row);
  expect([logger.warn.mock.calls, packed]).toEqual([[], {}]);
});

it("waits for an outdated worker's handler before its begin hook", async () => {
  expect(await offerOf(true, (states, fields) => states.packOutdated(ROW, fields))).toEqual({
    state: 1,
    hasFields: false,
  });
});
