import { describe, expect, it } from 'vitest';
import { CLIENT_KEYS, headOf, summaryOf } from '../../../../../lib/common/entries/index.js';
import type { RemoteError } from '../../../../../lib/common/errors/index.js';
import { ClockBounds } from '../../../../../lib/common/runtime/clock-bounds.js';
import type { Runtime } from '../../../../../lib/common/runtime/runtime.interface.js';
import { createPayloadCodec } from '../../../../../lib/common/payload/payload-codec.js';
import {
  CLIENT_KEY_TTL_MS,
  clientKeyOf,
  ClientKeys,
} from '../../../../../lib/kernel/workers/deduplication/client-keys.js';
import { Envelope, Header } from '../../../../../lib/protocol/envelope.js';
import { memoryStore } from '../../../../../lib/stores/memory-store.js';
import { retryingSwarm } from '../../messaging/support/retrying-swarm.js';

const codec = createPayloadCodec({ refs: { describe: () => undefined, make: () => ({}) } });
const from = (caller: string, key: string | number) => ({ idempotencyKey: clientKeyOf(caller, `${key}`) });
const keyCountOf = (state: Uint8Array): number =>
  summaryOf(codec.decode(headOf(state)) as Record<string, unknown>)?.fields[CLIENT_KEYS]?.size ?? 0;

describe.each([
  { setup: 'replicas', newStore: () => undefined },
  { setup: 'a store', newStore: memoryStore },
])("clients' keys with $setup", ({ newStore }) => {
  it('applies a call once through crashes, and keeps callers apart', async () => {
    const { call, crashHost, advance } = await retryingSwarm({ store: newStore(), hosts: 4 });
    expect(await call('add', 'a', from('ada', 1))).toBe(1);
    expect(await call('add', 'a', from('bob', 1))).toBe(2);
    for (const length of [3, 4]) {
      crashHost();
      expect(await call('add', 'a', from('ada', 1))).toBe(1);
      expect(await call('add', 'a', from('ada', length))).toBe(length);
      await advance(5_000);
    }
    expect(await call('add', 'a', from('ada', 3))).toBe(3);
    expect(await call('add', 'b', from('bob', 1))).toMatchObject({ code: 'ERR_SWARM_IDEMPOTENCY' });
  });

  it.each([
    ['throws', 'ERR_SWARM_REMOTE', 1],
    ['also fails its worker', 'ERR_SWARM_NODE_UNAVAILABLE', undefined],
  ])(
    "gives a resend its handler's error only if that outlasts a crash, when it %s",
    async (how, code, runs) => {
      let count = 0;
      const { call, crashHost } = await retryingSwarm({
        store: newStore(),
        definition: {
          handler: () => ({
            accepts: 'message',
            invoke(_instance, _data, { worker }) {
              count++;
              if (how !== 'throws') worker.fail(new Error('poisoned'));
              throw new Error('refused');
            },
          }),
        },
      });
      const envelope = Envelope.with(undefined, Header.resent);
      expect(await call('add', 'a', { ...from('ada', 1), envelope })).toMatchObject({ code });
      if (!runs) return;
      crashHost();
      expect([await call('add', 'a', from('ada', 1)), count]).toMatchObject([{ code }, runs]);
    },
  );

  it("doesn't count toward the class's limits, or use its scope or lifetime", async () => {
    let scopes = 0;
    const idempotency = { ttlMs: 20_000, maxKeys: 1, maxBytes: 1_000, scope: () => void scopes++ };
    const { call, crashHost, advance } = await retryingSwarm({
      store: newStore(),
      definition: { idempotency },
    });
    expect(await call('add', 0, { idempotencyKey: 'webhook' })).toBe(1);
    for (const key of [1, 2, 3]) await call('add', key, from('ada', key));
    expect(scopes).toBe(1);
    crashHost();
    expect(await call('add', 0, { idempotencyKey: 'webhook' })).toBe(1);
    await advance(30_000);
    expect(await call('add', 1, from('ada', 1))).toBe(2);
  });

  it('keeps the keys of a class without state fields', async () => {
    const definition = { fields: undefined };
    const { call, crashHost, runsOf } = await retryingSwarm({ store: newStore(), definition });
    await call('add', 'a', from('ada', 1));
    crashHost();
    expect([await call('add', 'a', from('ada', 1)), runsOf('add').length]).toEqual([1, 1]);
  });

  it('forgets a key two minutes after its last use', async () => {
    const { call, advance } = await retryingSwarm({ store: newStore(), hosts: 1 });
    for (let times = 0; times < 3; times++) {
      expect(await call('add', 'a', from('ada', 1))).toBe(1);
      await advance(CLIENT_KEY_TTL_MS - 2_000);
    }
    await advance(4_000);
    expect(await call('add', 'a', from('ada', 1))).toBe(2);
  });
});

it('replicates only the new key, and deletes expired keys without a further message', async () => {
  const { call, advance, watchSaves } = await retryingSwarm({ hosts: 2 });
  const saves = watchSaves();
  for (let key = 0; key < 100; key++) await call('peek', undefined, from('ada', key));
  expect([keyCountOf(saves.at(-1)!), saves.at(-1)!.length < 500]).toEqual([100, true]);
  await advance(CLIENT_KEY_TTL_MS + 31_000);
  expect([saves.length, keyCountOf(saves.at(-1)!)]).toEqual([101, 0]);
});

