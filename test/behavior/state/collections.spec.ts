// Collections in a Nest application, through the public API.
import { MessagePattern, Payload } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import {
  ReadOnly,
  SwarmList,
  SwarmMap,
  SwarmState,
  SwarmWorker,
  type WorkerRef,
} from '../../../lib/index.js';
import { createTestWorker } from '../../../lib/testing/index.js';

@SwarmWorker({ idleMs: 1_000 })
class Room {
  @SwarmState({ name: 'messages' }) readonly lines = new SwarmList<{ text: string; at: Date }>();
  @SwarmState() readonly rooms = new SwarmMap<string, WorkerRef<Counter>>();

  @MessagePattern('post')
  post(@Payload() text: string) {
    return this.lines.push({ text, at: new Date(0) });
  }

  @MessagePattern('link')
  link(@Payload() counter: WorkerRef<Counter>) {
    this.rooms.set(counter.name, counter);
  }

  @MessagePattern('ring')
  ring(@Payload() name: string) {
    return this.rooms.get(name)?.call('add');
  }

  @ReadOnly()
  @MessagePattern('latest')
  latest() {
    return this.lines.slice(-2);
  }

  @ReadOnly()
  @MessagePattern('take')
  take() {
    return this.lines.shift();
  }
}

@SwarmWorker()
class Counter {
  static runs = 0;

  @MessagePattern('add')
  add() {
    return ++Counter.runs;
  }
}

@SwarmWorker({ idleMs: 60_000 })
class StoredCounter extends Counter {}

it('keeps entries and refs across a sleep and a crash, and replies with mutable copies', async () => {
  const state = { messages: [{ text: 'saved', at: new Date(0) }] };
  const room = await createTestWorker(Room, { state, providers: [StoredCounter] });
  onTestFinished(() => room.close());
  await room.ref.call('post', 'first');
  await room.ref.call('link', await room.registry.register('counter', StoredCounter));
  await room.advance(2_000);
  expect(room.instance).toBeUndefined();
  expect(await room.ref.call('post', 'second')).toBe(3);
  await room.restart();
  const lines = await room.ref.call('latest');
  lines[0]!.at.setTime(1);
  expect(await room.ref.call('latest')).toEqual(
    ['first', 'second'].map((text) => ({ text, at: new Date(0) })),
  );
  expect(await room.ref.call('ring', 'counter')).toBe(Counter.runs);
});

it('rejects a write in a read-only handler', async () => {
  const room = await createTestWorker(Room, { logger: false });
  onTestFinished(() => room.close());
  await room.ref.call('post', 'first');
  await expect(room.ref.call('take')).rejects.toThrow("Room.lines can't be changed in a @ReadOnly() handler");
  expect(room.instance?.lines.length).toBe(1);
});

it('remembers more than 1,000 keys, even without state fields', async () => {
  const counter = await createTestWorker(Counter);
  onTestFinished(() => counter.close());
  const add = (key: number) =>
    counter.ref.call('add', undefined, { idempotencyKey: `key-${key}`, timeoutMs: 60_000 });
  const [first] = await Promise.all(Array.from({ length: 1_001 }, (_, key) => add(key)));
  await counter.restart();
  expect(await add(0)).toBe(first);
});
