// A value in the state means the same before and after a move, or it's rejected.
import type { Type } from '@nestjs/common';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { describe, expect, it, onTestFinished } from 'vitest';
import { SwarmMap, SwarmState, SwarmWorker, type WorkerRef } from '../../../lib/index.js';
import { createTestWorker, type TestWorkerOptions } from '../../../lib/testing/index.js';

async function start<T extends object>(worker: Type<T>, options?: TestWorkerOptions) {
  const started = await createTestWorker(worker, options);
  onTestFinished(() => started.close());
  return started;
}

describe('an initial value', () => {
  const DEFAULTS = { theme: 'light', blocked: [] as string[] };

  class Settings {
    @SwarmState() settings = { ...DEFAULTS };

    @MessagePattern('block')
    block(@Payload() contact: string) {
      this.settings.blocked.push(contact);
      return this.settings.blocked;
    }
  }
  @SwarmWorker()
  class SavedSettings extends Settings {}
  @SwarmWorker({ durability: 'moves' })
  class MovedSettings extends Settings {}

  it.each([SavedSettings, MovedSettings])('shares nothing with other workers: %o', async (worker) => {
    const { ref, registry } = await start(worker);
    expect(await ref.call('block', 'ann')).toEqual(['ann']);
    expect(await registry.ref('other', worker).call('block', 'bob')).toEqual(['bob']);
    expect(DEFAULTS.blocked).toEqual([]);
  });

  it('is copied for a field that the saved state lacks', async () => {
    const { ref } = await start(SavedSettings, { state: {} });
    await ref.call('block', 'ann');
    expect(DEFAULTS.blocked).toEqual([]);
  });

  it('fails the start if it has a getter', async () => {
    @SwarmWorker({ durability: 'moves' })
    class Cart {
      @SwarmState() cart = {
        get total() {
          return 0;
        },
      };
    }
    await expect(start(Cart)).rejects.toThrow(
      /Cart\.cart\.total: is a getter.*move it to the worker's class/,
    );
  });
});

describe('an object in several places', () => {
  class Game {
    @SwarmState() players = [{ points: 0 }, { points: 0 }];
    @SwarmState() turn = this.players[0]!;
    @SwarmState() ready = new Set([this.turn]);

    @MessagePattern('add')
    add(@Payload() points: number) {
      this.turn.points += points;
      if (points < 0) throw new Error('no cheating');
      return [this.players.map((player) => player.points), this.ready.has(this.turn)];
    }

    @MessagePattern('pass')
    pass() {
      this.turn = this.players[1]!;
    }
  }
  @SwarmWorker()
  class Match extends Game {}

  it('stays one object through a restart', async () => {
    const match = await start(Match);
    expect(await match.ref.call('add', 5)).toEqual([[5, 0], true]);
    await match.restart();
    expect(await match.ref.call('add', 5)).toEqual([[10, 0], true]);
  });

  it('stays one object through a failed message', async () => {
    const { ref } = await start(Match);
    await expect(ref.call('add', -1)).rejects.toThrow('no cheating');
    expect(await ref.call('add', 5)).toEqual([[5, 0], true]);
  });

  it('is saved when only its places change', async () => {
    const match = await start(Match);
    await match.ref.call('pass');
    await match.restart();
    expect(await match.ref.call('add', 5)).toEqual([[0, 5], false]);
  });

  it('is one object in a migration, and after it', async () => {
    interface Old {
      seats: Array<{ points: number }>;
      players?: unknown;
    }
    const up = (state: Old) => {
      for (const seat of state.seats) seat.points *= 10;
      state.players = state.seats;
      Reflect.deleteProperty(state, 'seats');
    };
    @SwarmWorker({ migrations: [{ up }] })
    class Renamed extends Game {}
    const shared = [[['seats', 0], ['turn'], ['ready', 0]]];
    const player = () => ({ points: 1 });
    const state = { seats: [player()], turn: player(), ready: new Set([player()]), '@swarm.shared': shared };
    const { ref } = await start(Renamed, { state, version: 0 });
    expect(await ref.call('add', 5)).toEqual([[15], true]);
  });

  it.each([
    ['a place has another value', [[['players', 0], ['turn']]]],
    ['a place is gone', [[['players', 7], ['turn']]]],
    ['a place is inside the other', [[['players'], ['players', 0]]]],
    ['the paths are corrupt', [[null, ['__proto__'], ['players', 'length']], 1]],
  ])('leaves the values alone if %s', async (_, shared) => {
    const state = {
      players: [{ points: 1 }],
      turn: { points: 2 },
      ready: new Set(),
      '@swarm.shared': shared,
    };
    const match = await start(Match, { state });
    expect(await match.ref.call('add', 5)).toEqual([[1], false]);
    expect(match.instance?.turn).toEqual({ points: 7 });
  });
});

