import { describe, expect, it } from 'vitest';
import { EntryLog } from '../../../../../lib/common/entries/index.js';
import { createPayloadCodec } from '../../../../../lib/common/payload/payload-codec.js';
import { bytesOf } from '../../../../../lib/common/payload/state-bytes.js';
import { seededRandom } from '../../../../../lib/common/runtime/virtual-runtime.js';
import { fingerprintsOf } from '../../../../../lib/kernel/workers/deduplication/call-fingerprint.js';
import { CallerRecords } from '../../../../../lib/kernel/workers/deduplication/caller-records.js';
import {
  DEFAULT_KEY_LIMITS,
  KeyRecords,
} from '../../../../../lib/kernel/workers/deduplication/key-records.js';
import { LoggedKeyTexts } from '../../../../../lib/kernel/workers/deduplication/logged-key-texts.js';
import {
  EVICTED_OUTCOME,
  RecordReader,
  splitRecords,
  withRecords,
} from '../../../../../lib/kernel/workers/revisions/record-format.js';
import { RECORDS } from '../../../../../lib/stores/index.js';
import { attempt, expectBoundedRecords, retrying } from '../support/attempts.js';
import { type DurableAccount, durableAccount } from '../support/durable-worker.js';
import { isPending } from '../../../../support/is-pending.js';

const codec = createPayloadCodec({ refs: { describe: () => undefined, make: () => ({}) } });
const RULES = { root: 'state', instances: 'refuse', maxBytes: Infinity } as const;

describe('call records', () => {
  // `npm run test:soak -- retries` makes a million calls.
  it('stay bounded over many calls', () => expectBoundedRecords(10_000));

  it('forget the processes that have stopped calling', async () => {
    const account = await retrying({});
    const state = account.host.stateOf('lamp')!;
    const sizes: number[] = [];
    for (let process = 1_000; process < 1_200; process++) {
      attempt(account, 'spend', { process });
      await account.advance(60_000);
      sizes.push(state.bytes.length);
    }
    expect(sizes.at(-1)).toBeLessThanOrEqual(sizes[20]! + 2);
  });

  it('tell two processes with the same node ID apart', async () => {
    const account = await retrying({});
    const replies = [2, 1, 2].map((process) => attempt(account, 'spend', { process }));
    await account.advance(10);
    expect(replies.map(({ outcome }) => outcome)).toEqual([99, 98, 99]);
  });

  it('leave the key of a call that was undone unused', async () => {
    let notes: unknown = () => undefined;
    const account = await retrying({ note: (own) => ((own.notes = notes), --own.checking) });
    const failed = attempt(account, 'note', { key: 'k' });
    await account.advance(10);
    notes = 'fine';
    const retried = attempt(account, 'note', { key: 'k', sequence: 1 });
    await account.advance(10);
    expect([failed.outcome, retried.outcome]).toEqual(['ERR_SWARM_UNSERIALIZABLE', 99]);
  });

  it("don't fail a replay because a later call is rolled back", async () => {
    const account = await retrying({ spoil: (own) => void (own.notes = () => undefined) });
    attempt(account, 'spend', {});
    await account.advance(10);
    const replies = [attempt(account, 'spend', {}), attempt(account, 'spoil', { sequence: 1 })];
    await account.advance(10);
    expect(replies.map(({ outcome }) => outcome)).toEqual([99, 'ERR_SWARM_UNSERIALIZABLE']);
  });

  it("delay a replay until the first attempt's revision is saved", async () => {
    const account = await retrying({});
    const replies = [attempt(account, 'spend', {}), attempt(account, 'spend', {})];
    await account.advance(1);
    expect(replies).toEqual([{}, {}]);
    await account.advance(10);
    expect(replies).toEqual([{ outcome: 99 }, { outcome: 99 }]);
  });

  it('fail the start if they come from a newer release', async () => {
    const account = await retrying({});
    const fields = codec.encode({ [RECORDS]: Buffer.from('2,0,') }, RULES);
    await expect(account.start('other', undefined, { fields, revision: 1 })).rejects.toThrow('call records');
  });
});