it('lets keys from a wrong clock expire in a worker that is never awake for long', async () => {
  const clocks = { wallAheadMs: 3_600_000 };
  const definition = { idleMs: 1_000 };
  const { call, advance } = await retryingSwarm({ store: memoryStore(), hosts: 1, definition, clocks });
  for (const key of [1, 2, 3]) await call('add', 'a', from('ada', key));
  clocks.wallAheadMs = 0;
  for (let times = 0; times < 5; times++) {
    await advance(40_000);
    expect(await call('peek')).toHaveLength(3);
  }
  expect(await call('add', 'a', from('ada', 1))).toBe(4);
});

it.each([
  [3_600_000, 1_000],
  [-3_600_000, 1_000],
  [3_600_000, 15_000],
])("keeps a sleeper's keys through a jump of %i ms that lasts %i ms", async (aheadMs, lastsMs) => {
  const clocks = { wallAheadMs: 0 };
  const definition = { idleMs: 200 };
  const { call, advance } = await retryingSwarm({ store: memoryStore(), hosts: 1, definition, clocks });
  await call('add', 'a', from('ada', 1));
  await advance(2_000);
  clocks.wallAheadMs = aheadMs;
  await advance(lastsMs - 800);
  await call('add', 'a', from('ada', 2));
  await advance(800);
  clocks.wallAheadMs = 0;
  await advance(2_000);
  await call('peek');
  await advance(2_000);
  for (const key of [1, 2]) expect(await call('add', 'a', from('ada', key))).toBe(key);
});

it('keeps the keys of a worker that wakes on a node that has just joined with a slow clock', async () => {
  const definition = { idleMs: 200 };
  const { swarm, options, call, advance } = await retryingSwarm({
    store: memoryStore(),
    hosts: 1,
    definition,
  });
  await call('add', 'a', from('ada', 1));
  await advance(2_000);
  let host = swarm.nodes[0]!;
  for (const wallAheadMs of [-3_600_000, 0]) {
    swarm.crash(host);
    await advance(5_000);
    host = swarm.boot({ ...options, port: 7000, clocks: { wallAheadMs } });
    await swarm.settle(host.started);
    expect(await call('peek')).toEqual(['a']);
    await advance(2_000);
  }
  expect(await call('add', 'a', from('ada', 1))).toBe(1);
});

describe('a pool', () => {
  const DAY_MS = 24 * 3_600_000;
  function newPool() {
    const time = { now: 0, aheadMs: DAY_MS };
    const calendar = { now: () => time.now, wallClock: () => time.now + time.aheadMs };
    const parts = { codec, runtime: { calendar } as Runtime, clockBounds: new ClockBounds(calendar) };
    const keys = new ClientKeys(parts, () => {
      throw new Error('nothing is saved');
    });
    const recordOf = (key: string, at = calendar.wallClock(), outcome = 'r') => ({
      key,
      at,
      fingerprint: 'f'.repeat(12),
      outcome,
    });
    return {
      keys,
      time,
      recordOf,
      fill(caller: string, count: number, outcome?: string): void {
        const prefix = clientKeyOf(caller, '').slice(0, 9);
        for (let index = 0; index < count; index++)
          keys.use(recordOf(prefix + `${index}`.padStart(22), undefined, outcome));
      },
      statusFor: (caller: string) =>
        (keys.refusalOf('room', clientKeyOf(caller, 'new')) as RemoteError | undefined)?.remote.statusCode,
    };
  }

  it('rejects one busy caller before the others, and all of them only until keys expire', () => {
    const { keys, time, fill, statusFor } = newPool();
    fill('ada', 12_500);
    expect([statusFor('ada'), statusFor('bob')]).toEqual([429, undefined]);
    for (const caller of ['bob', 'cy', 'di']) fill(caller, 9_200);
    expect([statusFor('eve'), keys.prune(keys.now).keys]).toEqual([503, 0]);
    time.now = CLIENT_KEY_TTL_MS;
    expect(statusFor('ada')).toBeUndefined();
  });

  it('evicts large replies instead of rejecting calls', () => {
    const { keys, fill, statusFor } = newPool();
    fill('ada', 100, 'r'.repeat(100_000));
    keys.prune(keys.now);
    expect([keys.size, keys.length < 4.3e6, statusFor('bob')]).toEqual([100, true, undefined]);
  });

  it('keeps a restored key for one minute, however old it looks', () => {
    const { keys, time, recordOf } = newPool();
    keys.add(recordOf('restored', 0));
    const isKnownAt = (now: number): boolean => {
      time.now = now;
      return keys.find('restored', keys.now) !== undefined;
    };
    expect([isKnownAt(59_999), isKnownAt(60_000)]).toEqual([true, false]);
  });

  it.each([DAY_MS, -DAY_MS])('keeps a key for two minutes if the clock jumps by %i ms', (jumpMs) => {
    const { keys, time, recordOf } = newPool();
    keys.use(recordOf('before'));
    time.aheadMs += jumpMs;
    keys.use(recordOf('after'));
    const sizeAt = (now: number): number => {
      time.now = now;
      keys.expire(keys.now);
      return keys.size;
    };
    expect([sizeAt(CLIENT_KEY_TTL_MS - 1), sizeAt(CLIENT_KEY_TTL_MS)]).toEqual([2, 0]);
  });
});
