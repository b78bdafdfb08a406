import { AsyncLocalStorage } from 'node:async_hooks';
import {
  type ArgumentsHost,
  Catch,
  createParamDecorator,
  type ExecutionContext,
  Injectable,
  InternalServerErrorException,
  NotFoundException,
  UseFilters,
  UseGuards,
} from '@nestjs/common';
import { ExecutionContextHost } from '@nestjs/core/helpers/execution-context-host.js';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { firstValueFrom } from 'rxjs';
import { describe, expect, it } from 'vitest';
import {
  isSwarmContext,
  OnHandoff,
  ReadOnly,
  SwarmContext,
  SwarmCron,
  type SwarmModuleOptions,
  SwarmSingleton,
  SwarmWorker,
  type WorkerContext,
} from '../../../lib/index.js';
import { optionProblems } from '../../../lib/nest/options/validate-options.js';
import { memoryStore } from '../../../lib/testing/index.js';
import { eventually } from '../../support/eventually.js';
import { lazyQuery } from '../../support/lazy-query.js';
import { aborted, collect, startCluster } from '../support/readers.js';

const user = new AsyncLocalStorage<string>();
const THROWN = {
  bug: new RangeError('out of stock'),
  server: new InternalServerErrorException(),
  client: new NotFoundException(),
};
let isWaiting = false;
let evaluations = 0;

@Catch()
class Fallback {
  catch() {
    return 'fallback';
  }
}

@SwarmWorker({ idleMs: 60_000 })
class Shop {
  private failingHook: string | undefined;

  onWorkerStart(_: WorkerContext, failingHook?: string) {
    this.failingHook = failingHook;
    if (failingHook === 'onWorkerStart') throw THROWN.bug;
  }

  @OnHandoff('sleep')
  async sleep() {
    if (this.failingHook === 'sleep') throw THROWN.bug;
  }

  @OnHandoff('die')
  die() {
    if (this.failingHook === 'die') throw THROWN.bug;
  }

  @MessagePattern('fail')
  fail(@Payload() how: keyof typeof THROWN) {
    throw THROWN[how];
  }

  @ReadOnly()
  @MessagePattern('read')
  async read(@Ctx() { kind }: SwarmContext) {
    if (kind === 'subscription') evaluations++;
    throw THROWN.bug;
  }

  @MessagePattern('items')
  async *items() {
    yield 1;
    throw THROWN.bug;
  }

  @MessagePattern('remind')
  remind(@Ctx() { worker }: SwarmContext) {
    worker.remind('fail', { inMs: 1_000 }, 'bug');
  }

  @UseFilters(Fallback)
  @MessagePattern('filtered')
  filtered() {
    throw THROWN.bug;
  }

  @MessagePattern('wait')
  async wait(@Ctx() { signal }: SwarmContext) {
    isWaiting = true;
    await aborted(signal);
    signal.throwIfAborted();
  }
}

async function start(providers: Parameters<typeof startCluster>[1] = [Shop], more: SwarmModuleOptions = {}) {
  const reports: Array<{ error: unknown; user: string | undefined; source: object }> = [];
  const onError: SwarmModuleOptions['onError'] = (error, source) =>
    reports.push({ error, source, user: user.getStore() });
  const started = await startCluster(1, providers, { onError, store: memoryStore(), ...more });
  return { ...started, reports, shop: started.registry(0).ref('shop', Shop) };
}

