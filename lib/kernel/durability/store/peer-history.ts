// Remembers the stored classes of the current and former peers, which tells a successor whether a worker has had a row.
import { keepLatest } from '../../../common/collections/keep-latest.js';
import type { NodeId, NodeInfo } from '../../../protocol/node-info.js';
import type { RowContent } from '../../../protocol/row-content.js';

const MAX_PEERS = 1_024;

/** The registry row of a worker's last activation. */
export type FormerRow = RowContent & { readonly node?: NodeId; readonly orphaned?: boolean };

export class PeerHistory {
  /** Each peer's stored classes. During a deploy, a peer can have another version of a class. */
  readonly stores = new Map<NodeId, NodeInfo['store']>();

  nodeLinked({ id, store }: NodeInfo): void {
    keepLatest(this.stores, id, store, MAX_PEERS);
  }
}
