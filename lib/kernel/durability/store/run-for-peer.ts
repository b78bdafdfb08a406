// The receiving side of `PeerStores`. It uses only this node's own connection, so that a request can't go in circles.
import { RemoteError } from '../../../common/errors/index.js';
import type { NodeId } from '../../../protocol/node-info.js';
import { StoreError } from '../../../stores/index.js';
import type { PeerRequest } from '../connection/peer-stores.js';
import type { StoreConnection } from '../connection/store-connection.js';
import type { StoredNames } from './stored-names.js';

export interface RunForPeerParts {
  readonly self: NodeId;
  readonly storeConnection: StoreConnection | undefined;
  readonly storedNames: StoredNames | undefined;
}

/**
 * Runs a request for a peer that can't use its own store.
 *
 * @throws RemoteError whose `remote.code` is the `StoreFailure`
 */
export function runForPeer(parts: RunForPeerParts, sent: PeerRequest): Promise<unknown> {
  return run(parts, sent).catch((error: unknown) => {
    if (!(error instanceof StoreError)) throw error;
    throw new RemoteError({ name: error.name, message: error.reason, code: error.failure });
  });
}

function run({ self, storeConnection, storedNames }: RunForPeerParts, sent: PeerRequest): Promise<unknown> {
  if (!storeConnection || !storedNames) throw new Error(`${self} has no store`);
  switch (sent.operation) {
    case 'probe':
      return storeConnection.probeForPeer();
    case 'find':
      return storeConnection.ownSearches.add(sent.request);
    case 'save':
      return storeConnection.saveHere(sent.request);
    case 'claim':
      return storeConnection.claims.add(sent.request);
    case 'remove':
      return storedNames.deleteHere(sent.request);
    case 'prepare':
      return storeConnection.prepareEntriesHere();
  }
}
