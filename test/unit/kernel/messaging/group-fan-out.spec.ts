import { describe, expect, it } from 'vitest';
import { PayloadTooLargeError, RemoteError } from '../../../../lib/common/errors/index.js';
import { ManualRuntime } from '../../common/runtime/support/manual-runtime.js';
import { RowStatus } from '../../../../lib/kernel/registry/row.js';
import { FrameEncoder } from '../../../../lib/protocol/codec/frame-codec.js';
import { type Frame, FrameKind } from '../../../../lib/protocol/frame.js';
import { wasNotHandled } from '../../../../lib/kernel/workers/api/not-handled.error.js';
import { WaitingBytes } from '../../../../lib/kernel/workers/mailbox/waiting-bytes.js';
import { MAX_BYTES, MessagingNode, stateOf, value, leftOf } from './support/messaging-node.js';

const TIMEOUT_MS = 1_000;

/** Creates three nodes with two group members each. The first has `m0` and `m1`. */
function group(): { runtime: ManualRuntime; nodes: MessagingNode[] } {
  const runtime = new ManualRuntime();
  const nodes = Array.from({ length: 3 }, (_, index) => new MessagingNode(`n${index}@h:${index}`, runtime));
  nodes.forEach((node, index) => {
    for (const other of nodes.slice(index + 1)) node.linkTo(other);
  });
  for (let member = 0; member < 6; member++) {
    nodes[Math.floor(member / 2)]!.hosts(`m${member}`, nodes, { groups: ['lights'] });
  }
  return { runtime, nodes };
}

async function passWithPromises(runtime: ManualRuntime, ms: number): Promise<void> {
  for (const until = runtime.now() + ms; runtime.now() < until;) {
    runtime.pass(Math.min(10, until - runtime.now()));
    await stateOf(Promise.resolve());
  }
  runtime.pass(0);
}

async function outcomesOf(
  runtime: ManualRuntime,
  node: MessagingNode,
  pattern: string,
  afterMs: number,
  meanwhile: () => void | Promise<void> = () => undefined,
): Promise<Record<string, unknown>> {
  const call = { pattern, data: 'hello', timeoutMs: TIMEOUT_MS, chain: [] };
  const work = node.groups.multiCall('lights', call);
  await passWithPromises(runtime, 1);
  await meanwhile();
  await passWithPromises(runtime, afterMs);
  const outcomes = await work;
  return Object.fromEntries(
    outcomes.map((outcome) => [
      outcome.row.name,
      'error' in outcome ? (outcome.error as Error & { code: string }).code : outcome.value,
    ]),
  );
}

