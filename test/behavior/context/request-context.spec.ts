import { AsyncLocalStorage } from 'node:async_hooks';
import { setImmediate as nextTick } from 'node:timers/promises';
import { type CanActivate, UseGuards } from '@nestjs/common';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { firstValueFrom, Subject } from 'rxjs';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import {
  OnHandoff,
  PayloadTooLargeError,
  ReadOnly,
  SwarmContext,
  SwarmFeed,
  SwarmGroups,
  type SwarmModuleOptions,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
  UnserializableError,
} from '../../../lib/index.js';
import { optionProblems } from '../../../lib/nest/options/validate-options.js';
import { KernelHolder } from '../../../lib/nest/services/kernel-holder.js';
import { PATIENCE_MS } from '../../e2e/support/patience.js';
import { eventually } from '../../support/eventually.js';
import { collect, startCluster, watch } from '../support/readers.js';

const user = new AsyncLocalStorage<unknown>();
const locale = new AsyncLocalStorage<string>();
/** Not propagated. */
const transaction = new AsyncLocalStorage<string>();

/** What each piece of worker code found in `user`, in order. */
let seen: Array<[where: string, user: unknown]>;
let gate = promiseWithResolvers<void>();
beforeEach(() => {
  [seen, gate] = [[], promiseWithResolvers<void>()];
});

const see = (where: string): void => void seen.push([where, user.getStore()]);
const seenIn = (where: string): unknown[] => seen.filter(([at]) => at === where).map(([, value]) => value);
const hasUser: CanActivate = { canActivate: () => user.getStore() !== undefined };

@SwarmWorker({ retryCalls: true })
class Desk {
  @SwarmState() private changes = 0;
  @SwarmFeed() readonly news = new Subject<string>();

  constructor(private readonly registry: SwarmRegistry) {}

  onWorkerStart() {
    see('start');
  }

  @OnHandoff('die')
  die() {
    see('die');
  }

  @MessagePattern('all')
  async all() {
    await nextTick();
    return [user.getStore(), locale.getStore(), transaction.getStore()];
  }

  @MessagePattern('note')
  note(@Payload() where: string) {
    see(where);
  }

  @UseGuards(hasUser)
  @MessagePattern('guarded')
  guarded() {
    return ++this.changes;
  }

  @ReadOnly()
  @MessagePattern('read')
  read() {
    return { user: user.getStore(), changes: this.changes };
  }

  @ReadOnly()
  @UseGuards(hasUser)
  @MessagePattern('guardedRead')
  guardedRead() {
    return this.changes;
  }

  @MessagePattern('items')
  async *items() {
    try {
      yield user.getStore();
      await nextTick();
      yield user.getStore();
    } finally {
      see('finally');
    }
  }

  @MessagePattern('relay')
  relay(@Payload() name: string): Promise<unknown> {
    return this.registry.call(name, 'all');
  }

  @MessagePattern('changeAndCast')
  changeAndCast(@Payload() name: string) {
    this.changes++;
    this.registry.cast(name, 'note', 'buffered');
    user.run('impersonated', () => this.registry.cast(name, 'note', 'replaced'));
  }

  @MessagePattern('checkpoint')
  async checkpoint(@Ctx() { worker }: SwarmContext) {
    this.changes++;
    await worker.save();
  }

  @MessagePattern('remind')
  remind(@Ctx() { worker }: SwarmContext) {
    worker.remind('note', { inMs: 0 }, 'reminder');
  }

  @MessagePattern('hold')
  async hold() {
    see('hold');
    await gate.promise;
  }

  @MessagePattern('rename')
  rename() {
    const current = user.getStore() as { name: string };
    current.name += '!';
    return current.name;
  }

  @MessagePattern('enter')
  enter() {
    user.enterWith('entered');
  }

  @MessagePattern('lazy')
  lazy(): unknown {
    // oxlint-disable-next-line unicorn/no-thenable
    return { then: (resolve: (value: unknown) => void) => resolve(user.getStore()) };
  }
}

