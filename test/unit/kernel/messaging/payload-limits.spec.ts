import { describe, expect, it } from 'vitest';
import { FrameKind } from '../../../../lib/protocol/frame.js';
import { leftOf, stateOf, swarm, value, type MessagingNode } from './support/messaging-node.js';

const LIMIT_BYTES = 1_000;
const LARGE = 'x'.repeat(LIMIT_BYTES);
const REFUSED = 'ERR_SWARM_PAYLOAD_TOO_LARGE';

/** Creates two nodes with one worker each. The second has a lower payload limit. */
function unequal(): ReturnType<typeof swarm> & {
  readonly large: MessagingNode;
  readonly small: MessagingNode;
} {
  const { runtime, nodes } = swarm(2);
  const [large, small] = nodes as [MessagingNode, MessagingNode];
  large.limits.set(small.id, LIMIT_BYTES);
  large.hosts('lamp', nodes, { groups: ['lights'] });
  small.hosts('lantern', nodes, { groups: ['lights'] });
  return { runtime, nodes, large, small };
}

describe("a peer's payload limit", () => {
  it('fails an oversized call and drops an oversized cast without sending them', async () => {
    const { runtime, nodes, large } = unequal();
    const call = large.call('lantern', 'echo', LARGE);
    expect(await stateOf(call)).toBe(REFUSED);
    await expect(call).rejects.toThrow(`data for ${nodes[1]!.id} is`);
    large.router.cast('lantern', { pattern: 'echo', data: LARGE });
    expect(large.dropped).toEqual([expect.stringMatching(/^lantern echo: data for .* the limit is 1000/)]);
    expect(large.transport.sent).toEqual([]);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it('replaces an oversized reply with an error', async () => {
    const { runtime, nodes, large, small } = unequal();
    const call = small.call('lamp', 'slow', 1);
    runtime.pass(1);
    large.host.delivered[0]!.reply(undefined, value(LARGE));
    runtime.pass(1);
    expect(await stateOf(call)).toBe(REFUSED);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it("drops an oversized publish only for that peer's members", () => {
    const { runtime, large, small } = unequal();
    large.groups.publish('lights', 'on', LARGE);
    runtime.pass(1);
    expect(large.host.seen).toEqual([LARGE]);
    expect(small.host.seen).toEqual([]);
    expect(large.dropped).toEqual([expect.stringContaining('lantern on: data for')]);
  });

  it('fails only the affected member for an oversized multi-call or reply', async () => {
    const { runtime, nodes, large, small } = unequal();
    const outcomes = async (caller: MessagingNode, data: unknown): Promise<Record<string, unknown>> => {
      const work = caller.groups.multiCall('lights', {
        ...{ pattern: 'slow', data, timeoutMs: undefined, chain: [] },
      });
      runtime.pass(1);
      for (const { host } of nodes)
        for (const delivery of host.delivered.splice(0)) delivery.reply(undefined, value(LARGE));
      await stateOf(work);
      runtime.pass(1);
      return Object.fromEntries(
        (await work).map((one) => [
          one.row.name,
          'error' in one ? (one.error as Error & { code: string }).code : 'answered',
        ]),
      );
    };
    expect(await outcomes(large, LARGE)).toEqual({ lamp: 'answered', lantern: REFUSED });
    expect(large.transport.of(FrameKind.MultiCall)).toEqual([]);
    expect(await outcomes(small, 1)).toEqual({ lamp: REFUSED, lantern: 'answered' });
    expect(leftOf(runtime, nodes)).toBe(0);
  });
});
