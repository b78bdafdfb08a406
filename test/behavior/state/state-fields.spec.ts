import { randomUUID } from 'node:crypto';
import { Inject, Injectable, Module, Scope, type Type } from '@nestjs/common';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { expect, it } from 'vitest';
import {
  type OnWorkerStart,
  SwarmCluster,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
  type WorkerContext,
} from '../../../lib/index.js';
import { SwarmTestCluster } from '../../../lib/testing/index.js';

/** Creates a two-node cluster that hosts one worker class. */
function clusterOf(worker: Type): Promise<SwarmTestCluster> {
  return SwarmTestCluster.create({
    nodes: 2,
    module: (options) => ({
      module: class AppModule {},
      imports: [SwarmModule.forRoot(options)],
      providers: [worker],
    }),
  });
}

@Injectable()
class Rates {
  readonly factor = 2;
}

/** A transient provider, which forces Nest to instantiate each worker that injects it. */
@Injectable({ scope: Scope.TRANSIENT })
class Notes {
  readonly lines: string[] = [];
}

class Counted {
  @SwarmState() protected total = 0;
  rolledBack = 0;
}

@SwarmWorker()
class Meter extends Counted implements OnWorkerStart {
  @Inject(Rates) private readonly rates!: Rates;
  @SwarmState({ pack: (at: URL) => at.href, unpack: (href: string) => new URL(href) })
  private at = new URL('http://first/');
  private atStart = '';

  onWorkerStart({ restored }: WorkerContext): void {
    this.atStart = `${restored} ${this.total * this.rates.factor} ${this.at.host}`;
  }

  @MessagePattern('add')
  add(@Payload() value: number): object {
    this.total += value;
    this.rolledBack += value;
    this.at = new URL(`http://n${this.total}/`);
    return { total: this.total, rolledBack: this.rolledBack, atStart: this.atStart };
  }
}

@SwarmWorker()
class NotingMeter extends Meter {
  constructor(readonly notes: Notes) {
    super();
  }
}

it.each([Meter, NotingMeter])(
  'moves the state fields of %o, and restores them between injection and onWorkerStart',
  async (worker) => {
    const cluster = await SwarmTestCluster.create({
      nodes: 2,
      module(options) {
        class AppModule {}
        Module({ imports: [SwarmModule.forRoot(options)], providers: [Rates, Notes, worker] })(AppModule);
        return AppModule;
      },
    });
    try {
      const meter = await cluster.app(0).get(SwarmRegistry).register('meter', worker);
      expect(await meter.call('add', 3)).toEqual({ total: 3, rolledBack: 3, atStart: 'false 0 first' });
      const home = meter.node === cluster.app(0).get(SwarmCluster).self.id ? 0 : 1;
      await cluster.stop(home);
      const moved = cluster.app(1 - home).get(SwarmRegistry);
      expect(await moved.call('meter', 'add', 1)).toEqual({ total: 4, rolledBack: 1, atStart: 'true 6 n3' });
    } finally {
      await cluster.close();
    }
  },
);

@SwarmWorker()
class Badge {
  @SwarmState() private readonly id = randomUUID();

  @MessagePattern('id')
  show(): string {
    return this.id;
  }
}

it('preserves a random initial value once a caller has seen it', async () => {
  const cluster = await clusterOf(Badge);
  try {
    const badge = await cluster.app(0).get(SwarmRegistry).register('badge', Badge);
    const id = await badge.call('show');
    const home = badge.node === cluster.app(0).get(SwarmCluster).self.id ? 0 : 1;
    await cluster.kill(home);
    expect(
      await cluster
        .app(1 - home)
        .get(SwarmRegistry)
        .call('badge', 'id'),
    ).toBe(id);
  } finally {
    await cluster.close();
  }
});

@SwarmWorker()
class Shelf {
  @SwarmState() private readonly items: unknown[] = [];

  @MessagePattern('add')
  add(@Payload() item: string): number {
    return this.items.push(item === 'a function' ? () => item : item);
  }
}

it('fails only the call that leaves a value that cannot be serialized', async () => {
  const cluster = await clusterOf(Shelf);
  try {
    const shelf = await cluster.app(0).get(SwarmRegistry).register('shelf', Shelf);
    const addAll = async (): Promise<unknown[]> => {
      const calls = ['a cup', 'a function', 'a plate'].map((item) => shelf.call('add', item));
      const outcomes = await Promise.allSettled(calls);
      return outcomes.map((outcome) => ('value' in outcome ? outcome.value : outcome.reason.message));
    };
    const fault =
      'Shelf.items[1]: a function cannot be serialized; use the pack and unpack options of @SwarmState() to convert it';
    expect(await addAll()).toEqual([1, fault, 2]);
  } finally {
    await cluster.close();
  }
});
