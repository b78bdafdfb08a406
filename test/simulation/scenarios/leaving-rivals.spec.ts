// A node's drain times out before its worker's conflict is resolved. The other activation must still get to see its state.
import { expect, it, vi } from 'vitest';
import { FrameKind } from '../../../lib/protocol/frame.js';
import { NAME, partsOf, startNotebook } from '../harness/notebook.js';

const FAILOVER_MS = 8_000;

async function leaveDuringConflict({ swarm, links, host, until }: Awaited<ReturnType<typeof startNotebook>>) {
  // The node is too busy to reply, or to replace its replica nodes, before it exits.
  vi.spyOn(partsOf(host).recovery, 'onFindStates').mockReturnValue();
  links.lose = (frame) => frame.kind === FrameKind.StateOffer;
  vi.spyOn(partsOf(host).replicaSaver, 'membersChanged').mockReturnValue();
  await until(() => partsOf(host).index.hasSeveralRows(NAME));
  await swarm.settle(swarm.stop(host));
  await swarm.advance(FAILOVER_MS);
}

it('reports nothing if the leaving node was paused, and its replica node has left', async () => {
  const notebook = await startNotebook({ isReplicated: true });
  const { swarm, host, successor, call, alarms } = notebook;
  swarm.pause(host);
  await swarm.advance(FAILOVER_MS);
  await call('add', 'second');
  await swarm.settle(swarm.stop(successor));
  swarm.resume(host);
  await leaveDuringConflict(notebook);
  expect(await call('read')).toEqual(['first', 'second']);
  expect(alarms()).toEqual([]);
});

it('keeps the changes that the leaving node made in a partition', async () => {
  const notebook = await startNotebook({ isReplicated: true });
  const { swarm, host, successor, third, call, alarms } = notebook;
  for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
  await swarm.advance(FAILOVER_MS);
  expect(await call('add', 'second', host)).toEqual(['first', 'second']);
  swarm.network.heal();
  await leaveDuringConflict(notebook);
  expect(await call('read')).toEqual(['first', 'second']);
  expect(alarms()).toEqual([]);
});