describe('a publish', () => {
  it('reaches every member with one frame per node', () => {
    const { runtime, nodes } = group();
    expect(nodes[0]!.groups.publish('lights', 'on', { level: 3 })).toBe(6);
    runtime.pass(1);
    for (const node of nodes) expect(node.host.seen).toEqual([{ level: 3 }, { level: 3 }]);
    const frames = nodes[0]!.transport.of(FrameKind.Publish);
    expect(frames.map(({ names }) => names)).toEqual([
      ['m2', 'm3'],
      ['m4', 'm5'],
    ]);
    expect(frames[0]!.body).toBe(frames[1]!.body);
    expect(nodes[1]!.host.delivered[0]).toMatchObject({ kind: 'cast', from: nodes[0]!.id });
  });

  it('reports only the frames that a lost host has not confirmed', () => {
    const { runtime, nodes } = group();
    const [publisher, host] = nodes;
    for (const pattern of ['done', 'queued']) publisher!.groups.publish('lights', pattern, 1);
    runtime.pass(60_000);
    for (const message of host!.host.delivered.slice(0, 3)) message.reply(undefined);
    runtime.pass(1);
    publisher!.unlinkFrom(host!);
    runtime.pass(1);
    expect(publisher!.dropped).toEqual([expect.stringMatching(/^lights queued: members on n1.* may have/)]);
  });

  it('tells the sender if a forwarded message is lost', () => {
    const { runtime, nodes } = group();
    const [publisher, former, next] = nodes;
    former!.moved(former!.row('m2'), next!.id);
    next!.moved(next!.row('m2'), next!.id);
    next!.host.workers.add('m2');
    publisher!.groups.publish('lights', 'queued', 1);
    runtime.pass(10);
    former!.unlinkFrom(next!);
    runtime.pass(10);
    expect(publisher!.dropped).toEqual([expect.stringMatching(/^lights queued: members on n1.*n2/)]);
  });

  it('sends nothing to an empty group', () => {
    const { nodes } = group();
    expect(nodes[0]!.groups.publish('nobody', 'on', 1)).toBe(0);
    expect(nodes[0]!.transport.sent).toEqual([]);
  });

  it('reports the members behind a full link as dropped, and those behind a broken one after the timeout', () => {
    const { runtime, nodes } = group();
    const [publisher, , other] = nodes;
    publisher!.unlinkFrom(other!);
    publisher!.groups.publish('lights', 'on', 1);
    publisher!.transport.room = 0;
    publisher!.groups.publish('lights', 'on', 2);
    runtime.pass(1);
    expect(publisher!.dropped.map((line) => line.split(' ')[0])).toEqual(['m2', 'm3']);
    runtime.pass(TIMEOUT_MS);
    expect(publisher!.dropped).toHaveLength(6);
    expect(publisher!.host.seen).toEqual([1, 1, 2, 2]);
  });

  it('reports the message as dropped for a member that rejects it', () => {
    const { runtime, nodes } = group();
    nodes[1]!.host.workers.delete('m2');
    nodes[0]!.groups.publish('lights', 'on', 1);
    runtime.pass(1);
    expect(nodes[1]!.dropped).toHaveLength(1);
    expect(nodes[1]!.dropped[0]).toContain('m2 on');
  });

  it('returns the number of members, and reports the unreachable ones', () => {
    const { runtime, nodes } = group();
    const [publisher] = nodes;
    // The member rejects it immediately, as a full mailbox would.
    publisher!.host.workers.delete('m0');
    expect(publisher!.groups.publish('lights', 'on', 1)).toBe(6);
    publisher!.transport.room = 0;
    expect(publisher!.groups.publish('lights', 'on', 2)).toBe(6);
    expect(publisher!.dropped.map((line) => line.split(' ')[0])).toEqual([
      'm0',
      'm0',
      'm2',
      'm3',
      'm4',
      'm5',
    ]);
    runtime.pass(1);
    expect(nodes.map(({ host }) => host.seen)).toEqual([
      [1, 2],
      [1, 1],
      [1, 1],
    ]);
  });

  it('reports every member as dropped if the sender may not publish', () => {
    const { nodes } = group();
    nodes[0]!.groups.publish('lights', 'on', 1, 'not now');
    expect(nodes[0]!.dropped).toEqual(
      ['m0', 'm1', 'm2', 'm3', 'm4', 'm5'].map((name) => `${name} on: not now`),
    );
    expect(nodes[0]!.transport.sent).toEqual([]);
    expect(nodes[0]!.host.delivered).toEqual([]);
  });

  it("throws before sending anything if the data can't be serialized", () => {
    const { nodes } = group();
    for (const refusal of [undefined, 'not now'])
      expect(() => nodes[0]!.groups.publish('lights', 'on', () => 1, refusal)).toThrow('data');
    expect(nodes[0]!.host.delivered).toEqual([]);
    expect(nodes[0]!.dropped).toEqual([]);
  });
});

