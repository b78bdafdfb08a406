import { expect, it } from 'vitest';
import { FoundReplicas } from '../../../../../lib/kernel/durability/replicas/found-replicas.js';
import { OwnLineage } from '../../../../../lib/kernel/workers/revisions/lineage.js';
import { LINEAGE } from '../../../../../lib/stores/index.js';
import { decodeStored, encodeStored } from '../../../../../lib/stores/json/readable-payload.js';

/** Returns the replica of a state that the activation `author` has created and changed. */
function replicaOf(fence: number, author: number, revision: number) {
  const lineage = new OwnLineage(author, 'node', undefined);
  lineage.revisionAdded(revision, true);
  return {
    fence,
    revision,
    state: encodeStored({ [LINEAGE]: Buffer.from(lineage.textAt(revision, false)) }),
  };
}

it.each([
  ['has only some of its changes', replicaOf(20, 10, 2), false],
  ['started without a state', replicaOf(20, 20, 9), true],
])("chooses an older activation's replica if the newer activation %s", (_, newer, isLoss) => {
  const older = replicaOf(10, 10, 5);
  const found = new FoundReplicas(1, () => undefined);
  for (const replica of [older, newer]) found.add(replica);
  expect(found.choose({ decode: decodeStored } as never)).toEqual({ replica: older, isLoss });
});