async function start(nodes: number, options: SwarmModuleOptions = { propagate: { user, locale } }) {
  const started = await startCluster(nodes, [Desk], { callTimeoutMs: PATIENCE_MS, ...options });
  const deskOn = (node: number) => started.registry(0).register(started.nameOn(node), Desk);
  return { ...started, deskOn, groups: started.cluster.app(0).get(SwarmGroups, { strict: false }) };
}

describe.each([
  ['local', 0],
  ['remote', 1],
])('a %s worker', (_, node) => {
  it('gets the context of calls, casts, streams, and group messages, and nothing else', async () => {
    const { deskOn, groups } = await start(2);
    const [desk, other] = [await deskOn(node), await deskOn(1 - node)];
    await groups.join('desks', desk);
    const all = ['ada', 'en', undefined];

    const send = async () => {
      expect(await desk.call('all')).toEqual(all);
      expect(await desk.call('all', undefined, { signal: new AbortController().signal })).toEqual(all);
      expect(await desk.call('relay', other.name)).toEqual(all);
      expect(await groups.multiCall('desks', 'all')).toEqual([all]);
      expect(await desk.call('read')).toMatchObject({ user: 'ada' });
      expect(await desk.call('lazy')).toBe('ada');
      expect(await collect(desk.stream('items'))).toEqual(['ada', 'ada']);
      desk.cast('note', 'cast');
      groups.publish('desks', 'note', 'publish');
    };
    await transaction.run('open', () => locale.run('en', () => user.run('ada', send)));

    expect(await desk.call('all')).toEqual([undefined, undefined, undefined]);
    await eventually(() =>
      expect(['finally', 'cast', 'publish'].map(seenIn)).toEqual([['ada'], ['ada'], ['ada']]),
    );
  });

  it('runs guards in the context, also for a repeated idempotency key', async () => {
    const desk = await (await start(2)).deskOn(node);
    const call = () => desk.call('guarded', undefined, { idempotencyKey: 'once' });
    expect([await user.run('ada', call), await user.run('ada', call)]).toEqual([1, 1]);
    await expect(call()).rejects.toThrow('Forbidden');
  });

  it('gets its own copy of each value, and none that is invalid', async () => {
    const { deskOn, groups } = await start(2);
    const desk = await deskOn(node);
    const ada = { name: 'ada', since: new Date(0) };
    expect(await user.run(ada, () => desk.call('rename'))).toBe('ada!');
    expect(await user.run(ada, () => desk.call('read'))).toMatchObject({ user: { ...ada, name: 'ada' } });
    for (const falsy of [null, 0, '', false])
      expect(await user.run(falsy, () => desk.call('read'))).toMatchObject({ user: falsy });

    for (const [value, error, text] of [
      [{ logOut() {} }, UnserializableError, 'context.user.logOut'],
      ['x'.repeat(8 * 1024), PayloadTooLargeError, 'context'],
    ] as const)
      await user.run(value, async () => {
        await expect(desk.call('note', 'invalid')).rejects.toThrow(error);
        await expect(groups.multiCall('desks', 'note', 'invalid')).rejects.toThrow(error);
        await expect(collect(desk.stream('note', 'invalid'))).rejects.toThrow(error);
        expect(() => desk.cast('note', 'invalid')).toThrow(text);
        expect(() => groups.publish('desks', 'note', 'invalid')).toThrow(error);
      });
    await user.run('x'.repeat(8_000), () => desk.call('note', 'large'));
    expect([seenIn('invalid').length, seenIn('large').length]).toEqual([0, 1]);
  });
});

it('sends a cast that waits for a save with the context in which it was made', async () => {
  const { deskOn } = await start(2);
  const [desk, other] = [await deskOn(0), await deskOn(1)];
  const users = ['ada', 'bob', undefined, 'eve'];
  await Promise.all(users.map((name) => user.run(name, () => desk.call('changeAndCast', other.name))));
  await other.call('all');
  expect(seenIn('buffered')).toEqual(users);
  expect(seenIn('replaced')).toEqual(users.map(() => 'impersonated'));
});

