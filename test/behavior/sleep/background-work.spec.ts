// A worker's background work decides whether it sleeps, fails over, and wakes after a full cluster restart.
import type { Type } from '@nestjs/common';
import { Ctx, MessagePattern } from '@nestjs/microservices';
import { firstValueFrom, type Subscription } from 'rxjs';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  InvalidNameError,
  OnHandoff,
  ReadOnly,
  SwarmCluster,
  type SwarmContext,
  SwarmGroups,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
  type WorkerContext,
} from '../../../lib/index.js';
import { createTestWorker, memoryStore, SwarmTestCluster } from '../../../lib/testing/index.js';

const HOUR = 3_600_000;
const HIDDEN = '@swarm.residents';

@SwarmWorker()
class Plain {
  @SwarmState() protected count = 0;

  constructor(protected readonly swarm: SwarmRegistry) {}

  @MessagePattern()
  touch(@Ctx() context: SwarmContext): unknown {
    return this.work(context);
  }

  protected work(context: SwarmContext): unknown {
    return context.pattern;
  }

  @ReadOnly()
  @MessagePattern()
  read(): number {
    return this.count;
  }
}

@SwarmWorker()
class Poller extends Plain {
  onWorkerStart(worker: WorkerContext): void {
    worker.setInterval(() => this.count++, HOUR);
  }
}

@SwarmWorker()
class Chain extends Plain {
  onWorkerStart(worker: WorkerContext): void {
    worker.setTimeout(() => Promise.resolve().then(() => this.onWorkerStart(worker)), HOUR);
  }
}

@SwarmWorker()
class Started extends Plain {
  onWorkerStart(worker: WorkerContext): void {
    if (this.count > 0) worker.setInterval(() => {}, HOUR);
  }

  protected override work({ worker }: SwarmContext): void {
    this.count++;
    this.onWorkerStart(worker);
  }
}

@SwarmWorker()
class Follower extends Plain {
  protected subscription?: Subscription;

  onWorkerStart(): void {
    this.subscription = this.swarm
      .ref('followed', Plain)
      .live('read')
      .subscribe({ error() {} });
  }
}

@SwarmWorker({ idleMs: Infinity })
class Sleepless extends Plain {}

@SwarmWorker()
class WithBegin extends Plain {
  @OnHandoff('begin')
  begin(): void {}
}

@SwarmWorker()
class Listener extends Plain {
  onWorkerStart({ signal }: WorkerContext): void {
    signal.addEventListener('abort', () => {});
  }
}

@SwarmWorker()
class LateListener extends Plain {
  protected override work({ worker }: SwarmContext): void {
    worker.signal.addEventListener('abort', () => {});
  }
}

@SwarmWorker()
class Closer extends Plain {
  onWorkerStart(): void {}

  @OnHandoff('die')
  close(): void {}
}

@SwarmWorker()
class Fetcher extends Plain {
  protected override work({ signal }: SwarmContext): unknown {
    signal.throwIfAborted();
    return firstValueFrom(this.swarm.ref('followed', Plain).live('read'));
  }
}

@SwarmWorker()
class WarmUp extends Plain {
  onWorkerStart(worker: WorkerContext): void {
    worker.setTimeout(() => {}, 1_000);
  }
}

@SwarmWorker()
class Quitter extends Follower {
  protected override work(): void {
    this.subscription!.unsubscribe();
  }
}

@SwarmWorker({ idleMs: HOUR })
class Explicit extends Poller {}

const RESIDENT = [Poller, Chain, Started, Follower, Sleepless, WithBegin];
const AWAKE = [Listener, LateListener, Closer];
const CLASSES: Array<Type<Plain>> = [...RESIDENT, ...AWAKE, Fetcher, WarmUp, Quitter, Explicit];
const namesOf = (classes: Type[]) => classes.map(({ name }) => name);

async function boot(nodes = 1, store = memoryStore(), providers: Type[] = [Plain, ...CLASSES]) {
  const cluster = await SwarmTestCluster.create({
    nodes,
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot({ ...options, store })],
      providers,
    }),
  });
  onTestFinished(() => cluster.close());
  const swarm = cluster.app(0).get(SwarmRegistry);
  const touchAll = () => Promise.all(CLASSES.map((type) => swarm.ref(type.name, type).call('touch')));
  const awake = () => namesOf(CLASSES).filter((name) => swarm.whereis(name));
  return { cluster, store, swarm, touchAll, awake };
}

it.each(['stop', 'kill'] as const)(
  'keeps the workers with background work awake, and wakes some after %s()',
  async (end) => {
    const { cluster, store, touchAll, awake } = await boot();
    await touchAll();
    await cluster.advance(24 * HOUR);
    expect(awake()).toEqual(namesOf([...RESIDENT, ...AWAKE]));
    await cluster[end](0);
    await expect.poll((await boot(1, store)).awake, { timeout: 10_000 }).toEqual(namesOf(RESIDENT));
  },
);

