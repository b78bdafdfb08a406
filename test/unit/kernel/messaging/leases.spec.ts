import { describe, expect, it } from 'vitest';
import { MailboxFullError, RemoteError } from '../../../../lib/common/errors/index.js';
import { RowStatus } from '../../../../lib/kernel/registry/row.js';
import { type AnswerFrame, FrameKind } from '../../../../lib/protocol/frame.js';
import { ManualRuntime } from '../../common/runtime/support/manual-runtime.js';
import { MAX_BYTES, MessagingNode, stateOf, value } from './support/messaging-node.js';

const UNAVAILABLE = 'ERR_SWARM_NODE_UNAVAILABLE';
/** The offset between two nodes' clocks. */
const AHEAD_MS = 1_000_000;

function aheadOf(runtime: ManualRuntime, ms: number): ManualRuntime {
  return new Proxy(runtime, {
    get(target, key: keyof ManualRuntime) {
      const property: unknown = target[key];
      if (key === 'now') return () => target.now() + ms;
      return typeof property === 'function' ? property.bind(target) : property;
    },
  });
}

/** Creates linked nodes, each with a clock that is ahead of the previous node's. */
function swarm(count: number): { runtime: ManualRuntime; nodes: MessagingNode[] } {
  const runtime = new ManualRuntime();
  const nodes = Array.from({ length: count }, (_, index) => {
    return new MessagingNode(`n${index}@h:${index}`, aheadOf(runtime, index * AHEAD_MS));
  });
  nodes.forEach((node, index) => {
    for (const other of nodes.slice(index + 1)) node.linkTo(other);
  });
  return { runtime, nodes };
}

/** Replies to the node's most recent message under a lease with `leaseMs` remaining. */
function answer(node: MessagingNode, leaseMs: number, given: unknown = 'done'): void {
  node.host.delivered.at(-1)!.reply(undefined, value(given), node.runtime.now() + leaseMs);
}

function answersOf(node: MessagingNode): AnswerFrame[] {
  return node.transport.of(FrameKind.Answer);
}

async function passWithPromises(runtime: ManualRuntime, ms: number): Promise<void> {
  await stateOf(Promise.resolve());
  for (const until = runtime.now() + ms; runtime.now() < until;) {
    runtime.pass(Math.min(10, until - runtime.now()));
    await stateOf(Promise.resolve());
  }
  runtime.pass(0);
}

