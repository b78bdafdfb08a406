// A leaving node restarts nothing, so a move has to replace a worker as quickly as its restart would.
import type { Type } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import { expect, it } from 'vitest';
import { DurableTask, SwarmState, SwarmTask, SwarmWorker, type WorkerRef } from '../../../lib/index.js';
import type { WorkerContext } from '../../../lib/kernel/workers/api/worker-context.js';
import type { Node, World } from '../guarantees/world.js';
import { swarmOf, worldOf } from '../harness/bank.js';
import { startNotebook } from '../harness/notebook.js';

const NAME = 'till';

interface Stage {
  readonly world: World;
  readonly host: Node;
  readonly other: Node;
  readonly till: WorkerRef;
  /** The node of each attempt of the step. */
  readonly attempts: readonly Node[];
}

function tillOf(node: Node, attempts: Node[]): Type {
  @SwarmWorker({ rollbackOnError: true })
  class Till {
    @SwarmState() drawer = { coins: 0 };
    @SwarmTask() readonly job = new DurableTask((task, ms: number) =>
      task.step('work', () => {
        attempts.push(node);
        return node.sleep(ms);
      }),
    );
    /** Makes the worker restart after a rollback. */
    private open = this.drawer;

    onWorkerStart(): void {
      this.open = this.drawer;
    }

    @MessagePattern('add')
    add(coins: number): number {
      if ((this.open.coins += coins) < 0) throw new Error('refused');
      return this.drawer.coins;
    }

    @MessagePattern('work')
    work(ms: number): void {
      this.job.start(ms);
    }

    @MessagePattern('wait')
    wait(ms: number): Promise<void> {
      return node.sleep(ms);
    }
  }
  return Till;
}

function duringStep(stepMs: number, test: (stage: Stage) => Promise<unknown>): Promise<void> {
  const attempts: Node[] = [];
  const world = worldOf((node) => tillOf(node, attempts));
  return world.run(async () => {
    await Promise.all([world.boot(), world.boot()]);
    await world.sleep(5_000);
    await swarmOf(world.alive[0]!).ref(NAME, 'Till').call('work', stepMs);
    await world.sleep(100);
    const host = attempts[0]!;
    const other = world.alive.find((node) => node !== host)!;
    await test({ world, host, other, attempts, till: swarmOf(other).ref(NAME, 'Till') });
  });
}

it.each([
  ['before the drain', 20_000, 2],
  ['during the drain', 20_000, 2],
  ['before the drain', 1_500, 1],
  ['during the drain', 1_500, 1],
])('fails no call after a rollback %s, if a step takes %i ms', (when, stepMs, runs) =>
  duringStep(stepMs, async ({ world, host, till, attempts }) => {
    const stopped = world.sleep(when === 'before the drain' ? 500 : 0).then(() => world.stop(host));
    await world.sleep(250);
    await expect(till.call('add', -1)).rejects.toThrow('refused');
    expect(await till.call('add', 1)).toBe(1);
    await stopped;
    await world.sleep(30_000);
    expect(attempts).toHaveLength(runs);
  }),
);

it('fails no call if a drain begins after restart() has paused a worker with a long step', () =>
  duringStep(25_000, async ({ world, host, other, till }) => {
    const restarted = swarmOf(other).restart(NAME);
    await world.sleep(4_500);
    const waited = till.call('wait', 1_500);
    await world.sleep(1_000);
    const [coins] = await Promise.all([till.call('add', 1), world.stop(host), waited, restarted]);
    expect(coins).toBe(1);
  }));

it.each([
  [1, 1, ['first']],
  [Infinity, 3, 'ERR_SWARM_SHUTTING_DOWN'],
])('tries to hand off a failed worker whose next %d starts throw', async (failures, failedMoves, outcome) => {
  const workers: WorkerContext[] = [];
  const { swarm, host, send } = await startNotebook({
    isStored: true,
    start(_, worker) {
      if (workers.push(worker) > 1 && workers.length <= failures + 1) throw new Error('down');
    },
  });
  let moves = 0;
  host.kernel.onEvent(({ type }) => void (type === 'handoff-failed' && moves++));
  workers[0]!.fail(new Error('broken'));
  await swarm.advance(10);
  const read = send('read', undefined, host);
  await swarm.settle(swarm.stop(host));
  expect([moves, await swarm.settle(read)]).toEqual([failedMoves, outcome]);
});
