import { describe, expect, it } from 'vitest';
import { ring, staticQuorumRing } from '../../../../lib/kernel/distribution/index.js';
import { FrameKind } from '../../../../lib/protocol/frame.js';
import { resume } from '../../../../lib/kernel/workers/api/handoff-decision.js';
import type { WorkerDefinition } from '../../../../lib/kernel/workers/api/worker-definition.interface.js';
import { KernelSwarm, workerType, type KernelSwarmNode } from '../assembly/support/kernel-swarm.js';

const CALL = { pattern: 'echo', data: 7, timeoutMs: undefined, chain: [] };

/** Calls `lamp`, adds it to a group, and removes it again. Returns each operation's outcome and duration. */
async function ask(
  swarm: KernelSwarm,
  { kernel, runtime }: KernelSwarmNode,
): Promise<Array<readonly [unknown, number]>> {
  const asked: Array<readonly [unknown, number]> = [];
  for (const way of [
    () => kernel.call('lamp', CALL),
    () => kernel.joinGroup('g', 'lamp'),
    () => kernel.leaveGroup('g', 'lamp'),
  ]) {
    const began = runtime.now();
    asked.push([await swarm.outcome(way()), runtime.now() - began]);
  }
  return asked;
}

describe('joining or leaving a group', () => {
  it.each<[string, WorkerDefinition]>([
    ['no other node provides the class', workerType('Lamp')],
    ['too few nodes are left', workerType('Lamp', { strategy: staticQuorumRing({ size: 2 }) })],
  ])('fails immediately, like a call, if the host is down and %s', async (_, type) => {
    const swarm = new KernelSwarm();
    const [other] = await swarm.form(1);
    const hosts = await swarm.form(2, { types: [type] });
    await swarm.until(() => other!.kernel.inspect().nodes.length === 3);
    await swarm.settle(hosts[0]!.kernel.register('lamp', 'Lamp', undefined, {}));
    for (const host of hosts) swarm.crash(host);
    const refused = ['ERR_SWARM_NO_NODE_AVAILABLE', 0] as const;
    await swarm.scheduler.advance(10_000);
    expect(await ask(swarm, other!)).toEqual([refused, refused, refused]);
  });

  it('waits for failover if the host is down', async () => {
    const swarm = new KernelSwarm();
    const [other, host] = await swarm.form(2);
    const name = swarm.nameFor(host!);
    await swarm.settle(other!.kernel.register(name, 'Device', undefined, {}));
    swarm.crash(host!);
    expect(await swarm.outcome(other!.kernel.joinGroup('g', name))).toBe('ok');
    expect([...other!.kernel.members('g')].map((row) => row.name)).toEqual([name]);
  });

  it.each([
    ['a ring', ring()],
    ['a quorum', staticQuorumRing({ size: 2 })],
  ])("lasts on a move's target if the source crashes before the commit (%s)", async (_, strategy) => {
    const swarm = new KernelSwarm();
    let arrives = false;
    const type = workerType('Device', {
      strategy,
      create: () => ({ total: 0 }),
      async start(_instance, context) {
        if (!arrives) return;
        await context.leave('old');
        await context.join('new');
      },
      begin: (instance) => resume((instance as { total: number }).total),
      end: (instance, total) => void ((instance as { total: number }).total = total as number),
      handler: () => ({
        accepts: 'message',
        invoke: (instance) => ++(instance as { total: number }).total,
      }),
    });
    const [first, second] = await swarm.form(2, { types: [type] });
    const names = Array.from({ length: 20 }, (_empty, index) => `device-${index}`);
    for (const name of names) {
      await swarm.settle(first!.kernel.register(name, 'Device', undefined, {}));
      for (const group of ['old', 'kept']) await swarm.settle(first!.kernel.joinGroup(group, name));
      await swarm.settle(first!.kernel.call(name, CALL));
    }
    arrives = true;
    swarm.loses = ({ kind }) => kind === FrameKind.MovePrepared;
    const third = swarm.boot({ types: [type] });
    await swarm.until(() => first!.kernel.inspect().moves.length > 0);
    // By then, the workers have started on the target and changed their groups there.
    await swarm.scheduler.advance(50);
    const moving = first!.kernel.inspect().moves.map(({ name }) => name);
    expect(moving.length).toBeGreaterThan(0);
    swarm.crash(first!);
    await swarm.until(() => second!.kernel.nodes().length === 2);
    for (const name of moving) expect(await swarm.outcome(second!.kernel.call(name, CALL))).toBe(2);
    for (const name of moving)
      expect(second!.kernel.lookup(name)).toMatchObject({
        node: third.kernel.self.id,
        groups: ['kept', 'new'],
      });
  });
});
