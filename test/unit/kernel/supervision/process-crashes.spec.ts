import { describe, expect, it } from 'vitest';
import type { SwarmEvent } from '../../../../lib/common/events/index.js';
import { KernelSwarm, type KernelSwarmNode } from '../assembly/support/kernel-swarm.js';

const ERROR = new Error('nobody catches this');

/** Waits until the worker is running, and returns its host. Throws after `withinMs`. */
async function hostOf(swarm: KernelSwarm, name: string, withinMs: number): Promise<KernelSwarmNode> {
  const running = (): KernelSwarmNode | undefined =>
    swarm.nodes.find(({ kernel }) => kernel.lookup(name)?.node === kernel.self.id);
  await swarm.until(() => running() !== undefined, withinMs);
  return running()!;
}

/** Crashes a node as an uncaught error from the worker would. */
function endBy(swarm: KernelSwarm, name: string, node: KernelSwarmNode): void {
  node.kernel.reportUncaughtError(name, ERROR);
  swarm.crash(node);
}

function errorsOf(swarm: KernelSwarm): string[] {
  return swarm.nodes.flatMap(({ logger }) => logger.lines.filter((line) => line.includes('ERROR')));
}

describe('a worker that crashed two processes', () => {
  it('is reported as blocked only once, even if its next node crashes', async () => {
    const swarm = new KernelSwarm();
    await swarm.form(5);
    const events: SwarmEvent[] = [];
    for (const { kernel } of swarm.nodes)
      kernel.onEvent((event) => event.type === 'worker-blocked' && events.push(event));
    await swarm.settle(swarm.nodes[0]!.kernel.register('bad', 'Device', undefined, {}));
    endBy(swarm, 'bad', await hostOf(swarm, 'bad', 100));
    endBy(swarm, 'bad', await hostOf(swarm, 'bad', 15_000));
    await swarm.until(() => events.length > 0, 5_000);
    const { kernel } = swarm.nodes[0]!;
    const holder = (): string | undefined => kernel.explain('bad').node;
    const first = holder();
    // Let the crash record reach the other nodes.
    await swarm.scheduler.advance(100);
    swarm.crash(swarm.nodes.find((node) => node.kernel.self.id === first)!);
    const survivor = swarm.nodes[0]!.kernel;
    await swarm.until(
      () => survivor.explain('bad').status === 'parked' && survivor.explain('bad').node !== first,
    );

    expect(events).toEqual([
      expect.objectContaining({
        name: 'bad',
        workerType: 'Device',
        reason: expect.stringContaining(ERROR.message),
      }),
    ]);
    expect(errorsOf(swarm).filter((line) => line.includes('is blocked')).length).toBeLessThanOrEqual(1);
    expect(survivor.explain('bad').reason).toMatch(/"bad" is blocked because it crashed 2 processes/);
    expect(await swarm.outcome(survivor.unregister('bad'))).toBe(true);
    await swarm.settle(survivor.register('bad', 'Device', undefined, {}));
  });
});

describe('processes that crash without reporting a cause', () => {
  it("don't delay any worker's restart, however many crash in a row", async () => {
    const swarm = new KernelSwarm();
    await swarm.form(4);
    await swarm.settle(swarm.nodes[0]!.kernel.register('good', 'Device', undefined, {}));
    for (let deaths = 0; deaths < 20; deaths++) {
      swarm.crash(await hostOf(swarm, 'good', 1_000));
      await swarm.settle(swarm.boot({ port: 8000 + deaths }).started);
    }
    await hostOf(swarm, 'good', 1_000);
  });
});
