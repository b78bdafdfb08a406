// How a node saves the entries of collections to a store, and loads them again.
import type { LoggerService, Type } from '@nestjs/common';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  OnHandoff,
  restart,
  SwarmCluster,
  SwarmList,
  SwarmMap,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
} from '../../../lib/index.js';
import { SwarmTestCluster } from '../../../lib/testing/index.js';
import { PATIENT } from '../../e2e/support/patience.js';
import { TappedStore } from '../support/tapped-store.js';

const MINUTE = 60_000;
const SOON = { interval: 1, timeout: 30_000 };

@SwarmWorker({ type: 'Room', idleMs: MINUTE, expireAfterMs: 60 * MINUTE })
class Room {
  @SwarmState() private readonly lines = new SwarmList<unknown>();
  @SwarmState() private readonly topics = new SwarmMap<string | number, string>();

  @MessagePattern('post')
  post(@Payload() lines: unknown[]): void {
    for (const line of lines) this.lines.push(line);
  }

  @MessagePattern('pop')
  pop(): void {
    this.lines.pop();
  }

  @MessagePattern('name')
  name(@Payload() [key, topic]: [string | number, string]): void {
    this.topics.set(key, topic);
  }

  @MessagePattern('show')
  show(): { lines: unknown[]; topics: unknown[] } {
    return { lines: [...this.lines], topics: [...this.topics] };
  }
}

/** Changes its state after it was paused for a move. */
@SwarmWorker({ type: 'Room', idleMs: MINUTE })
class LeavingRoom extends Room {
  @OnHandoff('begin')
  begin() {
    this.pop();
    this.post(['left']);
    return restart();
  }
}

/** The same class without collections. */
@SwarmWorker({ type: 'Room', idleMs: MINUTE })
class PlainRoom {
  @SwarmState() private readonly lines: unknown[] = [];
  @SwarmState() private readonly topics = new Map<string | number, string>();

  @MessagePattern('show')
  show(): unknown {
    return { lines: this.lines, topics: [...this.topics] };
  }
}

async function boot({ store = new TappedStore(), nodes = 1, worker = Room as Type<object> } = {}) {
  const warnings: string[] = [];
  const logger: LoggerService = { log() {}, error() {}, warn: (message: string) => warnings.push(message) };
  const cluster = await SwarmTestCluster.create({
    nodes,
    logger,
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot({ ...options, ...PATIENT, store: store.backend })],
      providers: [worker],
    }),
  });
  onTestFinished(() => cluster.close());
  // With several nodes, the room runs on the first one, and the last one calls it.
  const first = cluster.app(0).get(SwarmCluster);
  let name = 'room';
  while (first.ownerOf(name, 'Room') !== first.self.id) name += '+';
  const registry = cluster.app(nodes - 1).get(SwarmRegistry);
  const room = registry.ref(name, 'Room');
  const sleep = async () => {
    await cluster.advance(2 * MINUTE);
    expect(await registry.list('Room')).toMatchObject({ items: [{ name, sleeping: true }] });
  };
  const lines = async () => ((await room.call('show')) as ReturnType<Room['show']>).lines;
  return {
    ...{ store, cluster, registry, room, warnings, sleep, lines },
    row: () => store.rows.get(name)!,
    post: (...posted: unknown[]) => room.call('post', posted),
    linesAfterSleep: () => sleep().then(lines),
  };
}

const numbers = (count: number) => Array.from({ length: count }, (_, at) => at);

