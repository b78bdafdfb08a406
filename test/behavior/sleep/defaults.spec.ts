// Which workers sleep if neither their class has `idleMs`, nor their module `handoff.sleep`.
import type { Type } from '@nestjs/common';
import { Ctx, MessagePattern } from '@nestjs/microservices';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  OnHandoff,
  resume,
  SwarmCluster,
  type SwarmContext,
  SwarmGroups,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
} from '../../../lib/index.js';
import { createTestWorker, memoryStore, SwarmTestCluster } from '../../../lib/testing/index.js';

const MINUTE = 60_000;

@SwarmWorker()
class Order {
  @SwarmState() private total = 0;

  @MessagePattern('add')
  add(): number {
    return ++this.total;
  }

  @MessagePattern('fail')
  fail(@Ctx() { worker }: SwarmContext): void {
    worker.fail(new Error('it failed'));
  }
}

@SwarmWorker()
class WithCreate extends Order {
  onWorkerCreate(): void {}
}

@SwarmWorker()
class WithStart extends Order {
  onWorkerStart(): void {}
}

@SwarmWorker()
class WithBegin extends Order {
  @OnHandoff('begin')
  begin(): void {}
}

@SwarmWorker()
class WithEnd extends Order {
  @OnHandoff('end')
  end(): void {}
}

@SwarmWorker()
class WithStay extends Order {
  @OnHandoff('stay')
  stay(): void {}
}

@SwarmWorker({ idleMs: Infinity })
class Sleepless extends Order {}

@SwarmWorker({ durability: 'moves' })
class Unstored extends Order {}

@SwarmWorker()
class Stateless {
  private total = 0;

  @MessagePattern('add')
  add(): number {
    return ++this.total;
  }
}

@SwarmWorker({ idleMs: 60 * MINUTE })
class Sensor {
  private total = 0;

  @MessagePattern('add')
  add(): number {
    return ++this.total;
  }

  @OnHandoff('begin')
  begin() {
    return resume(this.total);
  }

  @OnHandoff('end')
  end(total: number): void {
    this.total = total;
  }
}

/** Node 0 sends the requests, and node 1 owns the two names. */
async function boot(worker: Type<{ add(): number }>, handoff: { sleep?: boolean } = {}) {
  const store = memoryStore();
  const cluster = await SwarmTestCluster.create({
    nodes: 2,
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot({ ...options, store, handoff: { ...options.handoff, ...handoff } })],
      providers: [worker],
    }),
  });
  onTestFinished(() => cluster.close());
  const swarm = cluster.app(0).get(SwarmRegistry);
  const host = cluster.app(1).get(SwarmCluster);
  const [name, other] = Array.from({ length: 50 }, (_, index) => `worker-${index}`).filter(
    (one) => host.ownerOf(one, worker) === host.self.id,
  ) as [string, string];
  const add = () => swarm.ref(name, worker).call('add');
  /** Returns the names that are still in memory after this time. */
  const runningAfter = async (ms: number) => {
    await cluster.settled();
    await cluster.advance(ms);
    return [name, other].filter((one) => swarm.whereis(one));
  };
  return { cluster, swarm, name, other, add, runningAfter };
}

describe('without idleMs', () => {
  it.each([Order, WithCreate, WithStart, WithEnd, WithStay])(
    'puts $name to sleep after 15 minutes, and after each wake',
    async (worker) => {
      const { swarm, name, add, runningAfter } = await boot(worker);
      const wakes = [add, add, () => swarm.existing(name, worker).call('add')];
      for (const [index, wake] of wakes.entries()) {
        expect(await wake()).toBe(index + 1);
        expect(await runningAfter(14 * MINUTE)).toEqual([name]);
        expect(await runningAfter(2 * MINUTE)).toEqual([]);
      }
    },
  );

  it.each([WithBegin, Sleepless, Unstored, Stateless])('keeps $name running', async (worker) => {
    const { name, add, runningAfter } = await boot(worker);
    await add();
    expect(await runningAfter(60 * MINUTE)).toEqual([name]);
  });

  it('keeps a worker from register() running, even if it gets messages', async () => {
    const { swarm, name, add, runningAfter } = await boot(Order);
    await swarm.register(name, Order);
    await add();
    expect(await runningAfter(60 * MINUTE)).toEqual([name]);
  });

  it('keeps a worker running that registerOrGet() has woken', async () => {
    const { swarm, name, add, runningAfter } = await boot(Order);
    await add();
    expect(await runningAfter(16 * MINUTE)).toEqual([]);
    await swarm.registerOrGet(name, Order);
    expect(await runningAfter(60 * MINUTE)).toEqual([name]);
  });

  it('keeps a worker running for as long as it is a member', async () => {
    const { cluster, name, add, runningAfter } = await boot(Order);
    const groups = cluster.app(0).get(SwarmGroups);
    await add();
    await groups.join('open', name);
    expect(await runningAfter(60 * MINUTE)).toEqual([name]);
    await groups.leave('open', name);
    expect(await runningAfter(31 * MINUTE)).toEqual([]);
  });

  it('puts a worker to sleep after a restart', async () => {
    const { swarm, name, add, runningAfter } = await boot(Order);
    await expect(swarm.ref(name, Order).call('fail')).rejects.toThrow('(failed)');
    await add();
    expect(await runningAfter(16 * MINUTE)).toEqual([]);
  });
});

describe('idleMs: Infinity', () => {
  it('needs no store', async () => {
    @SwarmWorker({ idleMs: Infinity, durability: 'moves' })
    class Resident extends Order {}

    const { add } = await boot(Resident);
    expect(await add()).toBe(1);
  });

  it("can't be combined with expireAfterMs", async () => {
    @SwarmWorker({ idleMs: Infinity, expireAfterMs: MINUTE })
    class Immortal extends Order {}

    await expect(createTestWorker(Immortal)).rejects.toThrow('expireAfterMs needs idleMs');
  });
});

describe.each(['stop', 'kill'] as const)('after %s()', (end) => {
  it('leaves a worker asleep unless it was registered', async () => {
    const { cluster, swarm, other, add, runningAfter } = await boot(Order);
    await Promise.all([add(), swarm.register(other, Order)]);
    await cluster[end](1);
    await expect.poll(() => runningAfter(0)).toEqual([other]);
    expect(await add()).toBe(2);
  });

  it('remembers which of the workers that continue may sleep', async () => {
    const { cluster, swarm, name, other, add, runningAfter } = await boot(Order, { sleep: false });
    await Promise.all([add(), swarm.register(other, Order)]);
    await cluster[end](1);
    await expect.poll(() => runningAfter(0)).toEqual([name, other]);
    expect(await runningAfter(16 * MINUTE)).toEqual([other]);
  });
});

it.each([
  ['moves a worker with idleMs and a begin hook', {}, 2],
  ['lets that worker sleep if the module sets handoff.sleep', { sleep: true }, 1],
])('%s', async (_, handoff, total) => {
  const { cluster, add } = await boot(Sensor, handoff);
  await add();
  await cluster.stop(1);
  expect(await add()).toBe(total);
});
