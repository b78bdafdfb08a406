import { describe, expect, it } from 'vitest';
import { Conflicts } from '../../../../../lib/kernel/handoff/conflicts/conflicts.js';
import type { HandoffParts } from '../../../../../lib/kernel/handoff/handoff-parts.js';
import type { OutgoingMoves } from '../../../../../lib/kernel/handoff/outgoing-moves.js';
import { NodeRuntime } from '../../../../../lib/common/runtime/node-runtime.js';
import { Row, RowStatus } from '../../../../../lib/kernel/registry/row.js';

function rowOf(node: string, fence: number): Row {
  const content = { name: 'lamp', type: 'Device', args: null, registration: 'r', groups: [], flags: 0 };
  return new Row({ ...content, fence, status: RowStatus.running }, node);
}

describe('a worker that lost a conflict', () => {
  it("isn't resumed if it has started moving by the time the winner disappears", async () => {
    const [own, other] = [rowOf('here', 2), rowOf('there', 1)];
    let all = [other, own];
    let isMoving = false;
    const resumed: string[] = [];
    const nothing = (): void => undefined;
    await new Promise<void>((rowSettled) => {
      const parts = {
        runtime: new NodeRuntime(),
        index: { rowsOf: () => all },
        rows: { get: () => own, has: () => true, successorFloorOf: (row: Row) => row.fence },
        peerRows: { rowContested: nothing, isReleased: () => false },
        tombstones: { has: () => false },
        membership: {
          stall: { isStalled: false },
          members: { isSynced: () => true },
          leases: { isHeld: () => true },
        },
        handoff: { timeoutMs: 5_000, concurrency: 1 },
        host: {
          definition: () => undefined,
          async pause() {
            all = [own];
            isMoving = true;
            return true;
          },
          packState: async () => ({ kind: 'restart' }),
          packFields: nothing,
          stateOf: nothing,
          resume: (name: string) => resumed.push(name),
        },
        durability: { mayDiverge: () => false, pausesSaving: () => false },
        cancelMove: nothing,
        isStored: () => false,
        idleWaiters: { recheck: nothing },
        rowSettled,
      } as unknown as HandoffParts;
      new Conflicts(parts, { has: () => isMoving } as unknown as OutgoingMoves).check('lamp');
    });
    expect(resumed).toEqual([]);
  });
});