describe('saving', () => {
  it('writes only the entries that changed, also after a wake-up', async () => {
    const { store, room, post, sleep, row } = await boot();
    await post('a', 'b', 'c');
    await sleep();
    store.saves.length = 0;
    await room.call('name', [7, 'seven']);
    await room.call('pop');
    expect(store.saves.map(({ entries }) => entries)).toEqual([
      {
        format: 2,
        replacesAll: false,
        written: [{ id: 4, field: 'topics', key: '7', value: '"seven"' }],
        deleted: [],
      },
      { format: 2, replacesAll: false, written: [], deleted: [3] },
    ]);
    expect(row()).toMatchObject({ format: 2, entries: { size: 3 } });
  });

  it('deletes an entry that a save with a lost reply has inserted', async () => {
    const { store, room, post, linesAfterSleep } = await boot();
    await post('a');
    store.isFailing = true;
    const calls = [post('b')];
    await vi.waitUntil(() => store.late.length > 0, SOON);
    calls.push(room.call('pop'), post('c'));
    const { length } = store.late;
    // The second of these retries started after both calls were handled.
    await vi.waitUntil(() => store.late.length > length + 1, SOON);
    await store.late[0]!();
    store.saves.length = 0;
    store.isFailing = false;
    await Promise.all(calls);
    expect(store.saves).toMatchObject([
      { isDone: false },
      { isDone: true, entries: { replacesAll: false, deleted: [2] } },
    ]);
    expect(await linesAfterSleep()).toEqual(['a', 'c']);
  });

  it('writes only the row again if a save turns out to have committed', async () => {
    const { store, post, linesAfterSleep } = await boot();
    await post('a');
    store.saves.length = 0;
    store.lostReplies = 1;
    await post('b');
    await post('c');
    expect(store.saves).toMatchObject([
      { isDone: true },
      { isDone: false },
      // The first commit is visible, but only a granted write shows that it's durable.
      { isDone: true, entries: { replacesAll: false, written: [], deleted: [] } },
      { entries: { written: [{ value: '"c"' }] } },
    ]);
    expect(await linesAfterSleep()).toEqual(['a', 'b', 'c']);
  });

  it('ignores a save that arrives after its retry', async () => {
    const { store, room, post, linesAfterSleep } = await boot();
    await post('a');
    store.isFailing = true;
    const posted = post('b');
    await vi.waitUntil(() => store.late.length > 0, SOON);
    store.isFailing = false;
    await posted;
    await room.call('pop');
    await store.late[0]!();
    expect(await linesAfterSleep()).toEqual(['a']);
  });

  it.each([
    ['with its next change', ['a', 'c', 'd']],
    ['before it sleeps', ['a', 'c']],
  ])('replaces the entries of a restored backup %s', async (_, expected) => {
    const { store, room, post, linesAfterSleep } = await boot();
    await post('a', 'b');
    const restore = store.backUp();
    await room.call('pop');
    await post('c');
    restore();
    if (expected.includes('d')) await post('d');
    expect(await linesAfterSleep()).toEqual(expected);
  });

  it('replaces all entries if a backup from before its claim was restored', async () => {
    const { store, room, post, sleep, linesAfterSleep } = await boot();
    await post('a', 'b');
    await sleep();
    const restore = store.backUp();
    await room.call('pop');
    restore();
    await post('c');
    expect(await linesAfterSleep()).toEqual(['a', 'c']);
  });

  it('writes all entries again if its row is missing', async () => {
    const { store, post, linesAfterSleep } = await boot();
    await post('a', 'b');
    store.rows.clear();
    await post('c');
    expect(await linesAfterSleep()).toEqual(['a', 'b', 'c']);
  });

  it('gives a statement more time for its entries', async () => {
    const { store, post } = await boot();
    await post(...numbers(2_000));
    await post('one');
    expect(
      vi
        .mocked(store.backend.save)
        .mock.calls.slice(-2)
        .map(([, , timeoutMs]) => timeoutMs),
    ).toEqual([5_200, 5_000]);
  });

  it("saves the plain form, and warns once, if the store can't hold entries", async () => {
    const store = new TappedStore();
    vi.spyOn(store.backend, 'prepareEntries').mockRejectedValue(new Error('permission denied'));
    const { post, row, warnings, linesAfterSleep } = await boot({ store });
    await post('a');
    await post('b');
    expect(row()).toMatchObject({ format: 1, state: expect.stringContaining('"lines":["a","b"]') });
    expect(await linesAfterSleep()).toEqual(['a', 'b']);
    expect(warnings.filter((warning) => warning.includes('permission denied'))).toEqual([
      expect.stringContaining("can't hold the entries of collections"),
    ]);
  });
});