describe('a reply produced under a lease', () => {
  it("carries the remaining lease time in whole milliseconds, measured from the call's arrival", async () => {
    const { runtime, nodes } = swarm(2);
    const [caller, host] = nodes;
    host!.hosts('lamp', nodes);
    const call = caller!.call('lamp', 'slow', 1, { timeoutMs: 60_000 });
    runtime.pass(5_000);
    answer(host!, 700.9);
    runtime.pass(0);
    expect(await call).toBe('done');
    expect(answersOf(host!)[0]!.validityMs).toBe(5_700);
  });

  it("has no expiration if there's no lease or the handler didn't run", async () => {
    const { runtime, nodes } = swarm(2);
    const [caller, host] = nodes;
    host!.hosts('lamp', nodes);
    host!.inboundMs = 10_000;
    caller!.inboundMs = 10_000;
    const calls = [1, 2].map((data) => caller!.call('lamp', 'slow', data, { timeoutMs: 60_000 }));
    runtime.pass(10_000);
    const [first, second] = host!.host.delivered;
    first!.reply(undefined, value('done'));
    second!.reply(new MailboxFullError('lamp', 1), undefined);
    runtime.pass(10_000);
    expect(await Promise.all(calls.map(stateOf))).toEqual(['done', 'ERR_SWARM_MAILBOX_FULL']);
    expect(answersOf(host!).map((frame) => 'validityMs' in frame)).toEqual([false, false]);
  });

  it.each<[string, number, number, unknown]>([
    // The reply is immediate and valid for 1,000 ms, which is 980 ms after allowing for clock drift.
    ['is accepted after a slow return trip', 0, 980, 'done'],
    ['expires if the return trip takes 1 ms too long', 0, 981, UNAVAILABLE],
    ['is accepted after a slow outbound trip', 980, 0, 'done'],
    ['expires if the outbound trip takes 1 ms too long', 981, 0, UNAVAILABLE],
    ['is accepted after two slow trips', 490, 490, 'done'],
    ['expires if the two trips take 1 ms too long', 490, 491, UNAVAILABLE],
  ])('%s', async (_, thereMs, backMs, outcome) => {
    for (const fails of [false, true]) {
      const { runtime, nodes } = swarm(2);
      const [caller, host] = nodes;
      host!.hosts('lamp', nodes);
      host!.inboundMs = thereMs;
      caller!.inboundMs = backMs;
      const call = caller!.call('lamp', 'slow', 1, { timeoutMs: 60_000 });
      runtime.pass(thereMs);
      const failure = new RemoteError({ name: 'Error', message: 'no' });
      const goodUntil = host!.runtime.now() + 1_000;
      if (fails) host!.host.delivered[0]!.reply(failure, undefined, goodUntil);
      else answer(host!, 1_000);
      runtime.pass(backMs);
      expect(await stateOf(call)).toBe(fails && outcome === 'done' ? 'ERR_SWARM_REMOTE' : outcome);
      if (outcome === UNAVAILABLE) {
        await expect(call).rejects.toThrow(
          'n1@h:1: the reply from "lamp" was discarded because its lease has expired or is about to',
        );
      }
    }
  });

  it('never expires for a local caller', async () => {
    const { runtime, nodes } = swarm(1);
    const [node] = nodes;
    node!.hosts('lamp', nodes);
    const call = node!.call('lamp', 'slow', 1);
    runtime.pass(1);
    answer(node!, 0);
    expect(await call).toBe('done');
  });

  it('loses some of its remaining lease time at each node that forwards it', async () => {
    const { runtime, nodes } = swarm(3);
    const [caller, former, host] = nodes;
    caller!.knows('lamp', former!.id);
    former!.knows('lamp', host!.id);
    host!.hosts('lamp', [host!]);
    former!.inboundMs = 20;
    host!.inboundMs = 30;
    caller!.inboundMs = 10;
    const call = caller!.call('lamp', 'slow', 1);
    runtime.pass(50);
    answer(host!, 100);
    runtime.pass(20 + 10);
    expect(await call).toBe('done');
    expect(answersOf(host!)[0]!.validityMs).toBe(100);
    // The call was forwarded on arrival, so 98% of the time remains from then on.
    expect(answersOf(former!)[0]!.validityMs).toBe(98);
  });

  it.each<[string, number, number, unknown]>([
    ['accepted in time', 30, 6, 'done'],
    ['expired at the forwarding node', 39, 0, UNAVAILABLE],
    ['expired at the caller', 30, 7, UNAVAILABLE],
  ])('is checked at each hop: %s', async (_, firstMs, secondMs, outcome) => {
    const { runtime, nodes } = swarm(3);
    const [caller, former, host] = nodes;
    caller!.knows('lamp', former!.id);
    former!.knows('lamp', host!.id);
    host!.hosts('lamp', [host!]);
    host!.inboundMs = 60;
    const call = caller!.call('lamp', 'slow', 1, { timeoutMs: 60_000 });
    runtime.pass(60);
    former!.inboundMs = firstMs;
    caller!.inboundMs = secondMs;
    answer(host!, 100);
    runtime.pass(firstMs + secondMs);
    expect(await stateOf(call)).toBe(outcome);
    // A reply that expires in transit becomes an error with no expiration.
    const [frame] = answersOf(former!);
    if (firstMs === 39) expect([frame!.validityMs, frame!.error?.code]).toEqual([undefined, UNAVAILABLE]);
    expect([caller!.router.pending.size, former!.router.pending.size]).toEqual([0, 0]);
    expect(former!.router.forwardedCalls).toBe(0);
  });

  it("doesn't lose lease time for the period in which the call was parked before being sent", async () => {
    const { runtime, nodes } = swarm(2);
    const [caller, host] = nodes;
    host!.host.workers.add('lamp');
    host!.knows('lamp', host!.id);
    const row = caller!.knows('lamp', host!.id, { status: RowStatus.starting });
    const call = caller!.call('lamp', 'slow', 1, { timeoutMs: 60_000 });
    runtime.pass(20_000);
    caller!.transport.room = 0;
    caller!.run(row);
    runtime.pass(10_000);
    caller!.transport.room = 1;
    runtime.pass(100);
    answer(host!, 200);
    runtime.pass(0);
    expect(await call).toBe('done');
    expect(answersOf(host!)[0]!.validityMs).toBeLessThanOrEqual(300);
  });

  it("loses lease time for the period that the call spent in a moved worker's mailbox", async () => {
    const { runtime, nodes } = swarm(3);
    const [caller, former, host] = nodes;
    former!.hosts('lamp', nodes);
    const call = caller!.call('lamp', 'slow', 1, { timeoutMs: 60_000 });
    runtime.pass(2_000);
    const waiting = former!.takeWaiting('lamp', 1);
    host!.host.workers.add('lamp');
    for (const node of [former!, host!]) node.moved(node.row('lamp'), host!.id);
    former!.router.reroute('lamp', waiting);
    runtime.pass(1_000);
    answer(host!, 500);
    runtime.pass(0);
    expect(await call).toBe('done');
    expect(answersOf(host!)[0]!.validityMs).toBe(1_500);
    // 98% of 1,500 ms since the call was rerouted, plus the 2,000 ms that it waited before that.
    expect(answersOf(former!)[0]!.validityMs).toBe(3_470);
  });

  it("keeps its expiration time when it's replaced by a size error", async () => {
    const { runtime, nodes } = swarm(2);
    const [caller, host] = nodes;
    host!.hosts('lamp', nodes);
    const call = caller!.call('lamp', 'slow', 1);
    runtime.pass(0);
    answer(host!, 500, 'x'.repeat(MAX_BYTES + 1));
    runtime.pass(0);
    expect(await stateOf(call)).toBe('ERR_SWARM_PAYLOAD_TOO_LARGE');
    expect(answersOf(host!)[0]!.validityMs).toBe(500);
  });
});