it('keeps the context in a retry, and in messages that are queued during a move', async () => {
  const { cluster, deskOn, swarm } = await start(3);
  const [crashing, moving] = [await deskOn(1), await deskOn(2)];
  const retried = user.run('ada', () => crashing.call('hold', undefined, { timeoutMs: 60_000 }));
  await eventually(() => expect(seenIn('hold')).toEqual(['ada']));
  await cluster.kill(1);
  await eventually(() => expect(seenIn('hold')).toEqual(['ada', 'ada']));
  gate.resolve();
  await retried;
  await cluster.settled();

  gate = promiseWithResolvers<void>();
  moving.cast('hold');
  const queued = user.run('bob', () => moving.call('relay', crashing.name, { timeoutMs: 60_000 }));
  await eventually(() => expect(seenIn('hold')).toHaveLength(3));
  const stopped = cluster.stop(2);
  await eventually(() => expect(swarm(0).ownerOf(moving.name)).toBe(swarm(0).self.id));
  gate.resolve();
  expect(await queued).toEqual(['bob', undefined, undefined]);
  await stopped;
});

it('leaves the context empty in lifecycle methods and reminders, even if a request booted the node', async () => {
  await user.run('ada', async () => {
    const { registry } = await start(1);
    const desk = registry(0).ref('desk', Desk);
    await desk.call('remind');
    await eventually(() => expect(seenIn('reminder')).toHaveLength(1));
    await user.run(undefined, () => desk.call('note', 'anonymous'));
    await registry(0).unregister('desk');
  });
  await eventually(() => expect(seenIn('die')).toHaveLength(1));
  expect(seen).toEqual(['start', 'reminder', 'anonymous', 'die'].map((where) => [where, undefined]));
});

it("leaves the context empty in subscriptions, even if a handler's save() triggers them", async () => {
  const desk = await (await start(1)).deskOn(0);
  await user.run('ada', async () => {
    const live = watch(desk.live('read'));
    await eventually(() => expect(live.items).toHaveLength(1));
    await desk.call('checkpoint');
    await eventually(() => expect(live.items).toHaveLength(2));
    live.stop();
    expect(live.items).toEqual([0, 1].map((changes) => ({ user: undefined, changes })));
    const snapshot = await firstValueFrom(desk.feed('news', { snapshot: 'read' }));
    expect(snapshot.data).toEqual({ user: undefined, changes: 1 });
    await expect(firstValueFrom(desk.live('guardedRead'))).rejects.toThrow('Forbidden');
  });
});

it("keeps a handler's enterWith() from reaching later messages", async () => {
  const desk = await (await start(1)).deskOn(0);
  desk.cast('enter');
  desk.cast('note', 'later');
  await desk.call('note', 'later');
  expect(seenIn('later')).toEqual([undefined, undefined]);
});

it.each([{}, { propagate: {} }])('sends no envelope with the options %j', async (options) => {
  const { cluster, deskOn } = await start(1, options);
  const desk = await deskOn(0);
  const { kernel, propagator } = cluster.app(0).get(KernelHolder, { strict: false });
  const call = vi.spyOn(kernel, 'call');
  expect(await user.run('ada', () => desk.call('read'))).toMatchObject({ user: undefined });
  expect(call.mock.calls.map(([, { envelope }]) => envelope)).toEqual([undefined]);
  expect(propagator).toBeUndefined();
});

it.each([
  [{ propagate: user }, 'not a single storage'],
  [{ propagate: [user] }, 'must be an object of storages by key'],
  [{ propagate: new Map([['user', user]]) }, 'must be an object of storages by key'],
  [{ propagate: { user, cls: { run() {} } } }, '"cls" must have the methods getStore() and run()'],
  [{ propagate: { user: undefined } }, '"user" must have the methods'],
  [{ telemetry: true }, 'must be created with openTelemetry()'],
])('rejects invalid options (%#)', (options, problem) => {
  expect(optionProblems(options as never)).toEqual([expect.stringContaining(problem)]);
});
