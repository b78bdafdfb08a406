// One worker serves browsers, controllers that use `ref.as()`, and plain refs.
import {
  BadRequestException,
  ClassSerializerInterceptor,
  ConflictException,
  HttpException,
  Inject,
  NotFoundException,
  Scope,
  SerializeOptions,
  UseInterceptors,
} from '@nestjs/common';
import { APP_PIPE } from '@nestjs/core';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { firstValueFrom, Subject } from 'rxjs';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Grant } from '../../../lib/gateway/index.js';
import {
  Presence,
  ReadOnly,
  RemoteError,
  SwarmCluster,
  SwarmContext,
  SwarmFeed,
  type SwarmModuleOptions,
  SwarmOutput,
  SwarmPresence,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
  TaskOutput,
  UnserializableError,
  type WorkerRef,
  WorkerStartError,
} from '../../../lib/index.js';
import { Exclude, Expose } from '../../support/class-transformer.js';
import { eventually } from '../../support/eventually.js';
import { tenants } from './support/room.js';
import { collect, Site, User, watch } from './support/site.js';

class Person {
  @Exclude() hash = 'secret';
  @Expose({ groups: ['admin'] }) email = 'secret@example.com';
  constructor(readonly n: number) {}
}

class SoldOut extends ConflictException {}
const EXCEPTIONS = {
  exact: () => new ConflictException({ holder: new Person(0) }),
  subclass: () => new SoldOut(),
  status: () => new HttpException('taken', 409),
  namesake: () => Object.assign(new HttpException('taken', 409), { name: 'ConflictException' }),
};

@SwarmWorker()
class Show {
  @SwarmState() private sold = 0;
  @SwarmFeed() readonly buyers = new Subject<Person>();
  @SwarmOutput() readonly log = new TaskOutput<unknown>();
  @SwarmPresence() readonly people = new Presence<unknown>();

  constructor(@Inject(SwarmRegistry) private readonly swarm: SwarmRegistry) {}

  onWorkerStart({ name }: { name: string }) {
    if (name === 'canceled') throw new SoldOut();
  }

  @MessagePattern('buy')
  buy() {
    this.buyers.next(new Person(++this.sold));
    return new Person(this.sold);
  }

  @ReadOnly()
  @MessagePattern('last')
  last() {
    return new Person(this.sold);
  }

  @ReadOnly()
  @MessagePattern('all')
  async *all() {
    yield new Person(this.sold);
  }

  @UseInterceptors(ClassSerializerInterceptor)
  @SerializeOptions({ groups: ['admin'] })
  @MessagePattern('audit')
  audit() {
    return new Person(0);
  }

  @ReadOnly()
  @MessagePattern('echo')
  echo(@Payload() value: unknown) {
    return [value, this.sold];
  }

  @MessagePattern('ask')
  async ask(@Ctx() { caller }: SwarmContext): Promise<unknown> {
    const isRefused = await this.swarm
      .ref('other', Show)
      .call('last')
      .then(
        () => false,
        () => true,
      );
    return { caller, tenant: tenants.getStore(), isRefused };
  }

  @MessagePattern('write')
  write(@Payload() item: unknown) {
    this.log.open(item ?? new Person(0));
    this.log.close();
  }

  @MessagePattern('photo')
  photo() {
    return new Blob(['a']);
  }

  @MessagePattern('fail')
  fail(@Payload() how: keyof typeof EXCEPTIONS) {
    this.sold++;
    throw EXCEPTIONS[how]();
  }
}

const doublingPipe = {
  transform(value: unknown) {
    if (value === undefined) return value;
    if (typeof value !== 'number') throw new BadRequestException();
    return value * 2;
  },
};

async function start(isRemote = false, swarm: SwarmModuleOptions = {}) {
  const options = { swarm, module: { providers: [Show] } };
  const host = await Site.start({ ...options, beforeListen: (app) => app.useGlobalPipes(doublingPipe) });
  const site = isRemote
    ? await Site.start({ ...options, joins: host, swarm: { node: { hosting: false } } })
    : host;
  await site.app.get(SwarmCluster).ready({ nodes: isRemote ? 2 : 1 });
  const registry = site.app.get(SwarmRegistry);
  const ticket = (grant: Partial<Grant<Show>>) =>
    site.gateway.ticket('show', Show, { ...grant, create: true, caller: { id: 7 } }).ticket;
  const visit = (grant: Partial<Grant<Show>>) => new User(site, () => ticket(grant)).room;
  return { registry, show: registry.ref('show', Show), visit, logs: site.logs };
}

