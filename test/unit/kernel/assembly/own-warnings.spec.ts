import { describe, expect, it } from 'vitest';
import { staticQuorumRing } from '../../../../lib/kernel/distribution/index.js';
import { KernelSwarm, workerType, type KernelSwarmNode } from './support/kernel-swarm.js';

/** About half of these names belong to the other node, which is enough to exceed the warning rate limit. */
const NAMES = 450;

/** A worker that can't move. */
const stuck = workerType('Device', {
  begin: () => {
    throw new Error('no such state');
  },
});

/** Boots two nodes. The first has reached its rate limit for warnings about workers. */
async function talkative(): Promise<{ swarm: KernelSwarm; node: KernelSwarmNode; other: KernelSwarmNode }> {
  const types = [stuck, workerType('Once', { strategy: staticQuorumRing({ size: 2 }) })];
  const swarm = new KernelSwarm();
  const [node] = await swarm.form(1, { types });
  for (let index = 0; index < NAMES; index++)
    await swarm.settle(node!.kernel.register(`device-${index}`, 'Device', undefined, {}));
  const other = swarm.boot({ types });
  await swarm.settle(other.started);
  await swarm.until(() => warnings(node!, 'more than 100 warnings about workers').length > 0);
  return { swarm, node: node!, other };
}

function warnings({ logger }: KernelSwarmNode, text: string): string[] {
  return logger.lines.filter((line) => line.includes('WARN') && line.includes(text));
}

describe("a peer's wall clock", () => {
  it.each([
    [59_000, 0],
    [3_600_000, 1],
  ])('when ahead by %i ms, is reported %i time(s) by each other node', async (wallAheadMs, times) => {
    const swarm = new KernelSwarm();
    const others = await swarm.form(2);
    const ahead = swarm.boot({ clocks: { wallAheadMs } });
    await swarm.settle(ahead.started);
    await swarm.scheduler.advance(10_000);
    for (const node of others) expect(warnings(node, "s ahead of this node's clock")).toHaveLength(times);
    expect(warnings(ahead, "s ahead of this node's clock")).toEqual([]);
  });
});

describe('a node that has reached its rate limit for worker warnings', () => {
  it("still logs the workers that it couldn't hand off", async () => {
    const { swarm, node } = await talkative();
    const { left } = await swarm.settle(node.kernel.drain({}));
    expect(left).toHaveLength(NAMES);
    expect(warnings(node, "weren't handed off")).toEqual([
      expect.stringMatching(/"device-\d+" \(no such state\).* and 430 more$/),
    ]);
  });

  it('still logs the loss of its lease and quorum', async () => {
    const { swarm, node, other } = await talkative();
    await swarm.until(() => node.kernel.ownerOf('once', 'Once') !== undefined);
    await swarm.scheduler.advance(5_000);
    swarm.crash(other);
    await swarm.scheduler.advance(10_000);
    expect(warnings(node, 'Lost the lease for Once')).toHaveLength(1);
    expect(warnings(node, 'Lost the quorum for Once')).toHaveLength(1);
  });
});

describe('the last node in a cluster', () => {
  it('logs that no node could take its workers, and how to avoid that', async () => {
    const swarm = new KernelSwarm();
    const [node] = await swarm.form(1, { types: [stuck] });
    await swarm.settle(node!.kernel.register('lamp', 'Device', undefined, {}));
    await swarm.settle(node!.kernel.drain({}));
    expect(node!.logger.lines.filter((line) => line.includes('Drained in'))).toEqual([
      expect.stringMatching(
        /LOG Drained in \d+ ms: 0 worker\(s\) handed off, 1 stopped here\. No other node can take 1 worker\(s\), so their state is lost: use a store/,
      ),
    ]);
    expect(warnings(node!, "weren't handed off")).toEqual([]);
  });
});