describe('if the store loses the entries of a running worker', () => {
  const values = ({ entries }: { entries?: Map<number, { value: string }> }) =>
    Array.from(entries!.values(), ({ value }) => JSON.parse(value) as unknown);

  it.each([
    ['post', ['a', 'b', 'c']],
    ['pop', ['a']],
  ])('writes them again before it acknowledges a %s', async (pattern, expected) => {
    const { room, post, row, warnings } = await boot();
    await post('a', 'b');
    row().entries!.clear();
    await room.call(pattern, ['c']);
    expect(values(row())).toEqual(expected);
    expect(warnings).toContainEqual(expect.stringContaining('were missing from the store'));
  });

  it('writes them again if the deletion has missed a concurrent save', async () => {
    const { post, row } = await boot();
    await post('a');
    await post('b');
    row().entries!.delete(1);
    await post('c');
    expect(values(row())).toEqual(['a', 'b', 'c']);
  });

  it('writes them again before it sleeps, even if it has only been read', async () => {
    const { store, post, row, linesAfterSleep } = await boot();
    await post('a', 'b');
    // The first sleep drops the call's record.
    await linesAfterSleep();
    store.saves.length = 0;
    await linesAfterSleep();
    expect(store.saves).toEqual([]);
    row().entries!.clear();
    expect(await linesAfterSleep()).toEqual(['a', 'b']);
  });

  it('also checks them if other statements are failing', async () => {
    const { store, cluster, registry, post, row, warnings } = await boot();
    await post('a', 'b');
    row().entries!.clear();
    vi.spyOn(store.backend, 'claim').mockRejectedValue(new Error('no such table'));
    await expect(registry.register('other', 'Room', undefined, { timeoutMs: 100 })).rejects.toThrow();
    await vi.waitUntil(() => warnings.some((warning) => warning.includes('is unavailable')), SOON);
    await cluster.stop(0);
    expect(values(row())).toEqual(['a', 'b']);
  });

  it('writes them again after a move', async () => {
    const { cluster, post, row } = await boot({ nodes: 2 });
    await post('a', 'b');
    row().entries!.clear();
    await cluster.stop(0);
    await expect.poll(() => values(row())).toEqual(['a', 'b']);
  });
});

describe('loading', () => {
  it('restores values, keys, and their order from several pages', async () => {
    const { store, room, post, sleep } = await boot();
    const lines = [undefined, null, new Date(1), Buffer.from('bytes'), '\0', ...numbers(5_200)];
    const topics = [
      ['b', '1'],
      [2, '2'],
      ['2', '3'],
      [NaN, '4'],
      ['\0', '5'],
    ];
    await post(...lines);
    for (const topic of topics) await room.call('name', topic);
    await sleep();
    const pages = vi.spyOn(store.backend, 'entries');
    expect(await room.call('show')).toEqual({ lines, topics });
    expect(pages).toHaveBeenCalledTimes(2);
  });

  it("doesn't start from entries that another activation changed during the load", async () => {
    const { store, post, sleep, lines, row, warnings } = await boot();
    await post(...numbers(600));
    await sleep();
    const { backend } = store;
    const entries = backend.entries.bind(backend);
    let hasRival = false;
    vi.spyOn(backend, 'entries').mockImplementation(async (cluster, request) => {
      if (request.cursor !== undefined && !hasRival) {
        hasRival = true;
        const rival = { name: request.name, fence: request.fence + 1, node: 'rival' };
        const written = [1, 600].map((id) => ({ id, field: 'lines', key: null, value: '"changed"' }));
        const { revision } = row();
        await backend.claim(cluster, [rival]);
        const changes = { format: 2, replacesAll: false, written, deleted: [] };
        await backend.save(cluster, [
          { ...rival, ifRevision: revision, revision: revision + 1, dueAt: null, entries: changes },
        ]);
      }
      return entries(cluster, request);
    });
    expect(await lines()).toEqual(['changed', ...numbers(599).slice(1), 'changed']);
    expect(warnings).toContainEqual(expect.stringContaining('while its entries were loading'));
  });

  it.each([
    [
      'lacks an entry',
      (entries: Map<number, object>) => entries.delete(2),
      'has 1 saved entries, but should have 2',
    ],
    ['lacks all entries', (entries: Map<number, object>) => entries.clear(), 'has 0 saved'],
    [
      'has an extra entry',
      (entries: Map<number, object>) => entries.set(0, { ...entries.get(1), id: 0 }),
      'has 3 saved',
    ],
    [
      'has a corrupt value',
      (entries: Map<number, object>) => entries.set(1, { ...entries.get(1), value: '{' }),
      'unknown type tag',
    ],
    [
      'has an invalid ID',
      (entries: Map<number, object>) => entries.set(1, { ...entries.get(1), id: 1.5 }),
      'invalid ID 1.5',
    ],
  ])('fails to start and changes nothing if the store %s', async (_, damage, reason) => {
    const { store, post, sleep, lines, row, warnings } = await boot();
    await post('a', 'b');
    await sleep();
    const restore = store.backUp();
    damage(row().entries!);
    store.saves.length = 0;
    const shown = lines();
    await vi.waitUntil(() => warnings.some((warning) => warning.includes(reason)), SOON);
    expect(store.saves).toEqual([]);
    restore();
    expect(await shown).toEqual(['a', 'b']);
  });

  it('accepts edited entries whose number matches the saved size', async () => {
    const { post, sleep, row, linesAfterSleep } = await boot();
    await post('a', 'b', 'c');
    await sleep();
    row().entries!.delete(1);
    row().entries!.set(2, { id: 2, field: 'lines', key: null, value: '{ "edited": true }' });
    row().state = row().state!.replace('"size":3', '"size":2');
    await post('d');
    expect(await linesAfterSleep()).toEqual([{ edited: true }, 'c', 'd']);
  });

  it('starts with empty collections if the state was set to null', async () => {
    const { post, sleep, row, linesAfterSleep } = await boot();
    await post('a', 'b', 'c');
    await sleep();
    row().state = null;
    await post('d');
    expect(await linesAfterSleep()).toEqual(['d']);
  });
});