describe('save() with retryCalls', () => {
  it("waits for the running handler if it's called from outside", async () => {
    const account = await retrying({
      async transfer(own) {
        own.checking -= 40;
        await account.wait(100);
        own.savings += 40;
      },
    });
    attempt(account, 'transfer', {});
    await account.advance(10);
    let isSaved = false;
    void account
      .context()
      .save()
      .then(() => (isSaved = true));
    await account.advance(80);
    expect([isSaved, account.revisions()]).toEqual([false, []]);
    await account.advance(20);
    expect([isSaved, account.revisions()]).toMatchObject([true, [{ checking: 60, savings: 40 }]]);
  });

  it('never settles if the worker stops while it waits', async () => {
    const account = await retrying({ hang: (own) => (own.checking--, new Promise(() => undefined)) });
    attempt(account, 'hang', {});
    await account.advance(10);
    const saving = account.context().save();
    account.host.stop('lamp', 'conflict');
    await account.advance(60_000);
    expect(await isPending(saving)).toBe(true);
  });

  it("doesn't wait in a reminder's handler", async () => {
    const account = await retrying({
      async ring(own, _, { worker }) {
        own.checking = 1;
        await worker.save();
        await account.wait(1_000);
      },
    });
    account.context().remind('ring', { inMs: 1 });
    await account.advance(100);
    expect(account.saved().checking).toBe(1);
  });
});

describe('the message ID of a reminder', () => {
  it('is the same in every attempt of an occurrence, and differs between occurrences', async () => {
    const ids: string[] = [];
    const account = await retrying({
      ring(_, __, { messageId }) {
        if (ids.push(messageId) === 1) throw new Error('not yet');
        return ids.length === 2 ? new Promise(() => undefined) : undefined;
      },
    });
    account.context().remind('ring', { everyMs: 60_000 });
    await account.scheduler.runUntil(() => ids.length === 2, 100_000);
    await account.crash();
    await account.scheduler.runUntil(() => ids.length === 4, 100_000);
    expect(ids.map((id) => id === ids[0])).toEqual([true, true, true, false]);
  });

  it('survives the backoff of a reminder that runs once', async () => {
    const ids: string[] = [];
    const account = await retrying({
      ring(_, __, { messageId }) {
        if (ids.push(messageId) < 3) throw new Error('not yet');
      },
    });
    account.context().remind('ring', { inMs: 1 });
    await account.advance(10_000);
    expect(ids).toEqual([ids[0], ids[0], ids[0]]);
  });

  it('differs between two reminders with the same key and time', async () => {
    const ids: string[] = [];
    const account = await retrying({ ring: (_, __, { messageId }) => ids.push(messageId) });
    for (let count = 0; count < 2; count++) {
      account.context().remind('ring', { at: new Date(0) });
      await account.advance(10);
    }
    expect(new Set(ids).size).toBe(2);
  });

  it('survives a restart in which onWorkerStart sets the reminder again', async () => {
    const ids: string[] = [];
    const account = await durableAccount(
      { ring: (_, __, { messageId }) => (ids.push(messageId), new Promise(() => undefined)) },
      { start: (_, worker) => worker.remind('ring', { at: new Date(0) }) },
    );
    await account.advance(100);
    await account.crash();
    await account.advance(10_000);
    expect(ids).toEqual([ids[0], ids[0]]);
  });

  it("isn't exposed before the reminder is saved", async () => {
    const saved: unknown[] = [];
    const account = await retrying({
      order: (_, __, { worker }) => worker.remind('ring', { inMs: 0 }),
      ring: () => saved.push(account.saved()['@reminders']?.length),
    });
    attempt(account, 'order', {});
    await account.advance(100);
    expect(saved).toEqual([1]);
  });
});

it('keeps saving a restored caller that has no records, so that its old attempts stay rejected', () => {
  const caller = new CallerRecords('a', 1);
  caller.acknowledge(5);
  const restored = CallerRecords.read(new RecordReader(caller.text));
  expect([restored.isSaved, restored.hasSettled(4)]).toEqual([true, true]);
});

describe('expired records', () => {
  const MINUTE = 60_000;
  const SECRET = 'a reply that must not stay';
  const stored = (more = {}) => durableAccount({ token: (own) => (own.checking--, SECRET) }, more);
  const copiesIn = (account: DurableAccount) =>
    String(Reflect.get(account.saved(), RECORDS)).split(SECRET).length - 1;

  it('leave the store of a worker that never changes again', async () => {
    const account = await stored({ idempotency: { ...DEFAULT_KEY_LIMITS, ttlMs: 60 * MINUTE } });
    attempt(account, 'token', { key: 'k' });
    const copies = [];
    for (const minutes of [9, 2, 48, 2]) {
      await account.advance(minutes * MINUTE);
      copies.push(copiesIn(account));
    }
    expect(copies).toEqual([2, 1, 1, 0]);
  });

  it('leave the store before the worker sleeps', async () => {
    const account = await stored({ idleMs: MINUTE });
    attempt(account, 'token', { key: 'k' });
    await account.advance(2 * MINUTE);
    expect(copiesIn(account)).toBe(1);
    await account.advance(DEFAULT_KEY_LIMITS.ttlMs);
    await account.restart();
    await account.advance(2 * MINUTE);
    expect([copiesIn(account), account.host.has('lamp')]).toEqual([0, false]);
  });

  it('cost an active worker no extra write', async () => {
    const account = await stored({ retryCalls: true });
    for (let sequence = 0; sequence < 10; sequence++) {
      attempt(account, 'token', { sequence, oldestPending: sequence });
      await account.advance(5 * MINUTE);
    }
    expect(account.revisions()).toHaveLength(10);
  });

  it("aren't deleted in the middle of a handler", async () => {
    const account = await retrying({ hang: (own) => (own.savings++, new Promise(() => undefined)) });
    attempt(account, 'spend', {});
    attempt(account, 'hang', {}, 'other@h:3');
    await account.advance(30 * MINUTE);
    expect(account.revisions()).toMatchObject([{ savings: 0 }]);
  });
});

