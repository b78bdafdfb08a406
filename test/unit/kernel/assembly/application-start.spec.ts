import { describe, expect, it } from 'vitest';
import { staticQuorumRing } from '../../../../lib/kernel/distribution/index.js';
import { resume } from '../../../../lib/kernel/workers/api/handoff-decision.js';
import { KernelSwarm, type KernelSwarmNode, workerType } from './support/kernel-swarm.js';

const ADD = { pattern: 'add', data: undefined, timeoutMs: 2_000, chain: [] };
const NAMES = Array.from({ length: 30 }, (_, index) => `counter-${index}`);

/** A worker that counts its messages and keeps the count across moves. */
const counter = workerType('Device', {
  create: () => ({ total: 0 }),
  begin: (instance) => resume((instance as { total: number }).total),
  end: (instance, total) => void ((instance as { total: number }).total = total as number),
  handler: (pattern) => ({
    accepts: 'message',
    invoke: (instance, _, { worker }) =>
      pattern === 'fail' ? worker.fail(new Error('on purpose')) : ++(instance as { total: number }).total,
  }),
});

function countAt({ kernel }: KernelSwarmNode): number {
  return [...kernel.rows({ node: kernel.self.id })].length;
}

/**
 * Boots one node that hosts all workers, each with a count of 1, and a second node whose application is still
 * starting.
 */
async function joining(): Promise<{ swarm: KernelSwarm; first: KernelSwarmNode; second: KernelSwarmNode }> {
  const swarm = new KernelSwarm();
  const [first] = await swarm.form(1, { types: [counter] });
  for (const name of NAMES) {
    await swarm.settle(first!.kernel.register(name, 'Device', undefined, {}));
    await swarm.settle(first!.kernel.call(name, ADD));
  }
  const second = swarm.boot({ types: [counter], isApplicationStarting: true });
  await swarm.settle(second.kernel.ready({ nodes: 2 }));
  await swarm.scheduler.advance(10_000);
  return { swarm, first: first!, second };
}

async function totals(swarm: KernelSwarm, { kernel }: KernelSwarmNode): Promise<unknown[]> {
  const answers: unknown[] = [];
  for (const name of NAMES) answers.push(await swarm.outcome(kernel.call(name, ADD)));
  return answers;
}

const counted = NAMES.map(() => 2);

describe('a node whose application is still starting', () => {
  it('causes no state loss if its startup fails', async () => {
    const { swarm, first, second } = await joining();
    expect(countAt(second)).toBe(0);
    swarm.crash(second);
    expect(await totals(swarm, first)).toEqual(counted);
  });

  it('hosts new workers immediately, and receives existing ones once its application has started', async () => {
    const { swarm, first, second } = await joining();
    const name = swarm.nameFor(second, 'new');
    await swarm.settle(first.kernel.register(name, 'Device', undefined, {}));
    expect(countAt(second)).toBe(1);
    const waits = NAMES.find((other) => first.kernel.ownerOf(other) === second.kernel.self.id)!;
    expect(first.kernel.explain(waits).reason).toContain("but that node's application is still starting");
    second.kernel.applicationStarted();
    await swarm.until(() => countAt(second) > 5);
    await swarm.settle(first.kernel.settled({}));
    expect(await totals(swarm, first)).toEqual(counted);
  });

  it('receives failed workers that would otherwise not be running', async () => {
    const { swarm, first, second } = await joining();
    const name = NAMES.find((other) => first.kernel.ownerOf(other) === second.kernel.self.id)!;
    await swarm.settle(first.kernel.call(name, { ...ADD, pattern: 'fail' }));
    expect(await swarm.outcome(first.kernel.call(name, ADD))).toBe(1);
    expect([...second.kernel.rows({ node: second.kernel.self.id })].map((row) => row.name)).toEqual([name]);
  });

  it('can wait in a bootstrap hook for a worker that was stopped for lack of a quorum', async () => {
    const swarm = new KernelSwarm();
    const types = [workerType('Device', { strategy: staticQuorumRing({ size: 2 }) })];
    const [first, second] = await swarm.form(2, { types });
    const names = NAMES.filter((name) => first!.kernel.ownerOf(name, 'Device') === first!.kernel.self.id);
    for (const name of names) await swarm.settle(first!.kernel.register(name, 'Device', undefined, {}));
    swarm.crash(second!);
    await swarm.scheduler.advance(10_000);
    expect(countAt(first!)).toBe(0);
    const third = swarm.boot({ port: 7_002, types, isApplicationStarting: true });
    await swarm.settle(third.kernel.ready({ nodes: 2 }));
    const name = names.find((other) => third.kernel.ownerOf(other, 'Device') === third.kernel.self.id)!;
    const registered = third.kernel.register(name, 'Device', undefined, {});
    expect(await swarm.outcome(registered)).toBe('ERR_SWARM_ALREADY_REGISTERED');
  });

  it('receives the workers of a leaving node', async () => {
    const { swarm, first, second } = await joining();
    const report = await swarm.settle(first.kernel.drain({}));
    expect(report).toMatchObject({ moved: NAMES.length, left: [] });
    expect(await totals(swarm, second)).toEqual(counted);
  });

  it('receives workers after a minute and logs a warning if its hooks never finish', async () => {
    const { swarm, second } = await joining();
    await swarm.until(() => countAt(second) > 5, 60_000);
    expect(second.logger.lines.filter((line) => line.includes('still starting after 60 s'))).toHaveLength(1);
  });
});
