import { describe, expect, it } from 'vitest';
import { RowStatus, type Row } from '../../../../lib/kernel/registry/row.js';
import { FrameKind, type AnswerFrame } from '../../../../lib/protocol/frame.js';
import type { ManualRuntime } from '../../common/runtime/support/manual-runtime.js';
import { Random } from '../../transport/support/random.js';
import {
  CALL_TIMEOUT_MS,
  leftOf,
  MAX_BYTES,
  type MessagingNode,
  stateOf,
  swarm,
  value,
} from './support/messaging-node.js';

/** Moves a worker from `from` to `to`, updates both nodes' rows, and reroutes its queued messages. */
function move(name: string, waiting: number, from: MessagingNode, to: MessagingNode): void {
  const deliveries = from.takeWaiting(name, waiting);
  to.host.workers.add(name);
  for (const node of [from, to]) node.moved(node.row(name), to.id);
  from.router.reroute(name, deliveries);
}

describe("messages rerouted from a moved worker's mailbox", () => {
  it('arrive in order, and their replies return through the former host', async () => {
    const { runtime, nodes } = swarm(3);
    const [caller, former, now] = nodes;
    former!.hosts('lamp', nodes);
    const calls = [1, 2].map((data) => caller!.call('lamp', 'slow', data, { chain: ['outer'] }));
    runtime.pass(1);
    const own = former!.call('lamp', 'slow', 3);
    const deadlines = former!.host.delivered.map(({ deadline }) => deadline);
    move('lamp', 3, former!, now!);
    calls.push(caller!.call('lamp', 'slow', 4));
    runtime.pass(1);
    expect(now!.host.seen).toEqual([1, 2, 3, 4]);
    const [first, , third] = now!.host.delivered;
    expect(first).toMatchObject({ kind: 'call', from: caller!.id, chain: ['outer'] });
    expect(third).toMatchObject({ from: former!.id, chain: [] });
    expect(now!.host.delivered.slice(0, 3).map(({ deadline }) => deadline)).toEqual(deadlines);
    expect(former!.router.forwardedCalls).toBe(4);
    const given = { watts: [7n] };
    for (const delivery of now!.host.delivered) delivery.reply(undefined, value(given));
    runtime.pass(1);
    expect(await Promise.all([...calls, own])).toEqual([given, given, given, given]);
    expect([
      former!.router.forwardedCalls,
      former!.forwardedCallsSettled,
      caller!.forwardedCallsSettled,
    ]).toEqual([0, 1, 0]);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it('have their replies forwarded without decoding', async () => {
    const { runtime, nodes } = swarm(3);
    const [caller, former, now] = nodes;
    former!.hosts('lamp', nodes);
    const call = caller!.call('lamp', 'slow', 1);
    runtime.pass(1);
    move('lamp', 1, former!, now!);
    runtime.pass(1);
    const decoded: unknown[] = [];
    const { decode } = former!.codec;
    former!.codec.decode = (bytes) => {
      decoded.push(bytes);
      return decode.call(former!.codec, bytes);
    };
    now!.host.delivered[0]!.reply(undefined, value('bright'));
    runtime.pass(1);
    expect(await call).toBe('bright');
    expect(decoded).toEqual([]);
    const [there] = now!.transport.of(FrameKind.Answer);
    const [back] = former!.transport.of(FrameKind.Answer);
    expect(back!.body).toBe(there!.body);
  });

  it('return errors with their original code', async () => {
    const { runtime, nodes } = swarm(3);
    const [caller, former, now] = nodes;
    former!.hosts('lamp', nodes);
    const call = caller!.call('lamp', 'slow', 1);
    runtime.pass(1);
    move('lamp', 1, former!, now!);
    now!.host.workers.delete('lamp');
    runtime.pass(1);
    expect(await stateOf(call)).toBe('ERR_SWARM_WORKER_NOT_FOUND');
    expect(former!.router.forwardedCalls).toBe(0);
  });

  it('wait on the target node while the worker is still starting there', async () => {
    const { runtime, nodes } = swarm(3);
    const [caller, former, now] = nodes;
    former!.hosts('lamp', nodes);
    const calls = [1, 2].map((data) => caller!.call('lamp', 'slow', data));
    runtime.pass(1);
    const waiting = former!.takeWaiting('lamp', 2);
    // The target hasn't read the source's release yet, so it still prefers the source's row.
    const row = now!.knows('lamp', now!.id, { status: RowStatus.prepared });
    former!.moved(former!.row('lamp'), now!.id, RowStatus.prepared);
    former!.router.reroute('lamp', waiting);
    calls.push(now!.call('lamp', 'slow', 3), former!.call('lamp', 'slow', 4));
    runtime.pass(1);
    expect(nodes.map(({ router }) => router.waiting)).toEqual([0, 0, 4]);
    expect(former!.router.forwardedCalls).toBe(2);
    now!.index.remove(now!.row('lamp'));
    runtime.pass(1);
    expect(now!.router.parked.size).toBe(4);
    now!.host.workers.add('lamp');
    now!.run(row);
    runtime.pass(1);
    // Messages forwarded by the former host go first, because some may be from the same sender.
    expect(now!.host.seen).toEqual([1, 2, 4, 3]);
    for (const delivery of now!.host.delivered) delivery.reply(undefined, value('done'));
    runtime.pass(1);
    expect(await Promise.all(calls)).toEqual(['done', 'done', 'done', 'done']);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it('stay ahead of later messages while the worker starts elsewhere', async () => {
    const { runtime, nodes } = swarm(2);
    const [former, now] = nodes;
    former!.hosts('lamp', nodes);
    const calls = [1, 2].map((data) => former!.call('lamp', 'slow', data));
    const waiting = former!.takeWaiting('lamp', 2);
    const row = former!.moved(former!.row('lamp'), now!.id, RowStatus.starting);
    // Sent after the worker stopped, but before its queued messages were rerouted.
    calls.push(former!.call('lamp', 'echo', 3));
    former!.router.reroute('lamp', waiting);
    calls.push(former!.call('lamp', 'echo', 4));
    runtime.pass(1);
    expect(former!.router.parked.size).toBe(4);
    now!.host.workers.add('lamp');
    now!.moved(now!.row('lamp'), now!.id);
    former!.run(row);
    runtime.pass(1);
    expect(now!.host.seen).toEqual([1, 2, 3, 4]);
    for (const delivery of now!.host.delivered.slice(0, 2)) delivery.reply(undefined, value('done'));
    runtime.pass(1);
    expect(await Promise.all(calls)).toEqual(['done', 'done', 3, 4]);
  });

  it("keep their deadlines if they're calls, and get the default call timeout if they're casts or publishes", async () => {
    const { runtime, nodes } = swarm(2);
    const [former, now] = nodes;
    former!.hosts('lamp', nodes, { groups: ['lights'] });
    const call = former!.call('lamp', 'slow', 1, { timeoutMs: 300 });
    former!.router.cast('lamp', { pattern: 'note', data: 2 });
    former!.groups.publish('lights', 'on', 3);
    const waiting = former!.takeWaiting('lamp', 3);
    expect(waiting.map(({ kind }) => kind)).toEqual(['call', 'cast', 'cast']);
    former!.moved(former!.row('lamp'), now!.id, RowStatus.starting);
    runtime.pass(100);
    former!.router.reroute('lamp', waiting);
    runtime.pass(199);
    expect(await stateOf(call)).toBe('pending');
    runtime.pass(1);
    await expect(call).rejects.toThrow('timed out after 300 ms');
    runtime.pass(CALL_TIMEOUT_MS - 201);
    expect(former!.dropped).toEqual([]);
    runtime.pass(1);
    expect(former!.dropped).toEqual([expect.stringMatching(/^lamp note/), expect.stringMatching(/^lamp on/)]);
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it('fail or are reported as dropped if the worker was unregistered', async () => {
    const { nodes } = swarm(1);
    const [node] = nodes;
    node!.hosts('lamp', nodes);
    const call = node!.call('lamp', 'slow', 1);
    node!.router.cast('lamp', { pattern: 'note', data: 2 });
    const waiting = node!.takeWaiting('lamp', 2);
    node!.index.remove(node!.row('lamp'));
    node!.router.reroute('lamp', waiting);
    expect(await stateOf(call)).toBe('ERR_SWARM_WORKER_NOT_FOUND');
    expect(node!.dropped).toEqual([expect.stringContaining('lamp note')]);
  });

  it('are redelivered locally if the worker restarted on the same node', async () => {
    const { runtime, nodes } = swarm(1);
    const [node] = nodes;
    node!.hosts('lamp', nodes);
    const call = node!.call('lamp', 'slow', 1);
    const waiting = node!.takeWaiting('lamp', 1);
    const row = node!.row('lamp');
    node!.index.reindex(row, () => row.update(RowStatus.suspended, row.groups));
    node!.router.reroute('lamp', waiting);
    expect(node!.router.parked.size).toBe(1);
    node!.host.workers.add('lamp');
    node!.run(row);
    runtime.pass(1);
    const [before, after] = node!.host.delivered;
    expect(after, 'one object on its whole way').toBe(before);
    after!.reply(undefined, value('again'));
    expect(await call).toBe('again');
    expect([node!.router.forwardedCalls, leftOf(runtime, nodes)]).toEqual([0, 0]);
  });

  it('are exempt from the limit on parked messages', async () => {
    const { nodes } = swarm(2);
    const [node, other] = nodes;
    node!.hosts('lamp', nodes);
    const calls = [1, 2].map((data) => node!.call('lamp', 'slow', data));
    const waiting = node!.takeWaiting('lamp', 2);
    node!.knows('starting', other!.id, { status: RowStatus.starting });
    const others = Array.from({ length: 100_000 }, () => node!.call('starting', 'echo', 1));
    node!.moved(node!.row('lamp'), other!.id, RowStatus.starting);
    node!.router.reroute('lamp', waiting);
    expect([await stateOf(calls[1]!), await stateOf(others.at(-1)!)]).toEqual(['pending', 'pending']);
    expect(node!.router.parked.size).toBe(100_002);
    expect(await stateOf(node!.call('starting', 'echo', 1))).toBe('ERR_SWARM_MAILBOX_FULL');
    const ends = Promise.allSettled([...others, ...calls]);
    node!.close();
    const codes = (await ends).map((end) => (end.status === 'rejected' ? end.reason.code : end.status));
    expect([...new Set(codes)]).toEqual(['ERR_SWARM_SHUTTING_DOWN']);
    expect(node!.router.parked.size).toBe(0);
  });

  it('wait for room on a full link instead of failing', async () => {
    const { runtime, nodes } = swarm(2);
    const [former, now] = nodes;
    former!.hosts('lamp', nodes);
    const calls = Array.from({ length: 20 }, (_, data) => former!.call('lamp', 'slow', data));
    former!.transport.room = 5;
    move('lamp', 20, former!, now!);
    const fresh = former!.call('lamp', 'slow', 20);
    runtime.pass(1);
    expect(now!.host.seen).toEqual([0, 1, 2, 3, 4]);
    expect([former!.router.forwardedCalls, former!.router.parked.size]).toEqual([5, 16]);
    for (let more = 0; more < 4; more++) {
      former!.transport.room = 5;
      runtime.pass(20);
    }
    expect(now!.host.seen).toEqual(Array.from({ length: 21 }, (_, data) => data));
    for (const delivery of now!.host.delivered) delivery.reply(undefined, undefined);
    runtime.pass(1);
    await Promise.all([...calls, fresh]);
    expect([former!.router.forwardedCalls, leftOf(runtime, nodes)]).toEqual([0, 0]);
  });
});

describe('forwarded calls', () => {
  it('are counted until they get a reply, time out, or lose their link', async () => {
    const { runtime, nodes } = swarm(3);
    const [caller, former, now] = nodes;
    caller!.knows('lamp', former!.id);
    former!.knows('lamp', now!.id);
    now!.hosts('lamp', [now!]);
    const own = former!.call('lamp', 'slow', 0);
    caller!.router.cast('lamp', { pattern: 'note', data: 0 });
    const calls = [1, 2, 3].map((data) =>
      caller!.call('lamp', 'slow', data, { timeoutMs: data === 2 ? 100 : 500 }),
    );
    runtime.pass(1);
    expect(former!.router.forwardedCalls).toBe(3);
    now!.host.delivered.find((delivery) => now!.host.payloadOf(delivery) === 1)!.reply(undefined, value('a'));
    runtime.pass(1);
    expect(former!.router.forwardedCalls).toBe(2);
    runtime.pass(100);
    expect(former!.router.forwardedCalls).toBe(1);
    expect(former!.forwardedCallsSettled).toBe(0);
    former!.unlinkFrom(now!);
    expect([former!.router.forwardedCalls, former!.forwardedCallsSettled]).toEqual([0, 1]);
    runtime.pass(1);
    expect(await Promise.all([...calls, own].map((call) => stateOf(call)))).toEqual([
      'a',
      'ERR_SWARM_CALL_TIMEOUT',
      'ERR_SWARM_NODE_UNAVAILABLE',
      'ERR_SWARM_NODE_UNAVAILABLE',
    ]);
  });

  it('wait for room on a full link instead of failing', async () => {
    const { runtime, nodes } = swarm(3);
    const [caller, former, now] = nodes;
    caller!.knows('lamp', former!.id);
    former!.knows('lamp', now!.id);
    now!.hosts('lamp', [now!]);
    former!.transport.isFullFor = ({ kind }) => kind === FrameKind.Call;
    const call = caller!.call('lamp', 'echo', 1);
    runtime.pass(10);
    expect(former!.router.parked.size).toBe(1);
    former!.transport.isFullFor = () => false;
    runtime.pass(20);
    expect(await call).toBe(1);
  });
});

describe("nodes that disagree about a worker's location", () => {
  /** Creates two nodes that each think the other hosts the worker. */
  function disagreement(): { runtime: ManualRuntime; a: MessagingNode; b: MessagingNode } {
    const { runtime, nodes } = swarm(2);
    const [a, b] = nodes;
    a!.knows('lamp', b!.id);
    b!.knows('lamp', a!.id);
    return { runtime, a: a!, b: b! };
  }
  const framesOf = (...nodes: MessagingNode[]): number =>
    nodes.reduce((count, node) => count + node.transport.of(FrameKind.Call).length, 0);

  it('park its messages until a row changes instead of bouncing them', async () => {
    const { runtime, a, b } = disagreement();
    const calls = [1, 2].map((data) => a.call('lamp', 'echo', data));
    runtime.pass(1);
    expect(framesOf(a, b)).toBeLessThanOrEqual(8);
    runtime.pass(100);
    expect(framesOf(a, b)).toBeLessThanOrEqual(8);
    expect(await stateOf(calls[0]!)).toBe('pending');
    a.host.workers.add('lamp');
    a.moved(a.row('lamp'), a.id);
    runtime.pass(1);
    expect(await Promise.all(calls)).toEqual([1, 2]);
    expect(a.host.seen).toEqual([1, 2]);
    expect(leftOf(runtime, [a, b])).toBe(0);
  });

  it("retry after a backoff if only the other node's row changes", async () => {
    const { runtime, nodes } = swarm(3);
    const [a, b, host] = nodes;
    a!.knows('lamp', b!.id);
    b!.knows('lamp', a!.id);
    const call = a!.call('lamp', 'echo', 1);
    runtime.pass(1);
    const [waits, other] = a!.router.parked.size > 0 ? [a!, b!] : [b!, a!];
    expect([waits.router.parked.size, other.router.parked.size]).toEqual([1, 0]);
    host!.hosts('lamp', [host!]);
    other.moved(other.row('lamp'), host!.id);
    runtime.pass(300);
    expect(await call).toBe(1);
  });

  it("mention the disagreement in the caller's timeout error", async () => {
    const { runtime, a, b } = disagreement();
    const call = b.call('lamp', 'echo', 1);
    runtime.pass(CALL_TIMEOUT_MS);
    await expect(call).rejects.toMatchObject({
      code: 'ERR_SWARM_CALL_TIMEOUT',
      message: expect.stringContaining("the nodes disagreed about the worker's location"),
    });
    // Four frames immediately, and four more after each backoff.
    expect(framesOf(a, b)).toBeLessThanOrEqual(20);
    expect([a.router.parked.size, b.router.parked.size, leftOf(runtime, [a, b])]).toEqual([0, 0, 0]);
  });

  it('report an undeliverable cast as dropped', () => {
    const { runtime, a, b } = disagreement();
    a.router.cast('lamp', { pattern: 'note', data: 1 });
    runtime.pass(2 * CALL_TIMEOUT_MS);
    expect(leftOf(runtime, [a, b])).toBe(0);
    const casts = [a, b].flatMap((node) => node.transport.of(FrameKind.Cast));
    expect(casts.length).toBeLessThanOrEqual(20);
    expect([...a.dropped, ...b.dropped]).toEqual([expect.stringContaining('disagreed')]);
  });
});

describe('a worker that no node can host', () => {
  it("fails calls and drops casts immediately, whether it's suspended or orphaned", async () => {
    const { runtime, nodes } = swarm(1);
    const [node] = nodes;
    node!.placeable = false;
    node!.knows('parked', node!.id, { status: RowStatus.suspended });
    const orphan = node!.knows('orphan', 'dead@h:9');
    node!.index.reindex(orphan, () => (orphan.orphaned = true));
    for (const name of ['parked', 'orphan']) {
      const call = node!.call(name, 'echo', 1);
      expect(await stateOf(call)).toBe('ERR_SWARM_NO_NODE_AVAILABLE');
      await expect(call).rejects.toThrow(`No node can host "${name}" right now`);
      node!.router.cast(name, { pattern: 'note', data: 1 });
      expect(node!.dropped.pop()).toContain(`${name} note: No node can host "${name}" right now`);
    }
    expect(leftOf(runtime, nodes)).toBe(0);
  });

  it('fails calls that were already parked', async () => {
    const { runtime, nodes } = swarm(1);
    const [node] = nodes;
    node!.knows('parked', node!.id, { status: RowStatus.suspended });
    const calls = [1, 2].map((data) => node!.call('parked', 'echo', data));
    runtime.pass(1);
    expect(await stateOf(calls[0]!)).toBe('pending');
    node!.placeable = false;
    calls.push(node!.call('parked', 'echo', 3));
    node!.router.parked.retryAll();
    runtime.pass(1);
    for (const call of calls) expect(await stateOf(call)).toBe('ERR_SWARM_NO_NODE_AVAILABLE');
    expect(node!.router.parked.size).toBe(0);
  });

  it.each([
    ['runs', RowStatus.running],
    ['starts', RowStatus.starting],
    ['arrives', RowStatus.prepared],
  ])('still receives calls if it already %s', async (_, status) => {
    const { runtime, nodes } = swarm(1);
    const [node] = nodes;
    node!.placeable = false;
    node!.host.workers.add('lamp');
    const row = node!.knows('lamp', node!.id, { status });
    const call = node!.call('lamp', 'echo', 1);
    if (status !== RowStatus.running) expect(await stateOf(call)).toBe('pending');
    node!.run(row);
    runtime.pass(1);
    expect(await call).toBe(1);
  });

  it("doesn't fail calls on a node that is still joining", async () => {
    const { nodes } = swarm(1);
    const [node] = nodes;
    node!.placeable = false;
    node!.joining = true;
    node!.knows('parked', node!.id, { status: RowStatus.suspended });
    expect(await stateOf(node!.call('parked', 'echo', 1))).toBe('pending');
  });
});

describe('a reply on a full link', () => {
  it('is replaced by a small error that says the call was handled', async () => {
    const { runtime, nodes } = swarm(2);
    const [caller, host] = nodes;
    host!.hosts('lamp', nodes);
    host!.transport.isFullFor = (frame) =>
      (frame as AnswerFrame).body.length + ((frame as AnswerFrame).error?.message.length ?? 0) > 1_000;
    const calls = [1, 2, 3].map((data) => caller!.call('lamp', 'slow', data));
    runtime.pass(1);
    const [large, small, failed] = host!.host.delivered;
    large!.reply(undefined, value('x'.repeat(2_000)));
    small!.reply(undefined, value('y'));
    failed!.reply(Object.assign(new Error('z'.repeat(2_000)), { code: 'E' }) as never, undefined);
    runtime.pass(1);
    for (const call of [calls[0]!, calls[2]!]) {
      await expect(call).rejects.toMatchObject({
        code: 'ERR_SWARM_NODE_UNAVAILABLE',
        message: `${host!.id}: the call was handled, but its reply was not sent: the link to ${caller!.id} is overloaded`,
      });
    }
    expect(await calls[1]).toBe('y');
  });
});

describe('a worker that moves repeatedly', () => {
  /** Lets `node` forward a peer's cast, so that it holds its peers' messages after the next move. */
  const forwardCast = (node: MessagingNode, { id }: MessagingNode): void =>
    node.router.onCast(id, {
      ...{ kind: FrameKind.Cast, name: 'lamp', pattern: 'note', envelope: undefined, hops: 0, from: '' },
      body: node.codec.encode('forwarded', { root: 'data', instances: 'flatten', maxBytes: 100 }),
    });

  it.each([
    ['own', ['new']],
    ['forwarded', []],
  ])(
    "delays a peer's message only for forwarded ones, if %s ones are with the former host",
    (whose, seen) => {
      const { runtime, nodes } = swarm(3);
      const [former, host, peer] = nodes as [MessagingNode, MessagingNode, MessagingNode];
      former.hosts('lamp', nodes);
      former.inboundMs = 500;
      if (whose === 'own') host.router.cast('lamp', { pattern: 'note', data: 'own' });
      else forwardCast(host, peer);
      host.host.workers.add('lamp');
      for (const node of nodes) node.moved(node.row('lamp'), host.id);
      peer.router.cast('lamp', { pattern: 'note', data: 'new' });
      runtime.pass(10);
      expect(host.host.seen).toEqual(seen);
    },
  );

  it("keeps the order while the former host's own marker is slow", () => {
    const { runtime, nodes } = swarm(4);
    const [caller, first, second, last] = nodes as [
      MessagingNode,
      MessagingNode,
      MessagingNode,
      MessagingNode,
    ];
    first.hosts('lamp', nodes);
    first.inboundMs = 300;
    forwardCast(second, last);
    for (const node of nodes) node.moved(node.row('lamp'), second.id);
    caller.router.cast('lamp', { pattern: 'note', data: 1 });
    runtime.pass(1);
    last.host.workers.add('lamp');
    for (const node of nodes) node.moved(node.row('lamp'), last.id);
    caller.router.cast('lamp', { pattern: 'note', data: 2 });
    runtime.pass(900);
    expect(last.host.seen).toEqual(['forwarded', 1, 2]);
  });

  it("doesn't report a peer's publish if this node stops waiting for its own messages", () => {
    const { runtime, nodes } = swarm(4);
    const [sender, relay, former, now] = nodes as [
      MessagingNode,
      MessagingNode,
      MessagingNode,
      MessagingNode,
    ];
    const member = { groups: ['hall'] };
    sender.knows('lamp', relay.id, member);
    now.hosts('lamp', [now], member);
    const row = relay.knows('lamp', former.id, member);
    former.inboundMs = 10_000;
    relay.router.cast('lamp', { pattern: 'note', data: 'own' });
    relay.moved(row, now.id);
    sender.groups.publish('hall', 'dim', 1);
    runtime.pass(CALL_TIMEOUT_MS + 1);
    expect([now.host.seen, sender.dropped]).toEqual([[1], []]);
  });

  it("keeps a peer's messages in order if it returns to a node whose own marker is in flight", () => {
    const { runtime, nodes } = swarm(4);
    const [peer, first, home, away] = nodes as [MessagingNode, MessagingNode, MessagingNode, MessagingNode];
    first.hosts('lamp', [first, home]);
    home.router.cast('lamp', { pattern: 'note', data: 'own' });
    runtime.pass(1);
    first.inboundMs = 300;
    home.moved(home.row('lamp'), home.id);
    const source = home.moved(home.row('lamp'), away.id);
    peer.knows('lamp', home.id);
    away.knows('lamp', home.id);
    away.inboundMs = 50;
    peer.router.cast('lamp', { pattern: 'note', data: 1 });
    runtime.pass(1);
    const target = home.knows('lamp', home.id, { status: RowStatus.prepared });
    peer.router.cast('lamp', { pattern: 'note', data: 2 });
    runtime.pass(100);
    home.host.workers.add('lamp');
    home.index.remove(source);
    home.run(target);
    runtime.pass(800);
    expect(home.host.seen).toEqual([1, 2]);
  });

  describe('a relay whose marker follows only its own cast', () => {
    const member = { groups: ['hall'] };

    function setUp() {
      const { runtime, nodes } = swarm(6);
      const [sender, relay, first, second, third, last] = nodes as [
        MessagingNode,
        MessagingNode,
        MessagingNode,
        MessagingNode,
        MessagingNode,
        MessagingNode,
      ];
      last.hosts('lamp', [first, second, third, last], member);
      sender.knows('lamp', relay.id, member);
      relay.knows('lamp', first.id, member);
      relay.router.cast('lamp', { pattern: 'note', data: 'own' });
      runtime.pass(1);
      first.inboundMs = 50;
      second.inboundMs = 300;
      const publish = (data: number): void => {
        sender.groups.publish('hall', 'dim', data);
        runtime.pass(1);
      };
      const finish = (): void => {
        for (const node of [relay, sender]) node.moved(node.row('lamp'), last.id);
        publish(2);
      };
      return { runtime, relay, first, second, third, last, publish, finish };
    }

    it("keeps the order of a peer's message that was parked before the move", () => {
      const { runtime, relay, last, publish, finish } = setUp();
      const row = relay.row('lamp');
      relay.index.reindex(row, () => row.update(RowStatus.starting, row.groups));
      publish(1);
      finish();
      runtime.pass(900);
      expect(last.host.seen).toEqual(['own', 1, 2]);
    });

    it('follows what it forwards in the meantime, after two more moves', () => {
      const { runtime, relay, second, third, last, publish, finish } = setUp();
      relay.moved(relay.row('lamp'), second.id);
      publish(1);
      relay.moved(relay.row('lamp'), third.id);
      finish();
      runtime.pass(900);
      expect(last.host.seen).toEqual(['own', 1, 2]);
    });

    it('follows what it forwards in the meantime, after the first host has exited', () => {
      const { runtime, relay, first, second, last, publish, finish } = setUp();
      relay.moved(relay.row('lamp'), second.id);
      publish(1);
      finish();
      relay.unlinkFrom(first);
      runtime.pass(900);
      expect(last.host.seen).toEqual(['own', 1, 2]);
    });
  });

  it("keeps a peer's messages in order if that peer becomes its former host while they're held", () => {
    const { runtime, nodes } = swarm(3);
    const [first, second, last] = nodes as [MessagingNode, MessagingNode, MessagingNode];
    first.hosts('lamp', nodes);
    forwardCast(last, first);
    runtime.pass(1);
    // The marker of the last host takes 50 ms to reach the first, and its second one as long to reach the second.
    first.inboundMs = second.inboundMs = 50;
    last.host.workers.add('lamp');
    last.moved(last.row('lamp'), second.id);
    last.moved(last.row('lamp'), last.id);
    second.moved(second.row('lamp'), last.id);
    second.router.cast('lamp', { pattern: 'note', data: 1 });
    runtime.pass(70);
    second.router.cast('lamp', { pattern: 'note', data: 2 });
    runtime.pass(200);
    expect(last.host.seen).toEqual([1, 2]);
  });

  it("keeps the order if the second target's row arrives before the first one is running", () => {
    const { runtime, nodes } = swarm(3);
    const [caller, first, second] = nodes as [MessagingNode, MessagingNode, MessagingNode];
    second.hosts('lamp', [first, second]);
    caller.knows('lamp', first.id, { status: RowStatus.prepared, fence: 1 }).lacksPredecessor = false;
    first.inboundMs = 50;
    caller.router.cast('lamp', { pattern: 'note', data: 1 });
    caller.knows('lamp', second.id, { status: RowStatus.prepared, fence: 2 });
    caller.router.cast('lamp', { pattern: 'note', data: 2 });
    runtime.pass(200);
    expect(second.host.seen).toEqual([1, 2]);
  });

  it.each(['cast', 'publish'])(
    "keeps the order of a %s if the target's row arrives before the source's",
    (how) => {
      const { runtime, nodes } = swarm(3);
      const [caller, source, target] = nodes as [MessagingNode, MessagingNode, MessagingNode];
      const send = (data: number) =>
        how === 'cast'
          ? caller.router.cast('lamp', { pattern: 'note', data })
          : caller.groups.publish('hall', 'note', data);
      source.hosts('lamp', [source, target], { fence: 1, groups: ['hall'] });
      for (const node of [caller, target])
        node.knows('lamp', target.id, { status: RowStatus.prepared, fence: 2, groups: ['hall'] });
      send(1);
      runtime.pass(1);
      caller.knows('lamp', source.id, { fence: 1, groups: ['hall'] });
      send(2);
      runtime.pass(1);
      expect(source.host.seen).toEqual([1, 2]);
    },
  );

  /** Rows replicate in order but with a delay, so most nodes have outdated rows most of the time. */
  it.each(Array.from({ length: 20 }, (_, index) => index + 1))(
    'receives every message exactly once and replies to every call (seed %i)',
    async (seed) => {
      const random = new Random(seed);
      const { runtime, nodes } = swarm(4);
      const free = new Map<string, number>();
      /** Runs `change` on `to` after a random delay, in order with earlier changes from `of`. */
      const later = (of: MessagingNode, to: MessagingNode, change: () => void): void => {
        const key = `${of.id} ${to.id}`;
        const at = Math.max(runtime.now() + random.below(10), free.get(key) ?? 0);
        free.set(key, at);
        runtime.after(at - runtime.now(), change);
      };
      const rows = new Map<MessagingNode, Map<MessagingNode, Row>>(nodes.map((node) => [node, new Map()]));
      const lingering = new Map<MessagingNode, Row>();
      /**
       * Applies a row change from `of` on `to`. A moved worker's old row stays visible until the new one
       * arrives.
       */
      const tell = (
        of: MessagingNode,
        to: MessagingNode,
        status: RowStatus | undefined,
        fence: number,
      ): void => {
        const mine = rows.get(to)!;
        const row = mine.get(of);
        if (status === undefined) {
          mine.delete(of);
          if (to.index.rowsOf('lamp').some((other) => other.fence > row!.fence)) return to.index.remove(row!);
          const before = lingering.get(to);
          lingering.set(to, row!);
          return before && to.index.remove(before);
        }
        if (row?.fence === fence) {
          return to.index.reindex(row, () => row.update(status, []));
        }
        mine.set(of, to.knows('lamp', of.id, { status, fence }));
        const left = lingering.get(to);
        if (!left || left.fence > fence) return undefined;
        lingering.delete(to);
        return to.index.remove(left);
      };
      const change = (of: MessagingNode, status: RowStatus | undefined, fence: number): void => {
        tell(of, of, status, fence);
        for (const to of nodes) if (to !== of) later(of, to, () => tell(of, to, status, fence));
      };
      let host = nodes[0]!;
      host.host.workers.add('lamp');
      for (const node of nodes) tell(host, node, RowStatus.running, 1);
      const handled: string[] = [];
      let done = 0;
      /** Handles some of the queued messages, as the worker would. */
      const work = (): void => {
        const { delivered } = host.host;
        for (let count = random.below(4); count > 0 && done < delivered.length; count--) {
          const delivery = delivered[done++]!;
          const data = host.host.payloadOf(delivery) as string;
          handled.push(data);
          delivery.reply(undefined, value(data));
        }
      };
      const calls: Array<Promise<unknown>> = [];
      const sent = nodes.map(() => 0);
      let target: MessagingNode | undefined;
      for (let step = 0; step < 300; step++) {
        const sender = random.below(nodes.length);
        const data = `${sender} ${sent[sender]!++}`;
        if (random.bool()) calls.push(nodes[sender]!.call('lamp', 'slow', data, { timeoutMs: 100_000 }));
        else nodes[sender]!.router.cast('lamp', { pattern: 'note', data });
        work();
        const fence = step + 2;
        if (!target && step < 280 && random.next() < 0.2) {
          const [from, to] = [host, random.pick(nodes.filter((node) => node !== host))];
          target = to;
          tell(to, to, RowStatus.prepared, fence);
          for (const node of nodes) {
            if (node === to) continue;
            later(to, node, () => {
              tell(to, node, RowStatus.prepared, fence);
              if (node !== from) return;
              // The source releases the worker once it has read the target's row.
              const waiting = from.host.delivered.slice(done);
              from.host.delivered.length = 0;
              from.host.workers.delete('lamp');
              done = 0;
              host = to;
              tell(from, from, undefined, fence);
              from.router.reroute('lamp', waiting);
              for (const other of nodes) {
                if (other === from) continue;
                later(from, other, () => {
                  tell(from, other, undefined, fence);
                  if (other !== to) return;
                  to.host.workers.add('lamp');
                  change(to, RowStatus.running, fence);
                  target = undefined;
                });
              }
            });
          }
        }
        runtime.pass(random.below(3));
      }
      for (let rounds = 0; rounds < 2_000 && handled.length < 300; rounds++) {
        runtime.pass(1);
        work();
      }
      runtime.pass(10);
      expect(handled).toHaveLength(300);
      expect(new Set(handled).size).toBe(300);
      expect(nodes.flatMap(({ dropped }) => dropped)).toEqual([]);
      await Promise.all(calls);
      expect(nodes.map(({ router }) => router.forwardedCalls + router.pending.size + router.waiting)).toEqual(
        [0, 0, 0, 0],
      );
    },
  );
});

describe('a local message that has to be forwarded', () => {
  it('fails with a size error that names its data', async () => {
    const { nodes } = swarm(2);
    const [former, now] = nodes;
    former!.hosts('lamp', nodes);
    // Copying only computes a lower bound on the size.
    const large = Array.from({ length: 30_000 }, () => 123_456.789);
    const call = former!.call('lamp', 'slow', large);
    move('lamp', 1, former!, now!);
    await expect(call).rejects.toMatchObject({
      code: 'ERR_SWARM_PAYLOAD_TOO_LARGE',
      message: expect.stringContaining('data is'),
      maxBytes: MAX_BYTES,
    });
  });
});
