import type { NodeId } from '../../protocol/node-info.js';
import { keepLatest } from '../../common/collections/keep-latest.js';

/**
 * The maximum number of interned lists. A cluster needs only a few per node, so the limit mainly evicts lists
 * that mention former nodes.
 */
const MAX_LISTS = 1_024;

/**
 * Interns lists of replica nodes, so that rows can share them. A separate list would use more memory than the
 * row itself.
 */
export class ReplicaNodeLists {
  private readonly lists = new Map<string, readonly NodeId[]>();

  shared(replicaNodes: readonly NodeId[]): readonly NodeId[] {
    if (replicaNodes.length === 0) return replicaNodes;
    const key = replicaNodes.join('\n');
    const known = this.lists.get(key);
    if (!known) keepLatest(this.lists, key, replicaNodes, MAX_LISTS);
    return known ?? replicaNodes;
  }
}