describe('moving', () => {
  it('continues with single entries on the target', async () => {
    const { store, cluster, post, linesAfterSleep } = await boot({ nodes: 2 });
    await post('a', 'b');
    store.saves.length = 0;
    await cluster.stop(0);
    await post('c');
    expect(store.saves).toMatchObject([{ entries: { replacesAll: false, written: [{ value: '"c"' }] } }]);
    expect(await linesAfterSleep()).toEqual(['a', 'b', 'c']);
  });

  it('saves the last revision before the move', async () => {
    const { store, cluster, post, linesAfterSleep } = await boot({ nodes: 2, worker: LeavingRoom });
    await post('a', 'b');
    const { node } = store.saves.at(-1)!;
    await cluster.stop(0);
    expect(store.saves.at(-1)).toMatchObject({ node, entries: { replacesAll: false, deleted: [2] } });
    await post('c');
    expect(await linesAfterSleep()).toEqual(['a', 'left', 'c']);
  });

  it("moves a revision that can't be saved, and the target saves all of its entries", async () => {
    const { store, cluster, post, linesAfterSleep } = await boot({ nodes: 2, worker: LeavingRoom });
    await post('a', 'b');
    store.isFailing = true;
    await cluster.stop(0);
    store.saves.length = 0;
    store.isFailing = false;
    await post('c');
    await store.late[0]!();
    expect(store.saves[0]).toMatchObject({ entries: { replacesAll: true } });
    expect(await linesAfterSleep()).toEqual(['a', 'left', 'c']);
  });

  it('replaces all entries if the row is older than the state that moved', async () => {
    const { store, cluster, room, post, linesAfterSleep } = await boot({ nodes: 2 });
    await post('a', 'b');
    const restore = store.backUp();
    await room.call('pop');
    restore();
    await cluster.stop(0);
    await post('c');
    expect(await linesAfterSleep()).toEqual(['a', 'c']);
  });
});

it('converts a row in both directions when its worker wakes', async () => {
  const state = { lines: ['a', 'b'], topics: [[7, 'seven']] };
  const first = await boot();
  const { store } = first;
  await first.post(...state.lines);
  await first.room.call('name', state.topics[0]);
  await first.cluster.close();

  for (const [worker, format, size] of [
    [PlainRoom, 1, 0],
    [Room, 2, 3],
  ] as const) {
    const { room, row, cluster } = await boot({ store, worker });
    expect(await room.call('show')).toEqual(state);
    expect([row().format, row().entries?.size]).toEqual([format, size]);
    await cluster.close();
  }
});

it.each(['unregistered', 'expired'])("deletes a sleeping worker's entries when it's %s", async (how) => {
  const { store, cluster, registry, room, post, sleep, lines } = await boot();
  await post('a');
  await sleep();
  if (how === 'expired') await cluster.advance(61 * MINUTE);
  else expect(await registry.unregister(room)).toBe(true);
  expect(store.rows.size).toBe(0);
  expect(await lines()).toEqual([]);
});
