import { expect, it, vi } from 'vitest';
import { VirtualRuntime, VirtualScheduler } from '../../../../../lib/common/runtime/virtual-runtime.js';
import { DurabilityRouter } from '../../../../../lib/kernel/durability/durability-router.js';
import { Conflicts } from '../../../../../lib/kernel/handoff/conflicts/conflicts.js';
import { Row, RowStatus } from '../../../../../lib/kernel/registry/row.js';
import type { RowContent } from '../../../../../lib/protocol/row-content.js';

const WORKER = { name: 'lamp', type: 'Lamp', registration: 'r', args: null, groups: [], flags: 0 };
const ignore = (): void => undefined;

it("doesn't let a quorum worker outrank its crashed successor's replicas until its node has a lease", async () => {
  const scheduler = new VirtualScheduler(() => 0.5);
  let own = new Row({ ...WORKER, fence: 1, status: RowStatus.running }, 'a');
  const orphan = new Row({ ...WORKER, fence: 2, status: RowStatus.running }, 'b');
  orphan.orphaned = true;
  let orphans = [orphan];
  let hasLease = false;
  const outrankReplicas = vi.fn();
  const states = new DurabilityRouter({
    host: { stateOf: ignore },
    replicaSaver: { outrankReplicas },
    quorumReplicas: { maySend: () => hasLease },
    hasQuorumReplicas: () => true,
    isStored: () => false,
  } as never);
  const parts = {
    runtime: new VirtualRuntime(scheduler),
    clock: { next: () => 3 },
    isStored: () => false,
    membership: { stall: { isStalled: false }, members: { isSynced: () => true } },
    index: { rowsOf: () => [own, ...orphans] },
    rows: {
      get: () => own,
      successorFloorOf: (row: Row) => row.fence,
      replace: (_: Row, content: RowContent) => (own = new Row(content, 'a')),
    },
    peerRows: { rowContested: ignore, isReleased: () => false },
    orphans: {
      dropSuperseded: (_: string, holder: Row) => {
        orphans = orphans.filter(({ fence }) => fence > holder.fence);
        return [];
      },
    },
    tombstones: { has: () => false },
    host: { resume: ignore, stateOf: ignore },
    rowSettled: ignore,
    durability: states,
  };
  const conflicts = new Conflicts(parts as never, { has: () => false } as never);

  conflicts.check('lamp');
  await scheduler.advance(1);
  expect({ fence: own.fence, orphans }).toEqual({ fence: 1, orphans: [orphan] });
  expect(outrankReplicas).not.toHaveBeenCalled();

  hasLease = true;
  conflicts.leaseRegained();
  await scheduler.advance(1);
  expect({ fence: own.fence, orphans }).toEqual({ fence: 3, orphans: [] });
  expect(outrankReplicas).toHaveBeenCalledExactlyOnceWith('lamp', 3, expect.any(Function));
});