it("gives a retry the same IdempotencyError as the attempt that didn't match", async () => {
  const account = await retrying({ other: () => undefined });
  attempt(account, 'spend', { key: 'k' });
  const replies = [1, 1].map((sequence) => attempt(account, 'other', { key: 'k', sequence }));
  await account.advance(10);
  expect(replies.map(({ outcome }) => outcome)).toEqual(['ERR_SWARM_IDEMPOTENCY', 'ERR_SWARM_IDEMPOTENCY']);
});

describe('KeyRecords', () => {
  const limits = { ttlMs: 100, maxKeys: 3, maxBytes: 400 };
  const keysOf = (given: typeof limits & { whenFull?: 'reject' }, capacity = Infinity) =>
    new KeyRecords(
      { whenFull: 'evict', ...given },
      capacity,
      new LoggedKeyTexts({ log: new EntryLog(), keys: { count: 0, bytes: 0 } }),
    );
  const record = (key: string, at = 0, outcome = 'r') => ({ key, at, fingerprint: '\xff,1', outcome });
  const known = (keys: KeyRecords, now = 0) => [...'abcdé'].filter((key) => keys.find(key, now)).join('');
  /** Adds one key per reply length, and returns the keys whose replies are gone. */
  const evictedOf = (keys: KeyRecords, ...lengths: number[]) => {
    for (const [index, length] of lengths.entries()) {
      keys.add(record('abcdé'[index]!, 0, 'r'.repeat(length)));
      keys.prune(0);
    }
    return [...'abcdé'].filter((key) => keys.find(key, 0)?.outcome === EVICTED_OUTCOME).join('');
  };

  it('evicts the least recently used keys beyond maxKeys', () => {
    const keys = keysOf(limits);
    for (const key of 'abcadé') keys.add(record(key));
    expect([keys.prune(0), known(keys), keys.find('é', 0)]).toEqual([
      { keys: 2, replies: 0 },
      'adé',
      record('é'),
    ]);
  });

  it.each([
    [[150, 150, 150, 150], 'a'],
    [[60, 60, 5_000, 60], 'c'],
    [[60, 60, 60, 5_000], ''],
    [[20, 20, 300, 300, 1], 'cd'],
  ])('evicts, of replies with the lengths %j, "%s" and no key', (lengths, evicted) => {
    const keys = keysOf({ ...limits, maxKeys: 5, maxBytes: 430 });
    expect([evictedOf(keys, ...lengths), known(keys).length]).toEqual([evicted, lengths.length]);
  });

  it("merges another activation's keys in the order of their last use", () => {
    const [own, other] = [keysOf(limits), keysOf(limits)];
    for (const used of [record('a', 10, 'own'), record('b', 30)]) own.add(used);
    for (const used of [record('c', 20), record('a', 40, 'other')]) other.add(used);
    own.merge(new RecordReader(other.text), 50);
    expect([own.nextExpiry, own.find('a', 50)]).toEqual([120, record('a', 40, 'own')]);
  });

  it('evicts the newest reply if a revision has no room for it', () => {
    const keys = keysOf(limits, 1_000);
    expect([evictedOf(keys, 60, 5_000), known(keys)]).toEqual(['b', 'ab']);
  });

  it('evicts keys once they fill maxBytes without their replies, but never the newest', () => {
    const keys = keysOf({ ...limits, maxBytes: 1 });
    expect([evictedOf(keys, 60, 60), known(keys)]).toEqual(['', 'b']);
  });

  it.each([{ maxKeys: 2 }, { maxBytes: 60 }])(
    "rejects new keys at %j until one expires, with 'reject'",
    (limit) => {
      const keys = keysOf({ ...limits, ...limit, whenFull: 'reject' });
      const rejects = [...'abc'].map((key, at) => {
        keys.add(record(key, at, 'r'.repeat(500)));
        expect(keys.prune(at).keys).toBe(0);
        return keys.rejectsNewKey(at);
      });
      expect([rejects, known(keys), keys.rejectsNewKey(101)]).toEqual([[false, true, true], 'abc', false]);
    },
  );

  it('forgets expired keys without counting them as evicted', () => {
    const keys = keysOf(limits);
    keys.add(record('a', 0));
    keys.add(record('b', 50));
    expect([known(keys, 99), known(keys, 100)]).toEqual(['ab', 'b']);
    expect([keys.prune(150), keys.text]).toEqual([{ keys: 0, replies: 0 }, '']);
  });

  it('restores the newest use of a key that release 0.3 has saved twice', () => {
    const texts = [record('a', 0), record('b', 50), record('a', 120, 'r2')].map((one) => {
      const keys = keysOf(limits);
      keys.add(one);
      return keys.text;
    });
    const restored = keysOf(limits);
    restored.read(new RecordReader(texts.join('')));
    expect([restored.find('a', 120), restored.text]).toEqual([record('a', 120, 'r2'), texts[1]! + texts[2]!]);
  });

  it('stays within its limits and equal to its saved form, whatever the order of uses', () => {
    const random = seededRandom(1);
    const keys = keysOf({ ttlMs: 100, maxKeys: 30, maxBytes: 1_500 });
    const names = Array.from({ length: 60 }, (_, index) => `key-${index}`);
    for (let now = 0; now < 500; now++) {
      const key = names[Math.floor(random() * names.length)]!;
      const used = { ...(keys.find(key, now) ?? record(key, 0, key.repeat(random() ** 4 * 100))), at: now };
      keys.add(used);
      keys.prune(now);
      const restored = keysOf({ ...limits });
      restored.read(new RecordReader(keys.text));
      expect(names.map((name) => restored.find(name, now))).toEqual(
        names.map((name) => keys.find(name, now)),
      );
      expect([keys.find(key, now), keys.text.length - used.outcome.length <= 1_500]).toEqual([used, true]);
    }
  });
});