function follow(ref: WorkerRef<Show>) {
  const [results, events]: [unknown[], unknown[]] = [[], []];
  const subscription = ref.live('last').subscribe((item) => results.push(item));
  subscription.add(ref.feed('buyers', { snapshot: 'last' }).subscribe((item) => events.push(item)));
  onTestFinished(() => subscription.unsubscribe());
  return { results, events };
}

describe.each([false, true])('with the worker on another node: %s', (isRemote) => {
  it('hides fields in replies, repeats, items, and exceptions', async () => {
    const { registry, show, visit } = await start(isRemote);
    const ada = show.as({ id: 'ada' });
    const page = visit({ call: ['buy', 'last'], stream: ['all'] });
    for (const _ of ['first', 'repeat'])
      expect(await ada.call('buy', undefined, { idempotencyKey: 'a' })).toEqual({ n: 1 });
    expect(await page.call('buy')).toEqual({ n: 2 });
    for (const reply of [ada.call('last'), registry.call(ada, 'last'), page.call('last')])
      expect(await reply).toEqual({ n: 2 });
    for (const items of [ada.stream('all'), ada.stream('last'), page.stream('all')])
      expect(await collect(items)).toEqual([{ n: 2 }]);
    await expect(ada.call('fail', 'exact')).rejects.toHaveProperty('response', { holder: { n: 0 } });
    expect(await ada.call('audit')).toEqual({ n: 0, email: 'secret@example.com' });
  });

  it('refuses an entity in a plain reply, a payload, or a caller, and undoes the message', async () => {
    const { show } = await start(isRemote);
    const refusal = 'a copy of Person would lose its class-transformer decorators';
    await expect(show.call('buy')).rejects.toThrow(refusal);
    await expect(show.call('buy', undefined, { idempotencyKey: 'a' })).rejects.toThrow(refusal);
    await expect(collect(show.stream('all'))).rejects.toThrow(refusal);
    await expect(show.call('echo', { buyer: new Person(1) })).rejects.toThrow(`data.buyer: ${refusal}`);
    expect(() => show.as(Object.assign(new Person(1), { id: 1 }))).toThrow(`caller: ${refusal}`);
    // Nobody gets a cast's result.
    await show.cast('buy');
    expect(await show.as({ id: 1 }).call('last')).toEqual({ n: 1 });
  });

  it("fails only a plain ref's subscription to an entity", async () => {
    const { show, visit } = await start(isRemote);
    const page = visit({ live: ['last'], feed: { buyers: 'last' } });
    const plain = collect(show.feed('buyers')).catch(String);
    const users = [
      follow(show.as({ id: 'ada' })),
      { results: watch(page.live('last')).items, events: watch(page.feed('buyers')).items },
    ];
    await eventually(() => expect(users.flatMap(Object.values).flat()).toHaveLength(4));
    await show.as({ id: 1 }).call('buy');
    const seen = (first: object, second: object) => ({
      results: [first, second],
      events: [
        { type: 'snapshot', data: first },
        { type: 'event', data: second },
      ],
    });
    for (const user of users) await eventually(() => expect(user).toEqual(seen({ n: 0 }, { n: 1 })));
    expect(await plain).toContain('a copy of Person');
    await expect(firstValueFrom(show.live('last'))).rejects.toThrow('a copy of Person');
  });

  it("runs global pipes only for browsers' payloads", async () => {
    const { show, visit } = await start(isRemote);
    const page = visit({ call: ['echo'], live: ['echo'], stream: ['echo'] });
    await expect(page.call('echo', '1')).rejects.toMatchObject({ status: 400 });
    expect(await collect(page.stream('echo', 1))).toEqual([[2, 0]]);
    expect(await visit({ call: ['echo'], data: { echo: 4 } }).call('echo')).toEqual([8, 0]);
    for (const ref of [show, show.as({ id: 1 })]) expect(await ref.call('echo', 1)).toEqual([1, 0]);
    const { items } = watch(page.live('echo', 1));
    await eventually(() => expect(items).toEqual([[2, 0]]));
    expect(await firstValueFrom(show.as({ id: 1 }).live('echo', 1))).toEqual([1, 0]);
    await show.as({ id: 1 }).call('buy');
    await eventually(() => expect(items.at(-1)).toEqual([2, 1]));
  });

  it("fails a browser's seat that has data if the presence has no parse", async () => {
    const { visit, logs } = await start(isRemote);
    const page = visit({ presence: 'Eve' });
    const { items } = watch(page.members());
    expect(await page.enter('unchecked').ended).toMatchObject({ status: 500 });
    expect(logs.join()).toContain('the presence of Show has no parse function');
    const seat = page.enter(null);
    await eventually(() => expect(items.at(-1)).toMatchObject([{ user: 'Eve', data: null }]));
    seat.update('unchecked');
    expect(await seat.ended).toMatchObject({ status: 500 });
    await eventually(() => expect(items.at(-1)).toEqual([]));
    expect(JSON.stringify(items)).not.toContain('unchecked');
  });

  it("makes an error an instance of its exception's built-in class", async () => {
    const { registry, show } = await start(isRemote);
    const classesOf = (error: unknown) =>
      [RemoteError, WorkerStartError, HttpException, ConflictException, NotFoundException].filter(
        (cls) => error instanceof cls,
      );
    const fail = (how: keyof typeof EXCEPTIONS) =>
      show.call('fail', how, { idempotencyKey: how }).catch(classesOf);
    for (const how of ['exact', 'subclass', 'subclass'] as const)
      expect(await fail(how)).toEqual([RemoteError, HttpException, ConflictException]);
    for (const how of ['status', 'namesake'] as const)
      expect(await fail(how)).toEqual([RemoteError, HttpException]);
    expect(await registry.register('canceled', Show).catch(classesOf)).toEqual([
      WorkerStartError,
      HttpException,
      ConflictException,
    ]);
  });
});