describe('a multi-call', () => {
  it("collects all members' replies in one frame per node", async () => {
    const { runtime, nodes } = group();
    const outcomes = await outcomesOf(runtime, nodes[0]!, 'echo', 1);
    expect(Object.keys(outcomes).sort()).toEqual(['m0', 'm1', 'm2', 'm3', 'm4', 'm5']);
    expect(new Set(Object.values(outcomes))).toEqual(new Set(['hello']));
    expect(nodes[1]!.transport.of(FrameKind.MultiAnswer)).toHaveLength(1);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it('resolves immediately for an empty group', async () => {
    const { nodes } = group();
    const call = { pattern: 'echo', data: 1, timeoutMs: TIMEOUT_MS, chain: [] };
    expect(await nodes[0]!.groups.multiCall('nobody', call)).toEqual([]);
  });

  it("returns fast members' replies when slow members time out", async () => {
    const { runtime, nodes } = group();
    const outcomes = await outcomesOf(runtime, nodes[0]!, 'slow', TIMEOUT_MS, () => {
      for (const { host } of nodes) host.delivered[0]!.reply(undefined, value('quick'));
    });
    expect(outcomes).toEqual({
      m0: 'quick',
      m1: 'ERR_SWARM_CALL_TIMEOUT',
      m2: 'quick',
      m3: 'ERR_SWARM_CALL_TIMEOUT',
      m4: 'quick',
      m5: 'ERR_SWARM_CALL_TIMEOUT',
    });
    for (const { host } of nodes) host.delivered[1]!.reply(undefined, value('too late'));
    runtime.pass(1);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it("isn't affected if a member mutates its reply while others are still running", async () => {
    const { runtime, nodes } = group();
    const outcomes = await outcomesOf(runtime, nodes[0]!, 'slow', 1, () => {
      for (const { host } of nodes) {
        const total = { litres: 1 };
        host.delivered[0]!.reply(undefined, value(total));
        total.litres = 2;
        host.delivered[1]!.reply(undefined, value('slow'));
      }
    });
    for (const member of ['m0', 'm2', 'm4']) expect(outcomes[member]).toEqual({ litres: 1 });
  });

  it("names the call cycle in a local or remote member's timeout error", async () => {
    const { runtime, nodes } = group();
    const call = { pattern: 'slow', data: 1, timeoutMs: TIMEOUT_MS, chain: ['m2', 'm0'] };
    const work = nodes[0]!.groups.multiCall('lights', call);
    await passWithPromises(runtime, TIMEOUT_MS);
    const reasons = (await work).map((outcome) => [
      outcome.row.name,
      'error' in outcome ? outcome.error.message.split(' ms')[1] : 'answered',
    ]);
    expect(Object.fromEntries(reasons)).toEqual({
      m0: ': "m0" waits for itself: m0 -> m0',
      m1: '',
      m2: ': "m2" waits for itself: m2 -> m0 -> m2',
      m3: '',
      m4: '',
      m5: '',
    });
  });

  it('returns an error for each member on a disconnected, silent, or overloaded node', async () => {
    const { runtime, nodes } = group();
    const [caller, lost, silent] = nodes;
    const outcomes = await outcomesOf(runtime, caller!, 'slow', TIMEOUT_MS, () => {
      for (const delivery of caller!.host.delivered) delivery.reply(undefined, value('here'));
      caller!.unlinkFrom(lost!);
      silent!.transport.loses = () => true;
    });
    expect(outcomes).toEqual({
      m0: 'here',
      m1: 'here',
      m2: 'ERR_SWARM_NODE_UNAVAILABLE',
      m3: 'ERR_SWARM_NODE_UNAVAILABLE',
      m4: 'ERR_SWARM_CALL_TIMEOUT',
      m5: 'ERR_SWARM_CALL_TIMEOUT',
    });
    caller!.linkTo(lost!);
    caller!.transport.room = 0;
    const overloaded = await outcomesOf(runtime, caller!, 'echo', 1);
    expect(overloaded['m4']).toBe('ERR_SWARM_NODE_UNAVAILABLE');
  });

  it('distinguishes members that were never called from those whose reply was lost', async () => {
    const { runtime, nodes } = group();
    const [caller, unlinked, lost] = nodes;
    // The membership hasn't noticed yet.
    caller!.transport.unlink(unlinked!.id);
    const work = caller!.groups.multiCall('lights', { pattern: 'slow', data: 1, timeoutMs: 50, chain: [] });
    await passWithPromises(runtime, 1);
    caller!.unlinkFrom(lost!);
    await passWithPromises(runtime, 50);
    const notHandled = (await work).filter((outcome) => 'error' in outcome && wasNotHandled(outcome.error));
    expect(notHandled.map(({ row }) => row.name)).toEqual(['m2', 'm3']);
  });

  it("returns an error for a member that is unregistered or missing from its node's reply", async () => {
    const { runtime, nodes } = group();
    nodes[1]!.index.remove(nodes[1]!.row('m2'));
    const outcomes = await outcomesOf(runtime, nodes[0]!, 'echo', 1);
    expect(outcomes['m2']).toBe('ERR_SWARM_WORKER_NOT_FOUND');
    expect(outcomes['m3']).toBe('hello');
    nodes[1]!.transport.loses = ({ kind }) => kind === FrameKind.MultiAnswer;
    const work = nodes[0]!.groups.multiCall('lights', {
      pattern: 'echo',
      data: 1,
      timeoutMs: 50,
      chain: [],
    });
    await passWithPromises(runtime, 1);
    const { id } = nodes[0]!.transport.of(FrameKind.MultiCall, nodes[1]!.id).at(-1)!;
    const results = [['m3', null, null]] as const;
    nodes[0]!.groups.onMultiAnswer(nodes[1]!.id, { kind: FrameKind.MultiAnswer, id, parts: 1, results });
    const m2 = (await work).find(({ row }) => row.name === 'm2');
    expect(m2).toMatchObject({ error: { code: 'ERR_SWARM_NODE_UNAVAILABLE' } });
  });

  it("turns an unserializable or oversized reply into that member's error", async () => {
    const { runtime, nodes } = group();
    const outcomes = await outcomesOf(runtime, nodes[0]!, 'slow', 1, () => {
      for (const { host } of nodes) {
        host.delivered[0]!.reply(
          undefined,
          value(() => 1),
        );
        host.delivered[1]!.reply(undefined, value('x'.repeat(MAX_BYTES + 1)));
      }
    });
    for (const member of ['m0', 'm2', 'm4']) expect(outcomes[member]).toBe('ERR_SWARM_UNSERIALIZABLE');
    for (const member of ['m1', 'm3', 'm5']) expect(outcomes[member]).toBe('ERR_SWARM_PAYLOAD_TOO_LARGE');
  });

  it("rejects if its data can't be serialized", async () => {
    const { nodes } = group();
    const call = { pattern: 'echo', data: () => 1, timeoutMs: TIMEOUT_MS, chain: [] };
    expect(await stateOf(nodes[0]!.groups.multiCall('lights', call))).toBe('ERR_SWARM_UNSERIALIZABLE');
  });
});

describe('a payload shared by group members', () => {
  it.each(['publish', 'multiCall'] as const)("counts once toward each node's memory limit with %s", (how) => {
    const { runtime, nodes } = group();
    const call = { pattern: 'on', data: 'hello', timeoutMs: TIMEOUT_MS, chain: [] };
    if (how === 'publish') nodes[0]!.groups.publish('lights', 'on', 'hello');
    else void nodes[0]!.groups.multiCall('lights', call);
    runtime.pass(1);
    const [frame] = nodes[0]!.transport.of(how === 'publish' ? FrameKind.Publish : FrameKind.MultiCall);
    for (const { host } of nodes) {
      const waiting = new WaitingBytes();
      for (const message of host.delivered) waiting.add(message);
      expect([host.delivered.length, waiting.total]).toEqual([2, frame!.body.length]);
    }
  });
});

describe('a member that moves', () => {
  /** Moves `m2` from the second node to the third without telling the first. */
  function moved(): ReturnType<typeof group> {
    const swarm = group();
    const [, former, now] = swarm.nodes;
    former!.host.workers.delete('m2');
    now!.host.workers.add('m2');
    for (const node of [former!, now!]) node.moved(node.row('m2'), now!.id);
    return swarm;
  }

  it('receives a publish exactly once, whether or not the sender knows about the move', () => {
    const { runtime, nodes } = moved();
    for (const [index, node] of nodes.entries()) {
      expect(node.groups.publish('lights', 'on', index)).toBe(6);
      runtime.pass(1);
    }
    const seen = nodes.map(({ host }) => host.delivered.map(({ name }) => name));
    expect(seen[1]).toEqual(['m3', 'm3', 'm3']);
    expect(seen[2]!.filter((name) => name === 'm2')).toHaveLength(3);
    const taken = nodes[2]!.host.delivered.filter(({ name }) => name === 'm2');
    expect(taken.map(({ from }) => from)).toEqual(nodes.map(({ id }) => id));
    for (const { host } of nodes)
      for (const message of host.delivered) if (host.workers.has(message.name)) message.reply(undefined);
    runtime.pass(10);
    expect(nodes.flatMap(({ dropped }) => dropped)).toEqual([]);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it("replies exactly once to a multi-call from a node that doesn't know about the move", async () => {
    const { runtime, nodes } = moved();
    const outcomes = await outcomesOf(runtime, nodes[0]!, 'echo', 1);
    expect(new Set(Object.values(outcomes))).toEqual(new Set(['hello']));
    const asked = nodes.flatMap(({ host }) => host.delivered.map(({ name }) => name));
    expect(asked.sort()).toEqual(['m0', 'm1', 'm2', 'm3', 'm4', 'm5']);
    expect(nodes[2]!.host.delivered.find(({ name }) => name === 'm2')!.from).toBe(nodes[0]!.id);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it('receives group messages from every node once its move has finished', async () => {
    const { runtime, nodes } = group();
    const [caller, former, now] = nodes;
    former!.host.workers.delete('m2');
    const rows = nodes.map((node) => node.moved(node.row('m2'), now!.id, RowStatus.prepared));
    // The caller doesn't know that the first half of the move is complete.
    caller!.index.remove(caller!.row('m2'));
    caller!.knows('m2', former!.id, { groups: ['lights'] });
    const calls = [caller!, former!, now!].map((node) =>
      node.groups.multiCall('lights', { pattern: 'echo', data: 7, timeoutMs: TIMEOUT_MS, chain: [] }),
    );
    expect(now!.groups.publish('lights', 'on', 8)).toBe(6);
    await passWithPromises(runtime, 10);
    expect(now!.host.delivered.map(({ name }) => name)).not.toContain('m2');
    now!.host.workers.add('m2');
    former!.run(rows[1]!);
    now!.run(rows[2]!);
    await passWithPromises(runtime, 1);
    for (const call of calls) {
      expect((await call).map((outcome) => ('value' in outcome ? outcome.value : outcome.error))).toEqual(
        Array.from({ length: 6 }, () => 7),
      );
    }
    const taken = now!.host.delivered.filter(({ name }) => name === 'm2');
    expect(taken.map(({ kind }) => kind).sort()).toEqual(['call', 'call', 'call', 'cast']);
    // The caller followed its outdated row, so the message waited on another node.
    expect(caller!.router.parked.size).toBe(0);
  });

  it('receives a publish after earlier messages from the same node', () => {
    const { runtime, nodes } = group();
    const [caller, former] = nodes;
    caller!.unlinkFrom(former!);
    caller!.router.cast('m2', { pattern: 'note', data: 'first' });
    caller!.linkTo(former!);
    caller!.groups.publish('lights', 'note', 'second');
    caller!.router.parked.retryAll();
    caller!.groups.publish('lights', 'note', 'third');
    runtime.pass(1);
    const seen = former!.host.delivered.filter(({ name }) => name === 'm2');
    expect(seen.map((delivery) => former!.host.payloadOf(delivery))).toEqual(['first', 'second', 'third']);
  });

  it('is reported as dropped or not found if it has stopped in the meantime', async () => {
    const { runtime, nodes } = group();
    const [caller, former] = nodes;
    former!.index.remove(former!.row('m2'));
    caller!.groups.publish('lights', 'on', 1);
    runtime.pass(1);
    expect(former!.dropped).toEqual([expect.stringContaining('no worker is registered as "m2"')]);
    former!.host.workers.delete('m3');
    const outcomes = await outcomesOf(runtime, caller!, 'echo', 1);
    expect([outcomes['m2'], outcomes['m3']]).toEqual([
      'ERR_SWARM_WORKER_NOT_FOUND',
      'ERR_SWARM_WORKER_NOT_FOUND',
    ]);
  });

  it("times out without affecting other members if it doesn't arrive in time", async () => {
    const { runtime, nodes } = group();
    const [, former, now] = nodes;
    former!.moved(former!.row('m2'), now!.id, RowStatus.prepared);
    const outcomes = await outcomesOf(runtime, nodes[0]!, 'echo', TIMEOUT_MS);
    expect(outcomes['m2']).toBe('ERR_SWARM_CALL_TIMEOUT');
    expect(outcomes['m3']).toBe('hello');
    expect(former!.router.parked.size).toBe(0);
    expect(leftOf(runtime, nodes)).toBe(0);
  });
});

describe('a large group', () => {
  it('is split into bounded frames that reach each member once', async () => {
    const runtime = new ManualRuntime();
    const nodes = [new MessagingNode('a@h:1', runtime), new MessagingNode('b@h:2', runtime)] as const;
    nodes[0].linkTo(nodes[1]);
    const members = 10_000;
    for (let index = 0; index < members; index++) nodes[1].hosts(`m${index}`, nodes, { groups: ['lights'] });
    expect(nodes[0].groups.publish('lights', 'on', 1)).toBe(members);
    const call = { pattern: 'echo', data: 2, timeoutMs: TIMEOUT_MS, chain: [] };
    const work = nodes[0].groups.multiCall('lights', call);
    runtime.pass(1);
    await stateOf(work);
    runtime.pass(1);
    expect(await work).toHaveLength(members);
    expect(nodes[1].host.delivered).toHaveLength(2 * members);
    for (const kind of [FrameKind.Publish, FrameKind.MultiCall] as const) {
      const sizes = nodes[0].transport.of(kind).map(({ names }) => names.length);
      expect([sizes.length, Math.max(...sizes) <= 4096]).toEqual([3, true]);
    }
  });
});

describe('multi-call replies that exceed one frame', () => {
  const LARGE = Math.floor(0.7 * MAX_BYTES);
  const isAnswer = (frame: Frame): boolean => frame.kind === FrameKind.MultiAnswer;

  /** Makes every member return a large reply. */
  function answerLarge(nodes: readonly MessagingNode[]): void {
    for (const { host } of nodes)
      for (const delivery of host.delivered) delivery.reply(undefined, value('x'.repeat(LARGE)));
  }

  it('arrive in several frames', async () => {
    const { runtime, nodes } = group();
    const outcomes = await outcomesOf(runtime, nodes[0]!, 'slow', 2, () => answerLarge(nodes));
    for (const member of ['m0', 'm1', 'm2', 'm3', 'm4', 'm5']) expect(outcomes[member]).toHaveLength(LARGE);
    const frames = nodes[1]!.transport.of(FrameKind.MultiAnswer);
    expect(frames.map(({ parts, results }) => [parts, results.length])).toEqual([
      [2, 1],
      [2, 1],
    ]);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it('are accepted in any order', async () => {
    const { runtime, nodes } = group();
    const [caller, host] = nodes;
    let held: Frame | undefined;
    host!.transport.loses = (frame) => {
      if (!isAnswer(frame) || held) return false;
      held = frame;
      return true;
    };
    const outcomes = await outcomesOf(runtime, caller!, 'slow', 1, async () => {
      answerLarge(nodes);
      await passWithPromises(runtime, 5);
      if (held?.kind === FrameKind.MultiAnswer) caller!.groups.onMultiAnswer(host!.id, held);
    });
    for (const member of ['m2', 'm3']) expect(outcomes[member]).toHaveLength(LARGE);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it.each([
    ['by the deadline', TIMEOUT_MS, 'ERR_SWARM_CALL_TIMEOUT', () => undefined],
    [
      'before the link is lost',
      1,
      'ERR_SWARM_NODE_UNAVAILABLE',
      ([caller, host]: readonly MessagingNode[]) => caller!.unlinkFrom(host!),
    ],
  ] as const)('are returned in part if only some arrive %s', async (_, afterMs, code, then) => {
    const { runtime, nodes } = group();
    let isSecond = false;
    nodes[1]!.transport.loses = (frame) => {
      if (!isAnswer(frame)) return false;
      isSecond = !isSecond;
      return !isSecond;
    };
    const outcomes = await outcomesOf(runtime, nodes[0]!, 'slow', afterMs, async () => {
      answerLarge(nodes);
      await passWithPromises(runtime, 5);
      then(nodes);
    });
    expect(outcomes['m2']).toHaveLength(LARGE);
    expect([outcomes['m3'], outcomes['m4']?.toString().length]).toEqual([code, LARGE]);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it('are split based on the size of errors too', async () => {
    const { runtime, nodes } = group();
    const [caller, host] = nodes;
    for (let member = 6; member < 30; member++) host!.hosts(`m${member}`, nodes, { groups: ['lights'] });
    const encoder = new FrameEncoder();
    host!.transport.isFullFor = (frame) => {
      const { head, tail } = encoder.encode(frame);
      const bytes = head.length + (tail?.length ?? 0);
      if (bytes > 1.1 * MAX_BYTES) throw new PayloadTooLargeError('a frame', bytes, MAX_BYTES);
      return false;
    };
    const outcomes = await outcomesOf(runtime, caller!, 'slow', 2, () => {
      const payload = 'x'.repeat(MAX_BYTES / 8);
      for (const message of nodes.flatMap((node) => node.host.delivered)) {
        if (Number(message.name.slice(1)) % 6 === 2) message.reply(undefined, value('good'));
        else message.reply(new RemoteError({ name: 'Error', message: 'no', payload }));
      }
    });
    for (let member = 0; member < 30; member++)
      expect(outcomes[`m${member}`]).toBe(member % 6 === 2 ? 'good' : 'ERR_SWARM_REMOTE');
    expect(host!.transport.of(FrameKind.MultiAnswer).length).toBeLessThan(6);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it("fail only the members in a frame that the link can't send", async () => {
    for (const isFull of [true, false]) {
      const { runtime, nodes } = group();
      let large = 0;
      nodes[1]!.transport.isFullFor = (frame) => {
        const bytes = isAnswer(frame) && 'results' in frame ? JSON.stringify(frame.results).length : 0;
        if (bytes < LARGE || large++ === 0) return false;
        if (isFull) return true;
        throw new PayloadTooLargeError('a frame', bytes, LARGE);
      };
      const outcomes = await outcomesOf(runtime, nodes[0]!, 'slow', 2, () => answerLarge(nodes));
      expect(outcomes['m2']).toHaveLength(LARGE);
      expect(outcomes['m3']).toBe(isFull ? 'ERR_SWARM_NODE_UNAVAILABLE' : 'ERR_SWARM_PAYLOAD_TOO_LARGE');
    }
  });
});

describe('multi-call replies on a full link', () => {
  it('are replaced by a small error for each member', async () => {
    const { runtime, nodes } = group();
    nodes[1]!.transport.isFullFor = (frame) =>
      frame.kind === FrameKind.MultiAnswer && frame.results.some(([, body]) => (body?.length ?? 0) > 1_000);
    const outcomes = await outcomesOf(runtime, nodes[0]!, 'slow', 2, () => {
      for (const { host } of nodes) {
        for (const delivery of host.delivered) delivery.reply(undefined, value('x'.repeat(2_000)));
      }
    });
    expect([outcomes['m2'], outcomes['m3']]).toEqual([
      'ERR_SWARM_NODE_UNAVAILABLE',
      'ERR_SWARM_NODE_UNAVAILABLE',
    ]);
    expect(outcomes['m4']).toHaveLength(2_000);
  });
});
