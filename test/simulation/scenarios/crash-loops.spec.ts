// Which interruptions count toward the quarantine of a task or a reminder.
import { describe, expect, it } from 'vitest';
import { DurableTask } from '../../../lib/kernel/workers/api/durable-task.js';
import type { WorkerContext } from '../../../lib/kernel/workers/api/worker-context.js';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { partsOf } from '../harness/notebook.js';
import { type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';

const NAME = 'export';
/** Long enough for a failover, and for the backoff after a crash. */
const RECOVERY_MS = 12_000;

interface Setup {
  readonly kind?: 'task' | 'reminder';
  readonly hasDatabase?: boolean;
  readonly nodes?: number;
  readonly start?: WorkerDefinition['start'];
  /** Called at the start of each attempt. */
  readonly attempt?: (node: SimulatedNode, worker: WorkerContext) => void;
}

/** Starts a worker whose task or reminder never finishes. */
async function endless({ kind = 'task', hasDatabase = false, nodes = 3, start, attempt }: Setup = {}) {
  const running = new Set<SimulatedNode>();
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    seed: 1,
    hasDatabase,
    definitions({ runtime }) {
      const work = (worker: WorkerContext, signal: AbortSignal): Promise<void> => {
        const node = swarm.nodes.find((one) => one.runtime === runtime)!;
        running.add(node);
        attempt?.(node, worker);
        return new Promise((resolve) =>
          signal.addEventListener('abort', () => resolve(void running.delete(node))),
        );
      };
      const create = () => ({
        job: new DurableTask((task) =>
          task.step('render', ({ signal }) => work(task.worker, signal), { interruptible: true }),
        ),
      });
      const type = workerType('Export', {
        ...{ create, isReplicated: true, isStored: hasDatabase, tasks: [{ key: 'job', name: 'job' }] },
        ...(start && { start }),
        handler: (pattern) => ({
          accepts: 'message',
          invoke(instance, _, { worker }) {
            if (pattern === 'task') return (instance as ReturnType<typeof create>).job.start(undefined);
            if (pattern === 'reminder') return worker.remind('render', { inMs: 10 });
            return work(worker, worker.signal);
          },
        }),
      });
      return new Map([['Export', type]]);
    },
  });
  await swarm.form(nodes);
  const { kernel } = swarm.nodes[0]!;
  await swarm.settle(kernel.register(NAME, 'Export', undefined, {}));
  await swarm.settle(kernel.call(NAME, { pattern: kind, data: undefined, timeoutMs: undefined, chain: [] }));
  await swarm.advance(100);
  /** Returns the node that is running the task or reminder. */
  const runner = (): SimulatedNode => {
    const found = swarm.awake.filter((node) => running.has(node));
    expect(found, swarm.story.join('\n')).toHaveLength(1);
    return found[0]!;
  };
  const quarantines = () => swarm.story.filter((line) => / failed: .*once an hour/.test(line));
  return { swarm, runner, quarantines };
}

/** Restarts a crashed process at its address, so that its workers move back. */
function replace(swarm: SimulatedSwarm, { key }: SimulatedNode): void {
  swarm.boot(Number(key.split(':')[1]));
}

describe.each([
  ['task', 'replicas'],
  ['task', 'a store'],
  ['reminder', 'replicas'],
  ['reminder', 'a store'],
] as const)('a %s with %s', (kind, durability) => {
  const hasDatabase = durability === 'a store';

  it('keeps running through pauses', async () => {
    const { swarm, runner, quarantines } = await endless({ kind, hasDatabase });
    for (let pauses = 0; pauses < 4; pauses++) {
      const node = runner();
      swarm.pause(node);
      await swarm.advance(RECOVERY_MS);
      swarm.resume(node);
      await swarm.advance(RECOVERY_MS);
    }
    runner();
    expect(quarantines()).toEqual([]);
  });

  it.each(['crash', 'pause'] as const)('is quarantined after three nodes %s for good', async (failure) => {
    const { swarm, runner, quarantines } = await endless({ kind, hasDatabase, nodes: 5 });
    for (let failures = 0; failures < 3; failures++) {
      swarm[failure](runner());
      await swarm.advance(RECOVERY_MS);
    }
    expect(quarantines()).toHaveLength(1);
  });
});

