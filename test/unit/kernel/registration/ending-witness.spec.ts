import { expect, it, vi } from 'vitest';
import { EndingWitness } from '../../../../lib/kernel/registration/ending-witness.js';
import { Row, RowStatus } from '../../../../lib/kernel/registry/row.js';
import { rowContentOf } from '../../../../lib/protocol/row-content.js';
import { NAME, partsOf, startNotebook } from '../../../simulation/harness/notebook.js';

/** Returns a way to commit an ending for a running worker. Only its host's peers see the `rivals`. */
async function witnesses() {
  const { swarm, host, successor, third } = await startNotebook({ isReplicated: true });
  const parts = partsOf(host);
  const row = parts.rows.get(NAME)!;
  const rivals: Row[] = [];
  const witnessed = vi.fn();
  const peers = [successor, third].map(partsOf);
  for (const peer of peers) {
    const witness = new EndingWitness({ ...peer, index: { rowsOf: () => rivals } } as never, witnessed);
    peer.endingWitness.onEndRegistration = (...request) => witness.onEndRegistration(...request);
  }
  const commit = async () => (await parts.endingWitness.commit(row, true)).outcome;
  return { swarm, parts, peers, row, rivals, witnessed, commit };
}

it.each([
  ['a successor', {}, 'refused'],
  ['a suspended successor', { status: RowStatus.suspended }, 'refused'],
  ['a later registration', { registration: 'next' }, 'refused'],
  ['a claim for a later registration', { registration: 'next', status: RowStatus.claiming }, 'confirmed'],
  ["a move's target", { status: RowStatus.prepared }, 'confirmed'],
  ['a predecessor', { fence: 1 }, 'confirmed'],
])('judges an ending if only the witness knows of %s', async (_, rival, outcome) => {
  const { swarm, row, rivals, witnessed, commit } = await witnesses();
  rivals.push(new Row({ ...rowContentOf(row), fence: row.fence + 1, ...rival }, 'other'));
  expect(await swarm.settle(commit())).toBe(outcome);
  expect(witnessed).toHaveBeenCalledTimes(outcome === 'confirmed' ? 1 : 0);
});

it("doesn't confirm an ending that another one has overtaken", async () => {
  const { swarm, parts, peers, row, witnessed, commit } = await witnesses();
  const outcome = commit();
  for (const { tombstones } of [parts, ...peers]) tombstones.add(NAME, row.registration);
  expect(await swarm.settle(outcome)).toBe('superseded');
  expect(witnessed).not.toHaveBeenCalled();
});

it('asks no witness until the host has its lease', async () => {
  const { swarm, parts, witnessed, commit } = await witnesses();
  const isHeld = vi.spyOn(parts.membership.leases, 'isHeld').mockReturnValue(false);
  const outcome = commit();
  await swarm.advance(500);
  expect(witnessed).not.toHaveBeenCalled();
  isHeld.mockRestore();
  expect([await swarm.settle(outcome), witnessed.mock.calls.length]).toEqual(['confirmed', 1]);
});