it("hides members' fields", async () => {
  const { show, visit } = await start();
  const page = visit({ presence: new Person(1) });
  const { items } = watch(page.members());
  show.as({ id: 2 }).enter(new Person(2), new Person(3)).update(new Person(4));
  await eventually(() => expect(items.at(-1)).toMatchObject([{ user: { n: 2 }, data: { n: 4 } }]));
  page.enter(null);
  await eventually(() => expect(items.at(-1)?.[1]?.user).toEqual({ n: 1 }));
  expect(JSON.stringify(items)).not.toContain('secret');
});

it("doesn't expose a ref's address", async () => {
  const { show, visit } = await start();
  const ada = show.as({ id: 'ada' });
  const bare = { name: 'show', type: 'Show' };
  expect(await ada.call('echo', show)).toStrictEqual([bare, 0]);
  await show.call('write', show);
  expect(await collect(ada.follow('log'))).toStrictEqual([bare]);
  show.enter(show, null);
  const { items } = watch(visit({ presence: 'Ada' }).members());
  await eventually(() => expect(items.at(-1)?.[0]?.user).toStrictEqual(bare));
  expect((await firstValueFrom(ada.members()))[0]?.user).toStrictEqual(bare);
});

it('refuses a Blob, and an instance in an output', async () => {
  const { show, visit } = await start();
  await expect(show.as({ id: 1 }).call('photo')).rejects.toThrow(UnserializableError);
  await expect(async () => visit({ call: ['echo'] }).call('echo', new Blob(['a']))).rejects.toThrow('Blob');
  await expect(show.call('write', null)).rejects.toThrow('instance of Person');
});

it("runs global pipes once for a browser's payload with inheritAppConfig", async () => {
  const { visit } = await start(false, { inheritAppConfig: true });
  expect(await visit({ call: ['echo'] }).call('echo', 1)).toEqual([2, 0]);
});

describe('a request-scoped global pipe', () => {
  class TenantPipe {
    transform = (value: unknown) => value;
  }
  const module = { providers: [{ provide: APP_PIPE, useClass: TenantPipe, scope: Scope.REQUEST }] };

  it("fails a gateway's startup", async () => {
    await expect(Site.start({ module })).rejects.toMatchObject({
      faults: [expect.stringContaining('TenantPipe is request-scoped')],
    });
  });

  it("fails only browsers' messages on a host without a gateway", async () => {
    const host = await Site.start({ module, hasGateway: false });
    const site = await Site.start({ joins: host, swarm: { node: { hosting: false } } });
    await site.app.get(SwarmCluster).ready({ nodes: 2 });
    await expect(new User(site).room.call('echo', 1)).rejects.toMatchObject({ status: 500 });
    expect(site.logs.join()).toContain('TenantPipe is request-scoped');
    expect(await site.room.call('echo', 1)).toBe(1);
  });
});

