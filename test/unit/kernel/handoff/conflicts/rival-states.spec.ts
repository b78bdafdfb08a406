import { expect, it } from 'vitest';
import { FoundReplicas } from '../../../../../lib/kernel/durability/replicas/found-replicas.js';
import { RivalStates } from '../../../../../lib/kernel/handoff/conflicts/rival-states.js';
import { type Row, RowStatus } from '../../../../../lib/kernel/registry/row.js';

const own = { name: 'lamp', type: 'Lamp', registration: 'first', fence: 2 } as Row;

it.each([
  ['an older rival whose host has no state', { fence: 1 }, [], 1],
  ['an older rival whose host has kept its state', { fence: 1 }, ['host'], 0],
  ['a newer rival that was running', { fence: 3 }, [], 1],
  ['a newer rival that is still starting', { fence: 3, status: RowStatus.starting }, [], 0],
  ['a rival whose registration has ended', { fence: 1, registration: 'ended' }, [], 0],
])('judges the missing replica node of %s', async (_, rival, trustedNodes, alarms) => {
  const found = new FoundReplicas(1, () => undefined);
  found.trustedNodes.push(...trustedNodes);
  const events: unknown[] = [];
  const parts = {
    recovery: { find: async () => found, awaitsNodesOf: () => false },
    rows: { phaseOf: () => 'running' },
    index: { rowsOf: () => [row] },
    tombstones: new Set(['ended']),
    typeLogger: { warn() {} },
    emit: (event: unknown) => events.push(event),
  };
  const row = { ...own, node: 'host', status: RowStatus.running, replicaNodes: ['gone'], ...rival };
  await new RivalStates(parts as never, { has: () => false }, {} as never, {} as never).compareReplicas(own, [
    row as never,
  ]);
  expect(events).toHaveLength(alarms);
});