describe('onError', () => {
  const report = (kind: string, pattern: string, name = 'shop') => ({ name, type: 'Shop', kind, pattern });

  it.each([
    [{}, undefined],
    [{ propagate: { user } }, 'ada'],
  ])("gets each handler's original error once, in its context (%#)", async (options, sender) => {
    const { cluster, shop, reports } = await start([Shop], options);
    evaluations = 0;
    await user.run('ada', async () => {
      shop.cast('fail', 'bug');
      await expect(shop.call('fail', 'bug')).rejects.toThrow('out of stock');
      await expect(shop.call('read')).rejects.toThrow('out of stock');
      await expect(collect(shop.stream('items'))).rejects.toThrow('out of stock');
      await expect(firstValueFrom(shop.live('read'))).rejects.toThrow('out of stock');
      await shop.call('remind');
    });
    await cluster.advance(1_000);
    expect(reports.map((item) => [item.source, item.user])).toEqual([
      [report('cast', 'fail'), sender],
      [report('call', 'fail'), sender],
      [report('call', 'read'), sender],
      [report('stream', 'items'), sender],
      ...Array.from({ length: Math.max(1, evaluations) }, () => [report('subscription', 'read'), undefined]),
      [report('reminder', 'fail'), undefined],
    ]);
    for (const { error } of reports) expect(error).toBe(THROWN.bug);
  });

  it("skips clients' mistakes, filtered errors, and cancellations, but not a deliberate 500", async () => {
    const { shop, reports } = await start();
    shop.cast('fail', 'client');
    await expect(shop.call('fail', 'client')).rejects.toThrow('Not Found');
    expect(await shop.call('filtered')).toBe('fallback');
    const caller = new AbortController();
    const waiting = shop.call('wait', undefined, { signal: caller.signal });
    await eventually(() => expect(isWaiting).toBe(true));
    caller.abort();
    await expect(waiting).rejects.toThrow('aborted');
    await expect(shop.call('fail', 'server')).rejects.toThrow('Internal Server Error');
    expect(reports.map(({ error }) => error)).toEqual([THROWN.server]);
  });

  it('gets the errors of hooks', async () => {
    const { cluster, registry, reports } = await start();
    await expect(registry(0).register('a', Shop, 'onWorkerStart')).rejects.toThrow('out of stock');
    await registry(0).unregister(await registry(0).register('b', Shop, 'die'));
    await registry(0).register('c', Shop, 'sleep');
    await cluster.advance(60_000);
    expect(reports.map(({ source }) => source)).toEqual([
      report('hook', 'onWorkerStart', 'a'),
      report('hook', 'die', 'b'),
      report('hook', 'sleep', 'c'),
    ]);
  });

  it('gets the error of a query that a hook or a job returns', async () => {
    let runs = 0;
    const query = lazyQuery(() => Promise.reject(++runs));
    @SwarmWorker()
    class Loader {
      onWorkerStart() {
        return query;
      }
    }
    @Injectable()
    class Jobs {
      @SwarmCron('0 * * * *', { name: 'hourly' })
      hourly() {
        return query;
      }
    }
    const { cluster, registry, reports } = await start([Loader, Jobs]);
    await expect(registry(0).register('a', Loader)).rejects.toThrow('1');
    await cluster.advance(3_600_000);
    expect(reports).toMatchObject([
      { error: 1, source: { kind: 'hook' } },
      { error: 2, source: { kind: 'job' } },
    ]);
  });

  it('gets the errors of jobs, whose attempts each have a context of their own', async () => {
    const found: unknown[] = [];
    @Injectable()
    class Jobs {
      @SwarmCron('0 * * * *', { name: 'hourly' })
      async hourly() {
        throw THROWN.bug;
      }

      @SwarmSingleton({ name: 'poller' })
      async poll(signal: AbortSignal) {
        found.push(user.getStore());
        user.enterWith('poller');
        if (found.length === 1) throw THROWN.bug;
        await aborted(signal);
        signal.throwIfAborted();
      }
    }
    const { cluster, reports } = await start([Jobs]);
    await eventually(() => expect(reports).toHaveLength(1));
    await cluster.advance(3_600_000);
    await cluster.close();
    expect(found).toEqual([undefined, undefined]);
    expect(reports).toMatchObject([
      { error: THROWN.bug, source: { name: 'poller', kind: 'job' }, user: 'poller' },
      { error: THROWN.bug, source: { name: 'hourly', kind: 'job' }, user: undefined },
    ]);
  });

  it.each([
    ['throws', (): void => void JSON.parse('{')],
    ['rejects', async () => void JSON.parse('{')],
  ])('changes nothing but the log if it %s', async (_, onError) => {
    const { shop, errors } = await start([Shop], { onError });
    await expect(shop.call('fail', 'bug')).rejects.toMatchObject({ remote: { name: 'RangeError' } });
    expect(errors.toSorted()).toEqual([
      expect.stringContaining('Shop "shop" threw in "fail": RangeError'),
      expect.stringContaining('onError threw: SyntaxError'),
    ]);
  });
});

describe('contextType', () => {
  it.each([undefined, 'swarm', 'rpc'] as const)(
    '%s reaches guards, parameters, and filters',
    async (contextType) => {
      const seen: unknown[] = [];
      const see = (host: ArgumentsHost) => seen.push([host.getType(), isSwarmContext(host)]) > 0;
      const Seen = createParamDecorator((_, context: ExecutionContext) => see(context));
      @SwarmWorker()
      class Probe {
        @UseGuards({ canActivate: see })
        @UseFilters({ catch: (_: unknown, host: ArgumentsHost) => see(host) })
        @MessagePattern('probe')
        probe(@Seen() _seen: unknown) {
          throw THROWN.bug;
        }
      }
      const { registry } = await start([Probe], { contextType });
      await registry(0).ref('probe', Probe).call('probe');
      expect(seen).toEqual([1, 2, 3].map(() => [contextType ?? 'swarm', true]));
    },
  );

  it("doesn't make a microservice's message look like a worker's", () => {
    const host = new ExecutionContextHost(['data', {}]);
    host.setType('rpc');
    expect(isSwarmContext(host)).toBe(false);
  });
});

it('rejects invalid values of both options', () => {
  expect(optionProblems({ onError: 'log', contextType: 'http' })).toEqual([
    expect.stringContaining('onError must be a function'),
    expect.stringContaining("contextType must be 'swarm' or 'rpc'"),
  ]);
});