describe('ref.as()', () => {
  it("sends the caller and the current context, but a handler's own calls stay plain", async () => {
    const { show, visit } = await start();
    const ref = show.as({ id: 7 });
    const reply = { caller: { id: '7' }, isRefused: true };
    expect(await tenants.run('acme', () => ref.call('ask'))).toEqual({ ...reply, tenant: 'acme' });
    expect(await visit({ call: ['ask'] }).call('ask')).toEqual(reply);
    for (const id of ['', NaN, 2 ** 53, undefined]) expect(() => show.as({ id } as never)).toThrow(TypeError);
  });

  it("keeps users' keys apart", async () => {
    const { show } = await start();
    const numbers = [];
    for (const ref of [show.as({ id: 6 }), show.as({ id: 7 }), show.as({ id: 8 }), show.as({ id: '7' })])
      numbers.push((await ref.call('buy', undefined, { idempotencyKey: 'a' })).n);
    expect(numbers).toEqual([1, 2, 3, 2]);
    expect(await show.call('ask', undefined, { idempotencyKey: 'a' })).toEqual({ isRefused: true });
  });
});

describe('with DTOs and the serializer', () => {
  class Dto {}
  class Account {
    hash = 'secret';
    get id() {
      return 1;
    }
    toJSON() {
      return { id: this.id };
    }
  }

  @SwarmWorker()
  class Desk {
    @SwarmPresence() readonly people = new Presence({ parse: () => new Person(1) });

    @MessagePattern('typed')
    typed(@Payload() dto: Dto) {
      return dto;
    }

    @MessagePattern('raw')
    raw(@Payload() value: unknown) {
      return value;
    }

    @UseInterceptors(ClassSerializerInterceptor)
    @MessagePattern('owner')
    async owner() {
      return Object.assign(new Person(1), { accounts: [new Account()] });
    }

    @MessagePattern('fail')
    fail() {
      throw new ConflictException({ message: 'taken', holder: new Person(1), tag: Symbol('tag') });
    }
  }

  async function open(inheritAppConfig = false) {
    const site = await Site.start({
      swarm: { inheritAppConfig },
      module: { providers: [Desk] },
      beforeListen: (app) => app.useGlobalPipes({ transform: (value) => value }),
    });
    const grant = {
      caller: { id: 1 },
      create: true,
      call: ['typed', 'raw', 'owner', 'fail'],
      presence: 'Ada',
    } as const;
    return new User(site, () => site.gateway.ticket('desk', Desk, grant).ticket).room;
  }

  it('hides parsed data after a move', async () => {
    const module = { providers: [Desk] };
    const first = await Site.start({ module });
    const site = await Site.start({ module, joins: first, swarm: { node: { hosting: false } } });
    const grant = { caller: { id: 1 }, create: true, presence: 'Ada' };
    const { room } = new User(site, () => site.gateway.ticket('desk', Desk, grant).ticket);
    const { items } = watch(room.members());
    room.enter({});
    await eventually(() => expect(items.at(-1)).toHaveLength(1));
    await Site.start({ module, joins: first });
    await first.close();
    // The node repeats its first member to the new host before it sends this one.
    room.enter({});
    await eventually(() => expect(items.at(-1)).toHaveLength(2));
    expect(JSON.stringify(items)).not.toContain('secret');
  });

  it.each([false, true])('gives pipes only JSON for a class, with inheritAppConfig %s', async (inherits) => {
    const page = await open(inherits);
    expect(await page.call('typed', { at: new Date(0) })).toEqual({ at: new Date(0).toJSON() });
    for (const value of [Uint8Array.of(1), new Map([[1, 2]]), new Set([1]), 1n, NaN]) {
      await expect(page.call('typed', { items: [value] })).rejects.toMatchObject({
        status: 400,
        message: expect.stringContaining('payload.items[0]'),
      });
      expect(await page.call('raw', value)).toEqual(value);
    }
  });

  it('hides fields behind the interceptor, in an unserializable exception, and in parsed data', async () => {
    const page = await open();
    expect(await page.call('owner')).toEqual({ n: 1, accounts: [{ id: 1 }] });
    await expect(page.call('fail')).rejects.toHaveProperty('body', { statusCode: 409, message: 'taken' });
    const { items } = watch(page.members());
    page.enter({});
    await eventually(() => expect(items.at(-1)?.[0]?.data).toEqual({ n: 1 }));
  });
});