describe('multi-call replies produced under leases', () => {
  /** Starts a multi-call to two members per node. `outcomes` resolves to each member's result. */
  function group(count: number) {
    const { runtime, nodes } = swarm(count);
    for (let member = 0; member < 2 * count; member++) {
      nodes[Math.floor(member / 2)]!.hosts(`m${member}`, nodes, { groups: ['lights'] });
    }
    const call = { pattern: 'slow', data: 0, timeoutMs: 60_000, chain: [] };
    const work = nodes[0]!.groups.multiCall('lights', call);
    const outcomes = async (): Promise<Record<string, unknown>> =>
      Object.fromEntries(
        (await work).map((outcome) => [
          outcome.row.name,
          'error' in outcome ? (outcome.error as Error & { code: string }).code : outcome.value,
        ]),
      );
    /** Makes a member reply under a lease with `leaseMs` remaining, or without a lease. */
    const reply = (member: number, leaseMs?: number): void => {
      const node = nodes[Math.floor(member / 2)]!;
      const delivery = node.host.delivered.find(({ name }) => name === `m${member}`)!;
      const goodUntil = leaseMs === undefined ? undefined : node.runtime.now() + leaseMs;
      delivery.reply(undefined, value(member), goodUntil);
    };
    return { runtime, nodes, outcomes, reply, pass: (ms: number) => passWithPromises(runtime, ms) };
  }

  it('are sent with the shortest remaining lease time among them', async () => {
    const { nodes, outcomes, reply, pass } = group(2);
    await pass(10);
    reply(0, 500);
    reply(1);
    reply(2, 700);
    await pass(100);
    reply(3, 300);
    await pass(10);
    expect(await outcomes()).toEqual({ m0: 0, m1: 1, m2: 2, m3: 3 });
    expect(nodes[1]!.transport.of(FrameKind.MultiAnswer)[0]!.validityMs).toBe(410);
  });

  it('never expire if no member has a lease', async () => {
    const { nodes, outcomes, reply, pass } = group(2);
    await pass(10);
    for (const member of [0, 1, 2]) reply(member);
    await pass(20_000);
    reply(3);
    await pass(10);
    expect(await outcomes()).toEqual({ m0: 0, m1: 1, m2: 2, m3: 3 });
    expect(nodes[1]!.transport.of(FrameKind.MultiAnswer)[0]).not.toHaveProperty('validityMs');
  });

  it("are dropped individually if they expire while waiting for their node's slowest member", async () => {
    const { nodes, outcomes, reply, pass } = group(2);
    await pass(10);
    reply(0, 100);
    reply(1);
    reply(2, 100);
    await pass(200);
    reply(3, 300);
    await pass(10);
    // `m0` is on the calling node, which received its reply in time.
    expect(await outcomes()).toEqual({ m0: 0, m1: 1, m2: UNAVAILABLE, m3: 3 });
    // The shortest validity among the replies that haven't expired.
    expect(nodes[1]!.transport.of(FrameKind.MultiAnswer)[0]!.validityMs).toBe(510);
  });

  it('stay valid once received, however long other nodes take', async () => {
    const { outcomes, reply, pass } = group(3);
    await pass(10);
    for (const member of [0, 1, 2]) reply(member, 5_000);
    reply(3, 100);
    await pass(200);
    for (const member of [4, 5]) reply(member, 5_000);
    await pass(10);
    expect(await outcomes()).toEqual({ m0: 0, m1: 1, m2: 2, m3: 3, m4: 4, m5: 5 });
  });

  it.each<[number, number, boolean]>([
    [490, 490, true],
    [490, 500, false],
    [500, 490, false],
  ])('expire based on the round trip: %d ms out, %d ms back', async (thereMs, backMs, inTime) => {
    const { nodes, outcomes, reply, pass } = group(2);
    nodes[1]!.inboundMs = thereMs;
    nodes[0]!.inboundMs = backMs;
    await pass(thereMs);
    for (const member of [0, 1]) reply(member);
    for (const member of [2, 3]) reply(member, 1_000);
    await pass(backMs);
    const [m2, m3] = inTime ? [2, 3] : [UNAVAILABLE, UNAVAILABLE];
    expect(await outcomes()).toEqual({ m0: 0, m1: 1, m2, m3 });
  });

  it("include a moved member's reply and its remaining lease time", async () => {
    const { runtime, nodes, outcomes, reply, pass } = group(3);
    const [, former, host] = nodes;
    await pass(10);
    const waiting = former!.takeWaiting('m2', 1);
    host!.host.workers.add('m2');
    for (const node of [former!, host!]) node.moved(node.row('m2'), host!.id);
    former!.router.reroute('m2', waiting);
    runtime.pass(0);
    answer(host!, 1_000, 'moved');
    for (const member of [0, 1, 3, 4, 5]) reply(member);
    await pass(10);
    expect(await outcomes()).toMatchObject({ m2: 'moved', m3: 3 });
    expect(former!.transport.of(FrameKind.MultiAnswer)[0]!.validityMs).toBe(990);
  });
});
