import { describe, expect, it } from 'vitest';
import { RowStatus } from '../../../../lib/kernel/registry/row.js';
import { CALL_TIMEOUT_MS, leftOf, stateOf, swarm, value } from './support/messaging-node.js';

describe('a call that creates a call cycle', () => {
  it('is delivered, and logs one warning on arrival', async () => {
    const { runtime, nodes } = swarm(2);
    const [caller, host] = nodes;
    host!.hosts('a', nodes);
    host!.host.occupied.add('a');
    const calls = [1, 2].map((data) => caller!.call('a', 'ask', data, { chain: ['x', 'a', 'b'] }));
    runtime.pass(1);
    expect(host!.warnings).toEqual([
      expect.stringContaining(
        'the call "ask" to "a" creates a call cycle: "a" waits for itself: a -> b -> a.',
      ),
    ]);
    for (const delivery of host!.host.delivered) delivery.reply(undefined, value('answered'));
    runtime.pass(1);
    expect(await Promise.all(calls)).toEqual(['answered', 'answered']);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it("logs no warning if the worker is below its concurrency limit or isn't in the call chain", () => {
    const { runtime, nodes } = swarm(1);
    const [node] = nodes;
    node!.hosts('a', nodes);
    void stateOf(node!.call('a', 'ask', 1, { chain: ['a', 'b'] }));
    node!.host.occupied.add('a');
    void stateOf(node!.call('a', 'ask', 1, { chain: ['b', 'c'] }));
    void stateOf(node!.call('a', 'ask', 1));
    runtime.pass(CALL_TIMEOUT_MS);
    expect(node!.warnings).toEqual([]);
  });

  it('is named in the timeout error of every call to a worker in the cycle, on any node', async () => {
    const { runtime, nodes } = swarm(2);
    const [outside, host] = nodes;
    host!.hosts('a', nodes);
    host!.hosts('b', nodes);
    const outer = [outside!.call('a', 'go', 1), host!.call('a', 'go', 1), outside!.call('b', 'go', 1)];
    runtime.pass(1);
    host!.host.occupied.add('a');
    const inner = host!.call('a', 'ask', 1, { chain: ['a', 'b'] });
    runtime.pass(CALL_TIMEOUT_MS - 30);
    expect(await Promise.all([...outer, inner].map(stateOf))).toEqual(Array(4).fill('pending'));
    runtime.pass(30);
    for (const call of [...outer, inner])
      await expect(call).rejects.toThrow('timed out after 1000 ms: "a" waits for itself: a -> b -> a');
    // The cycle is gone, so a later timeout must not mention it.
    const later = outside!.call('a', 'go', 1);
    runtime.pass(CALL_TIMEOUT_MS);
    await expect(later).rejects.toThrow(/timed out after 1000 ms$/);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it('is detected when a worker multi-calls its own group', async () => {
    const { runtime, nodes } = swarm(1);
    const [node] = nodes;
    node!.hosts('a', nodes, { groups: ['all'] });
    const outer = node!.call('a', 'go', 1);
    node!.host.occupied.add('a');
    const call = { pattern: 'ask', data: 1, timeoutMs: 2 * CALL_TIMEOUT_MS, chain: ['a'] };
    const answers = node!.groups.multiCall('all', call);
    runtime.pass(CALL_TIMEOUT_MS);
    expect(node!.warnings).toEqual([expect.stringContaining('"a" waits for itself: a -> a')]);
    await expect(outer).rejects.toThrow('"a" waits for itself: a -> a');
    node!.host.delivered.at(-1)!.reply(undefined, value(1));
    expect(await answers).toHaveLength(1);
    expect(node!.router.cycles.describe('a')).toBe('');
  });

  it('is detected when a starting worker waits for the call', () => {
    const { runtime, nodes } = swarm(1);
    const [node] = nodes;
    node!.knows('a', node!.id, { status: RowStatus.starting });
    void stateOf(node!.call('a', 'ask', 1, { chain: ['a', 'b'] }));
    void stateOf(node!.call('a', 'ask', 1, { chain: ['b'] }));
    expect(node!.warnings).toEqual([expect.stringContaining('"a" waits for itself: a -> b -> a')]);
    runtime.pass(CALL_TIMEOUT_MS);
  });
});
