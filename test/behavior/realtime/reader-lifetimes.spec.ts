// How streams and subscriptions stay independent of each other, and how they end.
import { setImmediate as nextTick } from 'node:timers/promises';
import { type CallHandler, ForbiddenException, UseInterceptors } from '@nestjs/common';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { defer, firstValueFrom, NEVER, type Observable, of, repeat, retry, startWith } from 'rxjs';
import { Subject, takeUntil, throwError } from 'rxjs';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { ReadOnly, SwarmFeed, SwarmRegistry, SwarmState, SwarmWorker } from '../../../lib/index.js';
import { createTestWorker } from '../../../lib/testing/index.js';
import { eventually } from '../../support/eventually.js';
import { withTimeStopped } from '../../support/stopped-time.js';
import { collect, startCluster, watch } from '../support/readers.js';

let story: string[];
const enough = new Subject<void>();
beforeEach(() => {
  story = [];
});

@SwarmWorker({ mailboxLimit: 4 })
class Room {
  @SwarmState() history: Array<{ text: string }> = [];
  @SwarmFeed() readonly lines = new Subject<{ text: string }>();

  constructor(private readonly swarm: SwarmRegistry) {}

  onWorkerStart(_: unknown, source?: 'ended') {
    if (source) throwError(() => new Error('no archive')).subscribe(this.lines);
  }

  @MessagePattern('say')
  say(@Payload() text: string) {
    this.history.push({ text });
    this.lines.next({ text });
  }

  @MessagePattern('forward')
  forward() {
    of({ text: 'forwarded' }).subscribe(this.lines);
    for (const text of ['first', 'second'])
      throwError(() => new Error(`${text} outage`)).subscribe(this.lines);
  }

  @ReadOnly()
  @MessagePattern('recent')
  recent(@Payload() user?: string) {
    if (user === 'stranger') throw new ForbiddenException();
    return this.history;
  }

  @ReadOnly()
  @MessagePattern('tail')
  tail() {
    return NEVER.pipe(startWith('first'));
  }

  @MessagePattern('relay')
  async *relay(@Payload() kind: 'feed' | 'stream' | 'forever'): AsyncGenerator<unknown> {
    const other = this.swarm.ref('other', Room);
    try {
      for (;;) {
        yield* wrapped(kind === 'stream' ? other.stream('tail') : other.feed('lines'));
        if (kind !== 'forever') return;
      }
    } finally {
      story.push('finally');
    }
  }

  @UseInterceptors({ intercept: (_, next: CallHandler) => next.handle().pipe(takeUntil(enough)) })
  @MessagePattern('intercepted')
  async *intercepted() {
    yield* this.relay('feed');
  }

  @MessagePattern('leak')
  async *leak() {
    const other = this.swarm.ref('other', Room);
    other.live('recent').subscribe();
    yield await other.feed('lines')[Symbol.asyncIterator]().next();
  }

  @MessagePattern('follow')
  follow() {
    const attempts = defer(() => (story.push('subscribed'), this.swarm.ref('other', Room).live('recent')));
    attempts.pipe(repeat(3)).subscribe({ complete: () => story.push('completed') });
  }
}

/** Like any generator, this can't return while it's waiting for an item. */
async function* wrapped(source: AsyncIterable<unknown>) {
  for await (const item of source) yield item;
}

async function start() {
  const test = await startCluster(1, [Room]);
  return { ...test, room: test.registry(0).ref('room', Room) };
}

describe('the end of a request', () => {
  /** Retries a failing source three times, and returns the number of different ticks in which it subscribed. */
  async function ticksOfAttempts(source: Observable<unknown>): Promise<number> {
    const ticks = new Set<number>();
    let tick = 0;
    const seen = watch(defer(() => (ticks.add(tick), source)).pipe(retry(3)));
    for (; seen.end === undefined; tick++) await nextTick();
    return ticks.size;
  }

  it('arrives in a later tick, whatever the cause', async () => {
    const { room, registry, cluster } = await start();
    const signal = AbortSignal.abort();
    const ticks = [
      await ticksOfAttempts(room.live('recent', undefined, { signal })),
      await ticksOfAttempts(room.feed('' as 'lines')),
      await ticksOfAttempts(registry(0).existing('nobody', Room).stream('tail')),
    ];
    await cluster.stop(0);
    ticks.push(await ticksOfAttempts(room.live('recent')), await ticksOfAttempts(room.stream('tail')));
    expect(ticks).toEqual([4, 4, 4, 4, 4]);
  });

  it("doesn't let a stopped worker subscribe in a tight loop", async () => {
    const { room, registry, allClosed } = await start();
    await room.call('follow');
    await withTimeStopped(async () => {
      await registry(0).unregister('room');
      await eventually(() => expect(story).toEqual(['subscribed', 'subscribed']));
    });
    await eventually(() => expect(story.at(-1)).toBe('completed'));
    await allClosed(0);
  });
});