it("saves a handler's timer with its reply", async () => {
  const { cluster, store, swarm } = await boot();
  await swarm.ref('Started', Started).call('touch');
  await cluster.kill(0);
  await expect.poll((await boot(1, store)).awake, { timeout: 10_000 }).toEqual(['Started']);
});

it('lets a worker sleep once its class has lost the timer', async () => {
  @SwarmWorker({ type: 'Poller' })
  class Retired extends Plain {}

  const first = await boot();
  await first.swarm.ref('Poller', Poller).call('touch');
  await first.cluster.stop(0);
  const { cluster, awake } = await boot(1, first.store, [Retired]);
  await expect.poll(awake, { timeout: 10_000 }).toEqual(['Poller']);
  await cluster.advance(HOUR);
  expect(awake()).toEqual([]);
});

it.each(['stop', 'kill'] as const)(
  'continues a listener on another node after %s(), but no idle worker',
  async (end) => {
    const { cluster, swarm } = await boot(2);
    const host = cluster.app(1).get(SwarmCluster);
    const names: string[] = [];
    for (const type of [Listener, Poller, Started]) {
      const candidates = Array.from({ length: 50 }, (_, index) => `${type.name}-${index}`);
      names.push(candidates.find((name) => host.ownerOf(name, type) === host.self.id)!);
      await swarm.ref(names.at(-1)!, type as Type<Plain>).call('read');
    }
    await cluster.settled();
    await cluster[end](1);
    await cluster.settled();
    await expect.poll(() => names.filter((name) => swarm.whereis(name))).toEqual(names.slice(0, 2));
  },
);

it('never shows the group that keeps workers awake', async () => {
  const { cluster, swarm } = await boot();
  const groups = cluster.app(0).get(SwarmGroups);
  const events: unknown[] = [];
  swarm.watch({ prefix: 'Started' }).subscribe((event) => events.push([event.type, event.groups]));
  await swarm.ref('Started', Started).call('read');
  await swarm.ref('Started', Started).call('touch');
  await cluster.settled();
  expect(events).toEqual([['registered', []]]);
  expect(groups.groups()).toEqual([]);
  expect(JSON.stringify(await cluster.app(0).get(SwarmCluster).explain('Started'))).not.toContain(HIDDEN);
  expect(() => groups.members(HIDDEN)).toThrow(InvalidNameError);
  expect(() => swarm.registered({ group: HIDDEN })).toThrow(InvalidNameError);
  await expect(groups.leave(HIDDEN, 'Started')).rejects.toThrow('is reserved');
});

describe('a timer', () => {
  it("can't be set by a handler or onWorkerCreate if the class has no onWorkerStart", async () => {
    @SwarmWorker()
    class Game extends Plain {
      onWorkerCreate(worker: WorkerContext, setsTimer: boolean): void {
        if (setsTimer) worker.setTimeout(() => {}, 1);
      }

      protected override work({ worker }: SwarmContext): void {
        worker.setInterval(() => this.count++, 100);
      }
    }

    const { swarm } = await boot(1, undefined, [Game]);
    await expect(swarm.ref('a', Game, false).call('touch')).rejects.toThrow(
      'use worker.remind() with everyMs',
    );
    await expect(swarm.ref('b', Game, true).call('read')).rejects.toThrow('in onWorkerCreate');
  });

  it("isn't postponed by refused requests that set it again", async () => {
    @SwarmWorker()
    class Auction extends Plain {
      private timer?: { cancel(): void };

      onWorkerStart(worker: WorkerContext): void {
        this.timer?.cancel();
        this.timer = worker.setTimeout(() => this.count++, 2_000);
      }

      protected override work({ worker }: SwarmContext): void {
        this.count += 100;
        this.onWorkerStart(worker);
        throw new Error('too low');
      }
    }

    const kit = await createTestWorker(Auction, { logger: false });
    onTestFinished(() => kit.close());
    for (let bid = 0; bid < 3; bid++) {
      await expect(kit.ref.call('touch')).rejects.toThrow('too low');
      await kit.advance(800);
    }
    expect(await kit.ref.call('read')).toBe(1);
  });

  it('keeps its due time while another one keeps restarting the worker', async () => {
    @SwarmWorker()
    class Meter extends Plain {
      @SwarmState() private polls = 0;
      private lastPoll = 0;

      onWorkerStart(worker: WorkerContext): void {
        const poll = () => {
          this.lastPoll = ++this.polls;
          throw new Error(`poll ${this.lastPoll} has failed`);
        };
        worker.setInterval(poll, 2_000);
        worker.setInterval(() => this.count++, 2_000);
        worker.setInterval(() => (this.count += 100), 7_000);
      }
    }

    const kit = await createTestWorker(Meter, { logger: false });
    onTestFinished(() => kit.close());
    await kit.advance(9_000);
    expect(await kit.ref.call('read')).toBe(104);
  });
});
