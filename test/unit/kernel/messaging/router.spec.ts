import { describe, expect, it } from 'vitest';
import { CallTimeoutError } from '../../../../lib/common/errors/index.js';
import { RowStatus } from '../../../../lib/kernel/registry/row.js';
import { CALL_TIMEOUT_MS, leftOf, MAX_BYTES, stateOf, swarm, value } from './support/messaging-node.js';

/** The longest that one task may block the event loop. */
const MAX_BLOCKING_MS = 5;

describe('a call', () => {
  it('passes a copy of its data to a local worker and returns the reply', async () => {
    const { nodes } = swarm(1);
    const [node] = nodes;
    node!.hosts('lamp', nodes);
    const data = { watts: [5] };
    const answer = await node!.call('lamp', 'echo', data);
    expect(answer).toEqual(data);
    expect(answer).not.toBe(data);
    expect(node!.transport.sent).toEqual([]);
  });

  it('reaches a remote worker and preserves the class of an error', async () => {
    const { runtime, nodes } = swarm(2);
    const [caller, host] = nodes;
    host!.hosts('lamp', nodes);
    const answer = caller!.call('lamp', 'echo', { watts: 5n });
    runtime.pass(1);
    expect(await answer).toEqual({ watts: 5n });
    const failed = caller!.call('lamp', 'slow', 1);
    runtime.pass(1);
    host!.host.delivered.at(-1)!.reply(new CallTimeoutError('x', 5), undefined);
    runtime.pass(1);
    await expect(failed).rejects.toBeInstanceOf(CallTimeoutError);
  });

  it('fails immediately for an unknown name, unless this node is still joining', async () => {
    const { nodes } = swarm(1);
    const [node] = nodes;
    expect(await stateOf(node!.call('lamp', 'echo', 1))).toBe('ERR_SWARM_WORKER_NOT_FOUND');
    node!.joining = true;
    const call = node!.call('lamp', 'echo', 1);
    expect(await stateOf(call)).toBe('pending');
    node!.host.workers.add('lamp');
    node!.knows('lamp', node!.id);
    node!.runtime.pass(1);
    expect(await call).toBe(1);
  });

  it('waits in order while the worker starts', async () => {
    const { runtime, nodes } = swarm(2);
    const [caller, host] = nodes;
    host!.host.workers.add('lamp');
    const row = caller!.knows('lamp', host!.id, { status: RowStatus.starting });
    host!.knows('lamp', host!.id);
    const calls = [1, 2, 3].map((data) => caller!.call('lamp', 'echo', data));
    runtime.pass(1);
    expect(await stateOf(calls[0]!)).toBe('pending');
    expect(caller!.router.parked.size).toBe(3);
    caller!.run(row);
    // Sent after the worker is known to be running, but still behind the parked calls.
    calls.push(caller!.call('lamp', 'echo', 4));
    runtime.pass(1);
    expect(await Promise.all(calls)).toEqual([1, 2, 3, 4]);
    expect(host!.host.seen).toEqual([1, 2, 3, 4]);
    expect(caller!.router.parked.size).toBe(0);
  });

  it('is forwarded by a node that no longer hosts the worker', async () => {
    const { runtime, nodes } = swarm(3);
    const [caller, former, host] = nodes;
    caller!.knows('lamp', former!.id);
    former!.knows('lamp', host!.id);
    host!.hosts('lamp', [host!]);
    const answer = caller!.call('lamp', 'echo', 1, { chain: ['outer'] });
    runtime.pass(1);
    expect(await answer).toBe(1);
    expect(host!.host.delivered[0]).toMatchObject({ from: caller!.id, chain: ['outer'] });
  });

  it("times out whether it's parked, in flight, or in a local mailbox", async () => {
    const { runtime, nodes } = swarm(2);
    const [node, other] = nodes;
    node!.hosts('mine', nodes);
    other!.hosts('theirs', nodes);
    node!.knows('starting', node!.id, { status: RowStatus.starting });
    const calls = ['mine', 'theirs', 'starting'].map((name) => node!.call(name, 'slow', 1));
    runtime.pass(CALL_TIMEOUT_MS - 1);
    for (const call of calls) expect(await stateOf(call)).toBe('pending');
    runtime.pass(1);
    for (const call of calls) expect(await stateOf(call)).toBe('ERR_SWARM_CALL_TIMEOUT');
    expect([node!.router.parked.size, node!.router.pending.size]).toEqual([0, 0]);
    // Late replies are ignored.
    for (const delivery of node!.host.delivered) delivery.reply(undefined, value('late'));
    for (const delivery of other!.host.delivered) delivery.reply(undefined, value('late'));
    runtime.pass(1);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it("passes its deadline to the worker's node", () => {
    const { runtime, nodes } = swarm(2);
    const [caller, host] = nodes;
    host!.hosts('lamp', nodes);
    void caller!.call('lamp', 'slow', 1, { timeoutMs: 300 }).catch(() => undefined);
    runtime.pass(1);
    const [delivery] = host!.host.delivered;
    expect(delivery!.deadline - runtime.now()).toBeGreaterThan(0);
    expect(delivery!.deadline - runtime.now()).toBeLessThanOrEqual(300);
    runtime.pass(300);
  });

  it('names the call cycle in its timeout error', async () => {
    const { runtime, nodes } = swarm(1);
    const [node] = nodes;
    node!.hosts('a', nodes);
    const call = node!.call('a', 'slow', 1, { chain: ['a', 'b'] });
    runtime.pass(CALL_TIMEOUT_MS);
    await expect(call).rejects.toThrow('a -> b -> a');
  });

  it("fails if the link breaks after it's sent, and waits if the link was already broken", async () => {
    const { runtime, nodes } = swarm(2);
    const [caller, host] = nodes;
    host!.hosts('lamp', nodes);
    const sent = caller!.call('lamp', 'slow', 1);
    runtime.pass(1);
    caller!.unlinkFrom(host!);
    expect(await stateOf(sent)).toBe('ERR_SWARM_NODE_UNAVAILABLE');
    const waiting = caller!.call('lamp', 'echo', 2);
    runtime.pass(10);
    expect(await stateOf(waiting)).toBe('pending');
    caller!.linkTo(host!);
    caller!.router.parked.retryAll();
    runtime.pass(1);
    expect(await waiting).toBe(2);
    expect(host!.host.seen).toEqual([1, 2]);
  });

  it('fails immediately if the link is full', async () => {
    const { nodes } = swarm(2);
    const [caller, host] = nodes;
    host!.hosts('lamp', nodes);
    caller!.transport.room = 0;
    expect(await stateOf(caller!.call('lamp', 'echo', 1))).toBe('ERR_SWARM_LINK_OVERLOADED');
    expect(caller!.router.pending.size).toBe(0);
  });

  it('rejects unserializable data with its path, and oversized data', async () => {
    const { nodes } = swarm(2);
    const [caller, host] = nodes;
    host!.hosts('theirs', nodes);
    caller!.hosts('mine', nodes);
    for (const name of ['theirs', 'mine']) {
      await expect(caller!.call(name, 'echo', { on: () => 1 })).rejects.toThrow('data.on');
      const large = caller!.call(name, 'echo', 'x'.repeat(MAX_BYTES + 1));
      await expect(large).rejects.toMatchObject({ code: 'ERR_SWARM_PAYLOAD_TOO_LARGE' });
    }
  });

  it("rejects if the reply can't be serialized", async () => {
    const { runtime, nodes } = swarm(2);
    const [caller, host] = nodes;
    host!.hosts('theirs', nodes);
    caller!.hosts('mine', nodes);
    for (const [name, node] of [
      ['theirs', host!],
      ['mine', caller!],
    ] as const) {
      const call = caller!.call(name, 'slow', 1);
      runtime.pass(1);
      node.host.delivered.at(-1)!.reply(undefined, value({ deep: () => 1 }));
      runtime.pass(1);
      await expect(call).rejects.toThrow('answer.deep');
    }
  });

  it('has its payload size checked again if its local worker moves to another node', async () => {
    const { runtime, nodes } = swarm(2);
    const [node, other] = nodes;
    const row = node!.knows('lamp', node!.id, { status: RowStatus.starting });
    const first = node!.call('lamp', 'echo', 'first');
    node!.run(row);
    // Slightly too large for a link. Copying only computes a lower bound on the size.
    const large = Array.from({ length: 30_000 }, () => 123_456.789);
    const second = node!.call('lamp', 'echo', large);
    node!.index.remove(row);
    other!.hosts('lamp', nodes);
    const third = node!.call('lamp', 'echo', 'third');
    runtime.pass(1);
    expect(await stateOf(first)).toBe('first');
    expect(await stateOf(second)).toBe('ERR_SWARM_PAYLOAD_TOO_LARGE');
    expect(await stateOf(third)).toBe('third');
  });

  it('fails on shutdown with an error that tells whether it may have been handled', async () => {
    const { runtime, nodes } = swarm(2);
    const [node, other] = nodes;
    node!.hosts('mine', nodes);
    other!.hosts('theirs', nodes);
    node!.knows('starting', node!.id, { status: RowStatus.starting });
    const calls = ['mine', 'theirs', 'starting'].map((name) => node!.call(name, 'slow', 1));
    runtime.pass(1);
    node!.close();
    expect(await Promise.all(calls.map(stateOf))).toEqual([
      'ERR_SWARM_NODE_UNAVAILABLE',
      'ERR_SWARM_NODE_UNAVAILABLE',
      'ERR_SWARM_SHUTTING_DOWN',
    ]);
  });
});

describe('a cast', () => {
  it('is delivered without a reply', () => {
    const { runtime, nodes } = swarm(2);
    const [node, other] = nodes;
    node!.hosts('mine', nodes);
    other!.hosts('theirs', nodes);
    node!.router.cast('mine', { pattern: 'note', data: 1 });
    node!.router.cast('theirs', { pattern: 'note', data: 2 });
    runtime.pass(1);
    expect([node!.host.seen, other!.host.seen]).toEqual([[1], [2]]);
    expect(other!.transport.sent).toEqual([]);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it('throws for invalid data even if it would have been dropped', () => {
    const { nodes } = swarm(2);
    const [node, other] = nodes;
    other!.hosts('theirs', nodes);
    for (const name of ['theirs', 'nobody'])
      for (const refusal of [undefined, 'not now']) {
        expect(() => node!.router.cast(name, { pattern: 'note', data: () => 1, refusal })).toThrow(
          'a function cannot be serialized',
        );
        expect(() =>
          node!.router.cast(name, { pattern: 'note', data: 'x'.repeat(MAX_BYTES), refusal }),
        ).toThrow('the limit is');
      }
    expect(node!.dropped).toEqual([]);
  });

  it("is reported as dropped instead of throwing if it can't be sent", () => {
    const { runtime, nodes } = swarm(2);
    const [node, other] = nodes;
    other!.hosts('theirs', nodes);
    node!.router.cast('nobody', { pattern: 'note', data: 1 });
    node!.router.cast('theirs', { pattern: 'note', data: 1, refusal: 'not now' });
    node!.transport.room = 0;
    node!.router.cast('theirs', { pattern: 'note', data: 1 });
    expect(node!.dropped).toEqual([
      expect.stringContaining('nobody note: no worker is registered'),
      'theirs note: not now',
      expect.stringMatching(/^theirs note: .*link/),
    ]);
    expect(leftOf(runtime, nodes)).toBe(0);
    expect(other!.host.seen).toEqual([]);
  });

  it('is reported as dropped if it fails later', () => {
    const { runtime, nodes } = swarm(2);
    const [node, other] = nodes;
    node!.knows('starting', node!.id, { status: RowStatus.starting });
    node!.router.cast('starting', { pattern: 'note', data: 1 });
    node!.knows('theirs', other!.id);
    node!.router.cast('theirs', { pattern: 'note', data: 2 });
    runtime.pass(CALL_TIMEOUT_MS);
    expect(node!.dropped).toHaveLength(1);
    expect(node!.dropped[0]).toContain('starting note');
    expect(other!.dropped[0]).toContain('theirs note');
  });
});

describe('parked messages', () => {
  it('are limited to 100,000 per node', async () => {
    const { nodes } = swarm(1);
    const [node] = nodes;
    node!.knows('lamp', node!.id, { status: RowStatus.starting });
    const calls = Array.from({ length: 100_001 }, () => node!.call('lamp', 'echo', 1));
    expect(await stateOf(calls.pop()!)).toBe('ERR_SWARM_MAILBOX_FULL');
    expect(node!.router.parked.size).toBe(100_000);
    const ends = Promise.allSettled(calls);
    node!.close();
    await ends;
    expect(node!.router.parked.size).toBe(0);
  });

  it('are retried in order without blocking the event loop', async () => {
    const { runtime, nodes } = swarm(2);
    const [caller, host] = nodes;
    caller!.transport.isFullFor = () => {
      runtime.spend(0.05);
      return false;
    };
    const names = Array.from({ length: 300 }, (_, index) => `lamp-${index}`);
    const rows = ['busy', ...names].map((name) => {
      host!.hosts(name, [host!]);
      return caller!.knows(name, host!.id, { status: RowStatus.starting });
    });
    const calls = names.map((name) => caller!.call(name, 'echo', name));
    const numbers = Array.from({ length: 300 }, (_, index) => index);
    const ordered = numbers.map((number) => caller!.call('busy', 'echo', number));
    runtime.longestTaskMs = 0;
    for (const row of rows) caller!.run(row);
    runtime.pass(1);
    // Sent while earlier calls are still being retried, but still behind them.
    ordered.push(caller!.call('busy', 'echo', 300));
    runtime.pass(100);
    expect(await Promise.all(calls)).toEqual(names);
    expect(await Promise.all(ordered)).toEqual([...numbers, 300]);
    expect(host!.host.seen.filter((seen) => typeof seen === 'number')).toEqual([...numbers, 300]);
    expect(runtime.longestTaskMs).toBeLessThanOrEqual(MAX_BLOCKING_MS);
  });

  it("don't block the event loop when every retry parks them again", () => {
    const { runtime, nodes } = swarm(2);
    const [caller, host] = nodes;
    for (let index = 0; index < 300; index++) {
      caller!.knows(`lamp-${index}`, host!.id);
      host!.hosts(`lamp-${index}`, [host!]);
    }
    const numbers = Array.from({ length: 600 }, (_, index) => index);
    const send = (number: number): void =>
      caller!.router.cast(`lamp-${number % 300}`, { pattern: 'note', data: number });
    caller!.unlinkFrom(host!);
    for (const number of numbers) send(number);
    const { transport } = caller!;
    transport.isFullFor = () => {
      runtime.spend(0.05);
      return true;
    };
    caller!.linkTo(host!);
    caller!.router.parked.retryAll();
    caller!.router.parked.retryAll();
    runtime.longestTaskMs = 0;
    runtime.pass(30);
    expect(caller!.router.parked.size).toBe(600);
    expect(runtime.longestTaskMs).toBeLessThanOrEqual(MAX_BLOCKING_MS);
    transport.isFullFor = () => false;
    runtime.pass(30);
    expect(caller!.router.parked.size).toBe(0);
    const seen = host!.host.seen as number[];
    expect(seen.filter((number) => number % 300 === 7)).toEqual([7, 307]);
  });
});