it('keeps an object without a prototype, in which any word can be counted', async () => {
  @SwarmWorker()
  class Words {
    @SwarmState() counts = { all: Object.create(null) as Record<string, number> };

    @MessagePattern()
    count(word: string) {
      return (this.counts.all[word] = (this.counts.all[word] ?? 0) + 1);
    }
  }
  const words = await start(Words);
  expect(await words.ref.call('count', 'constructor')).toBe(1);
  await words.restart();
  expect(await words.ref.call('count', 'toString')).toBe(1);
});

describe('a handler', () => {
  @SwarmWorker()
  class Topic {
    @SwarmState() value: unknown = null;
    @SwarmState() readonly entries = new SwarmMap<string, unknown>();

    @MessagePattern('keep')
    keep(@Payload() value: unknown) {
      this.value = value;
    }

    @MessagePattern('keepEntry')
    keepEntry(@Payload() value: unknown) {
      this.entries.set('key', value);
    }

    @MessagePattern('keepGetter')
    keepGetter(@Payload() asEntry: boolean) {
      const value = {
        get total() {
          return 1;
        },
      };
      return asEntry ? this.keepEntry([value]) : this.keep([value]);
    }

    @MessagePattern('read')
    read() {
      return [this.value, this.entries.get('key')];
    }
  }

  it("can't keep a getter", async () => {
    const { ref } = await start(Topic);
    await expect(ref.call('keepGetter', false)).rejects.toThrow('Topic.value[0].total: is a getter');
    await expect(ref.call('keepGetter', true)).rejects.toThrow('Topic.entries[…][0].total: is a getter');
    expect(await ref.call('read')).toEqual([null, undefined]);
  });

  it.each([
    ['a Set', (ref: WorkerRef) => new Set([ref]), 'values()[0]'],
    ["a Map's keys", (ref: WorkerRef) => new Map([[ref, 1]]), 'keys()[0]'],
  ])("can't keep a ref in %s", async (_, make, path) => {
    const { ref } = await start(Topic);
    for (const pattern of ['keep', 'keepEntry'] as const)
      await expect(ref.call(pattern, make(ref))).rejects.toThrow(`.${path}: is a ref`);
    expect(await ref.call('read')).toEqual([null, undefined]);
  });

  it("can keep a ref in an array, or among a Map's values", async () => {
    const topic = await start(Topic);
    await topic.ref.call('keep', [topic.ref, new Map([['a', topic.ref]])]);
    await topic.restart();
    const [first, map] = topic.instance!.value as [WorkerRef, Map<string, WorkerRef>];
    expect([first.name, map.get('a')!.name]).toEqual([topic.ref.name, topic.ref.name]);
  });

  it('can keep the keys constructor and prototype, which pollute nothing', async () => {
    const topic = await start(Topic);
    const value = { constructor: { prototype: { isPolluted: true } }, prototype: true };
    await topic.ref.call('keep', value);
    await topic.ref.call('keepEntry', value);
    await topic.restart();
    expect(JSON.stringify(await topic.ref.call('read'))).toBe(JSON.stringify([value, value]));
    expect('isPolluted' in {}).toBe(false);
    await expect(topic.ref.call('keep', JSON.parse('{"__proto__":{}}'))).rejects.toThrow('__proto__');
  });
});
