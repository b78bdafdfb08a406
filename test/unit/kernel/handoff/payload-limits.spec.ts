import { describe, expect, it } from 'vitest';
import { resume, type HandoffDecision } from '../../../../lib/kernel/workers/api/handoff-decision.js';
import { KernelSwarm, workerType, type KernelSwarmNode } from '../assembly/support/kernel-swarm.js';

const LIMIT_BYTES = 100 * 1024;
const STATE_BYTES = 2 * LIMIT_BYTES;
const NAMES = Array.from({ length: 10 }, (_, index) => `device-${index}`);

/** Boots two nodes. The workers' states fit the first node's payload limit, but not the second's. */
async function unequal(): Promise<{
  readonly swarm: KernelSwarm;
  readonly large: KernelSwarmNode;
  readonly small: KernelSwarmNode;
  /** Returns how many workers moved with their state. */
  readonly given: () => number;
  /** Returns how many times workers were serialized. */
  readonly packed: () => number;
}> {
  let given = 0;
  let packed = 0;
  const types = [
    workerType('Device', {
      begin: () => {
        packed++;
        return resume(Buffer.alloc(STATE_BYTES));
      },
      end: () => void given++,
    }),
  ];
  const swarm = new KernelSwarm();
  const [large] = await swarm.form(1, { types });
  for (const name of NAMES) await swarm.settle(large!.kernel.register(name, 'Device', undefined, {}));
  const small = swarm.boot({ types, kernel: { maxPayloadBytes: LIMIT_BYTES } });
  await swarm.settle(small.started);
  await swarm.settle(large!.kernel.ready({ nodes: 2 }));
  await swarm.settle(large!.kernel.settled({}));
  return { swarm, large: large!, small, given: () => given, packed: () => packed };
}

function warnings({ logger }: KernelSwarmNode, text: string): string[] {
  return logger.lines.filter((line) => line.includes('WARN') && line.includes(text));
}

describe("a worker whose state exceeds another node's payload limit", () => {
  it('stays on its current node instead of moving, and is named in a warning', async () => {
    const { large, small, given } = await unequal();
    const misplaced = NAMES.filter((name) => large.kernel.ownerOf(name, 'Device') === small.kernel.self.id);
    expect(misplaced.length).toBeGreaterThan(0);
    for (const name of misplaced) {
      expect(large.kernel.lookup(name)?.node).toBe(large.kernel.self.id);
      expect(warnings(large, `"${name}" failed to move to ${small.kernel.self.id}`)).toHaveLength(1);
    }
    expect(given()).toBe(0);
  });

  it("doesn't delay the drain, and is listed in the report with the reason", async () => {
    const { swarm, large, small, given, packed } = await unequal();
    const before = packed();
    const report = await swarm.settle(large.kernel.drain({}));
    const reason = expect.stringContaining(`state for ${small.kernel.self.id} is 204804 bytes`);
    expect(report.left).toEqual(NAMES.map((name) => ({ name, type: 'Device', reason })));
    expect(report.tookMs).toBeLessThan(5_000);
    expect(packed() - before).toBe(NAMES.length);
    expect(given()).toBe(0);
  });

  it('stops without transferring its state if it loses a name conflict to that node', async () => {
    const { swarm, large, small } = await unequal();
    const name = swarm.nameFor(small, 'twice');
    swarm.network.cut(large.key, small.key);
    await swarm.until(() => [large, small].every(({ kernel }) => kernel.nodes().length === 1));
    await swarm.settle(small.kernel.register(name, 'Device', undefined, {}));
    // Make the first activation older, so that it wins.
    await swarm.scheduler.advance(10);
    await swarm.settle(large.kernel.register(name, 'Device', undefined, {}));
    swarm.network.heal();
    await swarm.until(() => warnings(large, `"${name}" lost a conflict`).length > 0);
    await swarm.settle(large.kernel.settled({}));
    expect(large.kernel.lookup(name)?.node).toBe(small.kernel.self.id);
    expect(warnings(large, `"${name}" lost a conflict, and its state is lost`)).toHaveLength(1);
  });
});

describe("a state that can't be sent", () => {
  class Money {}
  const loop: { self?: unknown } = {};
  loop.self = loop;
  it.each([
    ['is too large', Buffer.alloc(2 << 20), 'state is 2097152 bytes'],
    ['has a cycle', loop, 'state.self: is a circular reference'],
    ['contains a class instance', { paid: new Money() }, 'state.paid: is an instance of Money'],
  ])('is serialized only once during a drain if it %s', async (_, state, reason) => {
    let packed = 0;
    const begin = (): HandoffDecision<unknown> => {
      packed++;
      return resume(state);
    };
    const swarm = new KernelSwarm();
    const [leaver] = await swarm.form(2, { types: [workerType('Device', { begin })] });
    const name = swarm.nameFor(leaver!);
    await swarm.settle(leaver!.kernel.register(name, 'Device', undefined, {}));
    const { left } = await swarm.settle(leaver!.kernel.drain({}));
    expect(left).toEqual([{ name, type: 'Device', reason: expect.stringContaining(reason) }]);
    expect(packed).toBe(1);
  });
});