describe('a subscriber', () => {
  it('owns its snapshots, events, and live results', async () => {
    const { room } = await start();
    const feeds = [1, 2, 3].map(() => watch(room.feed('lines', { snapshot: 'recent' })));
    const queries = [1, 2, 3].map(() => watch(room.live('recent')));
    const values = () => [
      ...feeds.flatMap(({ items }) => items.map(({ data }) => data)),
      ...queries.flatMap(({ items }) => items),
    ];
    await eventually(() => expect(values()).toHaveLength(6));
    await room.call('say', 'a');
    await eventually(() => expect(values()).toHaveLength(12));
    expect(new Set(values()).size).toBe(12);
    expect(new Set(queries.map(({ items }) => items[1]?.[0])).size).toBe(3);
  });

  it("isn't delayed by rejected subscribers", async () => {
    const { room } = await start();
    const snapshotFor = (data: string) => room.feed('lines', { snapshot: 'recent', data });
    const owner = watch(snapshotFor('owner'));
    await eventually(() => expect(owner.items).toHaveLength(1));
    await expect(firstValueFrom(snapshotFor('stranger'))).rejects.toThrow('Forbidden');
    // A backoff would never end.
    await withTimeStopped(async () => {
      const member = watch(snapshotFor('member'));
      await eventually(() => expect(member.items).toHaveLength(1));
    });
  });
});

describe('a feed', () => {
  const texts = ({ items }: { items: Array<{ data: unknown }> }) =>
    items.slice(1).map(({ data }) => (data as { text: string }).text);

  it.each([undefined, 'ended' as const])(
    'outlives its sources, and logs their errors: %s',
    async (source) => {
      const { registry, errors } = await start();
      const room = await registry(0).register('room', Room, source);
      const feed = watch(room.feed('lines'));
      await eventually(() => expect(feed.items).toHaveLength(1));
      await room.call('forward');
      await room.call('say', 'later');
      await eventually(() => expect(texts(feed)).toEqual(['forwarded', 'later']));
      const expected = [...(source ? ['no archive'] : []), 'first outage', 'second outage'];
      expect(errors).toEqual(expected.map((text) => expect.stringContaining(text)));
    },
  );

  it('can be completed once its worker has stopped', async () => {
    const room = await createTestWorker(Room);
    const { lines } = room.instance!;
    await room.close();
    const seen = watch(lines);
    lines.complete();
    expect(seen.end).toBe('completed');
  });
});

describe('an iterator that a streaming handler opens', () => {
  it.each(['feed', 'stream', 'forever'] as const)('ends when the stream is canceled: %s', async (kind) => {
    const { room, allClosed, errors } = await start();
    await firstValueFrom(room.stream('relay', kind));
    await room.call('say', 'the worker is free');
    expect([story, errors]).toEqual([['finally'], []]);
    await allClosed(0);
  });

  it('ends when an interceptor cuts the stream short', async () => {
    const { room, allClosed } = await start();
    const seen = watch(room.stream('intercepted'));
    await eventually(() => expect(seen.items).toHaveLength(1));
    enough.next();
    await eventually(() => expect([seen.end, story]).toEqual(['completed', ['finally']]));
    await allClosed(0);
  });

  it('ends when the stream completes, unlike an Observable subscription', async () => {
    const { room, swarm } = await start();
    await collect(room.stream('leak'));
    await eventually(() => expect(swarm(0).inspect().streams).toEqual({ readers: 1, channels: 1 }));
  });
});

describe('a read-only stream', () => {
  it('leaves the slots for reads to others', async () => {
    const { room } = await start();
    for (let count = 0; count < 6; count++) await room.stream('tail')[Symbol.asyncIterator]().next();
    expect([await room.call('recent'), await firstValueFrom(room.live('recent'))]).toEqual([[], []]);
  });

  it('keeps its worker awake', async () => {
    @SwarmWorker({ idleMs: 60_000 })
    class Sleeper extends Room {}
    const room = await createTestWorker(Sleeper);
    onTestFinished(() => room.close());
    const tail = watch(room.ref.stream('tail'));
    await eventually(() => expect(tail.items).toHaveLength(1));
    await room.advance(200_000);
    expect(room.instance).toBeDefined();
    tail.stop();
    await room.advance(200_000);
    expect(room.instance).toBeUndefined();
  });
});
