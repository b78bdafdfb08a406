import { MessagePattern, Payload } from '@nestjs/microservices';
import { Subject } from 'rxjs';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  ReadOnly,
  ShuttingDownError,
  SwarmFeed,
  SwarmState,
  SwarmWorker,
  UnserializableError,
  type WorkerContext,
} from '../../../lib/index.js';
import { createTestWorker, type TestWorkerOptions } from '../../../lib/testing/index.js';
import { watch } from '../../behavior/support/readers.js';
import { eventually } from '../../support/eventually.js';

class Chat {
  @SwarmState({
    name: 'lines',
    pack: (lines: string[]) => lines.join(),
    unpack: (text: string) => text.split(','),
  })
  history: string[] = [];
  @SwarmFeed() readonly said = new Subject<string>();
  wasRestored = false;

  onWorkerStart({ restored }: WorkerContext) {
    this.wasRestored = restored;
  }

  @MessagePattern('say')
  say(@Payload() line: string) {
    this.history.push(line);
    this.said.next(line);
  }

  @ReadOnly()
  @MessagePattern('count')
  count() {
    return this.history.length;
  }
}

@SwarmWorker()
class Room extends Chat {}

@SwarmWorker({ durability: 'moves', restart: 'temporary' })
class Whisper extends Chat {}

async function start(worker: typeof Room, options?: TestWorkerOptions) {
  const started = await createTestWorker(worker, options);
  onTestFinished(() => started.close());
  return started;
}

describe('the state option', () => {
  it.each([Room, Whisper])('restores fields by saved name and in packed form: %o', async (worker) => {
    const { instance } = await start(worker, { state: { lines: 'a,b' } });
    expect(instance).toMatchObject({ history: ['a', 'b'], wasRestored: true });
  });

  it('is saved, and applies only to the first start', async () => {
    const room = await start(Room, { state: { lines: 'a' } });
    await room.restart();
    await room.ref.call('say', 'b');
    await room.restart();
    expect(room.instance?.history).toEqual(['a', 'b']);
  });

  it('rejects a value that no worker could have saved', async () => {
    await expect(start(Room, { state: { lines: () => 1 } })).rejects.toThrow(UnserializableError);
  });
});

it('reaches other workers through a registry that survives restart()', async () => {
  const whisper = await start(Whisper, { providers: [Room] });
  const { registry } = whisper;
  const room = registry.ref('room', Room);
  await room.call('say', 'a');
  await whisper.restart();
  const changes = watch(registry.watch({ type: Room }));
  expect(await room.call('count')).toBe(1);
  expect(changes.items).toMatchObject([{ type: 'registered', name: 'room' }]);
});

describe('subscriptions', () => {
  it('continue after restart() with a new snapshot, and end with close()', async () => {
    const room = await start(Room, { state: { lines: 'a' } });
    const feed = watch(room.ref.feed('said', { snapshot: 'count' }));
    const live = room.ref.live('count')[Symbol.asyncIterator]();
    const seen = () => feed.items.map(({ data }) => data);
    expect((await live.next()).value).toBe(1);
    await eventually(() => expect(seen()).toEqual([1]));
    await room.ref.call('say', 'b');
    await eventually(() => expect(seen()).toEqual([1, 'b']));

    await room.restart();
    await eventually(() => expect(seen()).toEqual([1, 'b', 2]));
    await room.ref.call('say', 'c');
    await eventually(() => expect(seen()).toEqual([1, 'b', 2, 'c']));
    await eventually(async () => expect((await live.next()).value).toBe(3));
    await live.return?.();
    await room.close();
    await eventually(() => expect(feed.end).toBeInstanceOf(ShuttingDownError));
  });

  it("complete if the worker doesn't survive restart()", async () => {
    const whisper = await start(Whisper);
    const live = watch(whisper.ref.live('count'));
    await eventually(() => expect(live.items).toEqual([0]));
    await whisper.restart();
    await eventually(() => expect(live.end).toBe('completed'));
  });
});
