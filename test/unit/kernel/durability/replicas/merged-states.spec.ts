// A replicated worker ran on both sides of a partition, and something goes wrong while it merges the other
// side's state.
import { expect, it, vi } from 'vitest';
import { FrameKind } from '../../../../../lib/protocol/frame.js';
import { sendWhenSaved } from '../../../../../lib/kernel/workers/handlers/call-scope.js';
import type { SwarmContext } from '../../../../../lib/kernel/workers/api/swarm-context.js';
import { KernelSwarm, workerType } from '../../assembly/support/kernel-swarm.js';

const REMIND_IN_MS = 20_000;

/**
 * Partitions the last node, changes the winning activation, sets a reminder on the losing one, and heals the
 * partition. Resolves once `conflict` has started.
 */
async function merging(size: number, conflict: (swarm: KernelSwarm) => unknown) {
  const swarm = new KernelSwarm();
  const reminded = vi.fn();
  let hasBegun = false;
  const type = workerType('Device', {
    isReplicated: true,
    fields: [{ key: 'total', name: 'total' }],
    handler: (pattern) => ({
      accepts: 'message',
      invoke(device, total, { worker }: SwarmContext) {
        if (pattern === 'set') return void Object.assign(device, { total });
        return pattern === 'remind' ? worker.remind('ring', { inMs: REMIND_IN_MS }) : reminded();
      },
    }),
    conflict(worker) {
      hasBegun = true;
      Object.assign(worker, { total: 7 });
      return conflict(swarm);
    },
  });
  const nodes = await swarm.form(size, { types: [type] });
  const [winner, loser] = [nodes[0]!, nodes.at(-1)!];
  const name = swarm.nameFor(winner);
  await swarm.settle(winner.kernel.register(name, 'Device', undefined, {}));
  await swarm.until(() => loser.kernel.lookup(name) !== undefined);
  for (const node of nodes.slice(0, -1)) swarm.network.cut(node.key, loser.key);
  await swarm.until(() => loser.kernel.lookup(name)?.node === loser.kernel.self.id);
  await swarm.settle(
    loser.kernel.call(name, { pattern: 'remind', data: 0, timeoutMs: undefined, chain: [] }),
  );
  await swarm.settle(winner.kernel.call(name, { pattern: 'set', data: 1, timeoutMs: undefined, chain: [] }));
  swarm.network.heal();
  await swarm.until(() => hasBegun);
  return { swarm, winner, loser, reminded };
}

it('lets a replica node drain promptly if the node that lost a name conflict crashes during the state merge', async () => {
  const { swarm, loser } = await merging(
    4,
    ({ scheduler }) => new Promise<void>((done) => scheduler.schedule(scheduler.now + 1_000, done)),
  );
  await swarm.scheduler.advance(50);
  swarm.crash(loser);
  await swarm.scheduler.advance(2_000);
  const replicaNode = swarm.nodes.find(({ kernel }) => kernel.inspect().copies.held > 0)!;
  const began = swarm.scheduler.now;
  await swarm.settle(replicaNode.kernel.drain({}));
  expect(swarm.scheduler.now - began).toBeLessThan(1_000);
});

it.each([
  ['throws', () => Promise.reject(new Error('not now'))],
  ['never finishes', () => new Promise(() => undefined)],
])(
  'keeps the reminders of the activation that lost a name conflict if the conflict hook %s',
  async (_, conflict) => {
    const { swarm, reminded } = await merging(2, conflict);
    await swarm.scheduler.advance(2 * REMIND_IN_MS);
    expect(reminded).toHaveBeenCalledOnce();
  },
);

it("delays a conflict hook's cast until the merged state is saved", async () => {
  const cast = vi.fn();
  const { swarm, winner, loser } = await merging(2, (split) => {
    split.loses = ({ kind }) => kind === FrameKind.SaveStates;
    sendWhenSaved(cast);
  });
  await swarm.scheduler.advance(500);
  expect(cast).not.toHaveBeenCalled();
  swarm.loses = () => false;
  swarm.network.breakLink(winner.key, loser.key);
  await swarm.scheduler.advance(2_000);
  expect(cast).toHaveBeenCalledOnce();
});
