import { expect, it, vi } from 'vitest';
import type { Members } from '../../../../../lib/kernel/cluster/members.js';
import {
  PeerStores,
  type PeerStoresParts,
} from '../../../../../lib/kernel/durability/connection/peer-stores.js';
import { entryOf, entrySave } from '../../../../e2e/stores/support/entry-contract.js';

const REMOVAL = { name: 'room', registration: 'r', fence: 1, node: 'a', format: 2 };

function besidePeer() {
  const ask = vi.fn<PeerStoresParts['ask']>(async () => undefined);
  const peer = { info: { id: 'b', hasStore: true }, linked: true };
  const members = { self: { faults: ['store'] }, fitPeers: () => [peer] } as unknown as Members;
  return { ask, peerStores: new PeerStores({ runtime: { random: () => 0 }, members, ask }) };
}

it('gives a peer more time to write or delete many entries', async () => {
  const { ask, peerStores } = besidePeer();
  const written = Array.from({ length: 1_000 }, (_, at) => entryOf(at));
  await peerStores.run('SQL', { operation: 'save', request: entrySave('room', 1, { written }) });
  await peerStores.run('SQL', { operation: 'remove', request: REMOVAL });
  expect(ask.mock.calls.map(([, , , timeoutMs]) => timeoutMs)).toEqual([5_200, 30_000]);
});