describe('withRecords', () => {
  it.each([0, 1, 14, 15, 16, 127, 128, 3_000])('adds records to a state with %i fields', (count) => {
    const values = Object.fromEntries(Array.from({ length: count }, (_, index) => [`field${index}`, index]));
    const fields = codec.encodeState(values, RULES);
    for (const records of ['1,0,', '\xff'.repeat(128), 'x'.repeat(20_000)]) {
      const state = bytesOf(withRecords(fields, records));
      expect(
        Buffer.compare(state, codec.encode({ ...values, [RECORDS]: Buffer.from(records, 'latin1') }, RULES)),
      ).toBe(0);
      const split = splitRecords(codec, state)!;
      expect([Buffer.compare(bytesOf(split.fields), bytesOf(fields)), split.records]).toEqual([0, records]);
    }
  });
});

describe('fingerprintsOf', () => {
  const of = (payload: unknown, handler = 'pay') => fingerprintsOf(codec, payload)(handler)[0];

  it('ignores undefined properties at any depth, but no other undefined', () => {
    const nested = (item: object) => ({ list: [item], map: new Map([[1, item]]), set: new Set([item]) });
    expect(of(nested({ a: 1, b: undefined }))).toBe(of(nested({ a: 1 })));
    const others = [{}, { a: null }, [], [undefined], new Map(), new Map([[1, undefined]])];
    expect(new Set(others.map((payload) => of(payload))).size).toBe(others.length);
  });

  it('ignores the order of properties, map entries, and set items', () => {
    const entries = [
      [{ a: 1, b: 2 }, new Set([1, 'x'])],
      ['k', null],
    ] as Array<[unknown, unknown]>;
    const reordered = [
      ['k', null],
      [{ b: 2, a: 1 }, new Set(['x', 1])],
    ] as Array<[unknown, unknown]>;
    expect(of({ one: new Map(entries), two: [{ x: 1, y: 2 }] })).toBe(
      of({ two: [{ y: 2, x: 1 }], one: new Map(reordered) }),
    );
  });

  it('differs for unequal payloads and other handlers', () => {
    const payloads = [
      undefined,
      null,
      1,
      '1',
      1n,
      [1, 2],
      [2, 1],
      new Set([1, 2]),
      {},
      new Date(1),
      new Date(2),
    ];
    const all = [...payloads.map((payload) => of(payload)), of(1, 'refund')];
    expect(new Set(all).size).toBe(all.length);
  });
});