it('quarantines a reminder that each start sets to the same date', async () => {
  let at: Date | undefined;
  const { swarm, runner, quarantines } = await endless({
    kind: 'reminder',
    nodes: 5,
    start(_, worker) {
      at ??= worker.reminders()[0]?.at;
      if (at) worker.remind('render', { at });
    },
  });
  for (let crashes = 0; crashes < 3; crashes++) {
    swarm.crash(runner());
    await swarm.advance(RECOVERY_MS);
  }
  expect(quarantines()).toHaveLength(1);
});

describe('a task', () => {
  it('leaves its quarantine when the silent nodes return', async () => {
    const { swarm, runner, quarantines } = await endless({ hasDatabase: true, nodes: 5 });
    for (let pauses = 0; pauses < 3; pauses++) {
      swarm.pause(runner());
      await swarm.advance(RECOVERY_MS);
    }
    expect(quarantines()).toHaveLength(1);
    for (const node of swarm.alive) if (node.pausedAt !== undefined) swarm.resume(node);
    await swarm.advance(2 * RECOVERY_MS);
    runner();
  });

  it('keeps running through crashes if its runs last in between', async () => {
    const { swarm, runner, quarantines } = await endless({ nodes: 5 });
    for (let crashes = 0; crashes < 3; crashes++) {
      swarm.crash(runner());
      await swarm.advance(35_000);
    }
    runner();
    expect(quarantines()).toEqual([]);
  });

  it('keeps running through crashes if it moves in between, until the tenth', async () => {
    const { swarm, runner, quarantines } = await endless();
    for (let crashes = 0; crashes < 10; crashes++) {
      const node = runner();
      swarm.crash(node);
      await swarm.advance(2_000);
      replace(swarm, node);
      await swarm.advance(3_000);
    }
    expect(quarantines()).toEqual([expect.stringContaining('10 crashes')]);
  });

  it('counts a crash if its worker moves before it has restarted', async () => {
    let canStart = true;
    const start = (): void => {
      if (!canStart) throw new Error('a dependency is down');
    };
    const { swarm, runner } = await endless({ hasDatabase: true, nodes: 5, start });
    for (let crashes = 0; crashes < 2; crashes++) {
      swarm.crash(runner());
      await swarm.advance(RECOVERY_MS);
    }
    canStart = false;
    swarm.crash(runner());
    await swarm.advance(2_000);
    canStart = true;
    await swarm.settle(swarm.stop(swarm.alive.find(({ key }) => key === swarm.ownRows(NAME)[0]!.node)!));
    await swarm.advance(RECOVERY_MS);
    expect(partsOf(swarm.alive[0]!).host.runningTasks().size).toBe(0);
    expect(partsOf(swarm.alive[0]!).rows.get(NAME)?.isRunning).toBe(true);
  });

  it("is quarantined before its calls to fail() use up the worker's restarts", async () => {
    const { swarm, quarantines } = await endless({
      attempt: (_, worker) => worker.fail(new Error('broken')),
    });
    await swarm.advance(2 * RECOVERY_MS);
    expect(quarantines()).toHaveLength(1);
    expect(swarm.ownRows(NAME)).toHaveLength(1);
  });

  it("keeps running through other code's calls to fail()", async () => {
    let context!: WorkerContext;
    const { swarm, runner, quarantines } = await endless({ attempt: (_, worker) => (context = worker) });
    for (let failures = 0; failures < 3; failures++) {
      context.fail(new Error('the connection was lost'));
      await swarm.advance(RECOVERY_MS);
    }
    runner();
    expect(quarantines()).toEqual([]);
  });
});
