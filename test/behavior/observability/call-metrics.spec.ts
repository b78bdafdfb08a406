// Checks that each kind of message is counted once, by the right node, and against its worker's type.
import { NotFoundException } from '@nestjs/common';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { Subject } from 'rxjs';
import { describe, expect, it } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import {
  ReadOnly,
  SwarmCluster,
  type SwarmContext,
  SwarmFeed,
  SwarmGroups,
  SwarmState,
  SwarmWorker,
} from '../../../lib/index.js';
import { countOf } from '../../../lib/nest/monitoring/histogram.js';
import { type NodeReport, OTHER, Topic } from '../../../lib/nest/monitoring/index.js';
import { KernelHolder } from '../../../lib/nest/services/kernel-holder.js';
import { eventually } from '../../support/eventually.js';
import { aborted, collect, startCluster, watch } from '../support/readers.js';

/** Resolves when a `hold` handler has started. */
let holding = promiseWithResolvers<void>();

@SwarmWorker({ mailboxLimit: 3, retryCalls: true })
class Desk {
  @SwarmState() private total = 0;
  @SwarmFeed() readonly changes = new Subject<number>();

  @MessagePattern('add')
  add(): number {
    return ++this.total;
  }

  @ReadOnly()
  @MessagePattern('read')
  read(@Payload() fails?: boolean): number {
    if (fails) throw new RangeError('unreadable');
    return this.total;
  }

  @MessagePattern('throw')
  throw(@Payload() kind?: string): void {
    throw kind === 'missing' ? new NotFoundException() : new TypeError('broken');
  }

  @MessagePattern('hold')
  async hold(@Ctx() ctx: SwarmContext): Promise<void> {
    holding.resolve();
    await aborted(ctx.signal);
    ctx.signal.throwIfAborted();
  }

  @MessagePattern('remind')
  remind(@Ctx() ctx: SwarmContext): void {
    ctx.worker.remind('add', { inMs: 60_000 });
  }

  @MessagePattern('items')
  async *items(@Payload() fails: boolean) {
    yield 1;
    if (fails) throw new TypeError('broken');
  }
}

/** Starts two nodes, and a worker on node 1 that node 0 calls. */
async function setUp() {
  holding = promiseWithResolvers();
  const started = await startCluster(2, [Desk]);
  const { cluster, registry, swarm, nameOn } = started;
  const name = nameOn(1);
  const ref = await registry(0).register(name, Desk);
  /** Requests a node's report over the link. */
  async function report(node: number) {
    const { kernel } = cluster.app(1 - node).get(KernelHolder, { strict: false });
    const query = { since: 0, limit: 0 };
    return (await kernel.monitor.ask(
      swarm(node).self.id,
      Topic.report,
      query,
      60_000,
    )) as Required<NodeReport>;
  }
  /** Returns a node's calls and failures by handler. */
  async function counts(node: number) {
    const { handlers } = (await report(node)).activity;
    return Object.fromEntries(
      handlers.map((one) => [`${one.type}.${one.pattern}`, [one.calls, one.failures]]),
    );
  }
  return { ...started, name, ref, report, counts };
}

describe('call metrics', () => {
  it("counts calls on the caller's node, and handler runs on the host", async () => {
    const { ref, name, swarm, registry, report, counts } = await setUp();
    await Promise.allSettled([ref.call('add'), ref.call('throw'), ref.call('throw', 'missing')]);
    await Promise.allSettled([ref.call('read'), ref.call('read', true), registry(1).call(name, 'add')]);
    expect(await counts(0)).toEqual({ 'Desk.add': [1, 0], 'Desk.throw': [2, 1], 'Desk.read': [2, 1] });
    expect(await counts(1)).toEqual({ 'Desk.add': [1, 0] });
    const [caller, host] = [await report(0), await report(1)];
    expect(caller.store).toBeNull();
    expect(countOf(caller.activity.types[0]!.latency)).toBe(5);
    expect(caller.activity.errors).toMatchObject([
      { name, type: 'Desk', pattern: 'read', code: 'RangeError', message: 'unreadable' },
      { name, type: 'Desk', pattern: 'throw', code: 'TypeError', message: 'broken' },
    ]);
    expect(host.activity.failing).toMatchObject([{ name, messages: 6, failures: 2 }]);
    expect(swarm(0).metrics()).toContain(
      '_call_errors_total{type="Desk",pattern="throw",code="HTTP_404"} 1\n',
    );
    expect(swarm(1).metrics()).toContain('_handler_duration_seconds_count{type="Desk",pattern="add"} 2\n');
    expect(swarm(1).metrics()).toContain('_mailbox_wait_seconds_count{type="Desk"} 6\n');
    expect(swarm(0).metrics() + swarm(1).metrics()).not.toContain(name);
  });

  it('counts casts and reminders on the node that handles or drops them', async () => {
    const { cluster, ref, name, registry, counts } = await setUp();
    ref.cast('throw');
    registry(0).cast(name, 'typo');
    await ref.call('remind');
    await cluster.advance(60_000);
    expect(await counts(0)).toEqual({ 'Desk.remind': [1, 0] });
    expect(await counts(1)).toEqual({ 'Desk.throw': [1, 1], 'Desk.typo': [1, 1], 'Desk.add': [1, 0] });
  });

  it('counts calls that reach no handler', async () => {
    const { cluster, ref, name, registry, counts, report } = await setUp();
    const controller = new AbortController();
    const patient = { timeoutMs: 100_000 };
    const held = ref.call('hold', undefined, { signal: controller.signal, ...patient });
    await holding.promise;
    const queued = [1, 2, 3].map(() => ref.call('add', undefined, patient));
    await expect(ref.call('add')).rejects.toMatchObject({ code: 'ERR_SWARM_MAILBOX_FULL' });
    expect((await report(1)).activity.mailboxes).toEqual([{ name, type: 'Desk', waiting: 3 }]);
    expect((await report(1)).activity.refusals).toEqual([
      { reason: 'mailbox-limit', count: 1, workers: [{ name, type: 'Desk', count: 1 }] },
    ]);
    expect(cluster.app(1).get(SwarmCluster).metrics()).toContain(
      'refused_calls_total{type="Desk",reason="mailbox-limit"} 1\n',
    );
    controller.abort();
    await Promise.allSettled([held, ...queued]);
    await Promise.allSettled([
      registry(0).call(name, 'read', () => 'unserializable'),
      registry(0).call('nobody', 'add'),
      registry(0).ref('new', 'Unprovided').call('add'),
    ]);
    expect(await counts(0)).toEqual({
      'Desk.hold': [1, 0],
      'Desk.add': [4, 1],
      'Desk.read': [1, 1],
      [`${OTHER}.add`]: [1, 0],
      'Unprovided.add': [1, 1],
    });
    expect((await report(1)).activity).toMatchObject({ failing: [], mailboxes: [] });
  });

  it('counts a timeout once, whether it comes from timeoutMs or from a signal', async () => {
    const { ref, counts } = await setUp();
    await expect(ref.call('hold', undefined, { timeoutMs: 5 })).rejects.toThrow('timed out');
    await expect(ref.call('hold', undefined, { signal: AbortSignal.timeout(5) })).rejects.toThrow('timeout');
    expect(await counts(0)).toEqual({ 'Desk.hold': [2, 2] });
    expect(await counts(1)).toEqual({});
  });

  it('counts a retried call once', async () => {
    const { cluster, ref, swarm } = await setUp();
    cluster.cut(0, 1);
    const reply = ref.call('add', undefined, { timeoutMs: 100_000 });
    await cluster.kill(1);
    expect(await reply).toBe(1);
    expect(swarm(0).metrics()).toContain('_calls_total{type="Desk",pattern="add"} 1\n');
    expect(swarm(0).metrics()).toContain('_call_failures_total{type="Desk",pattern="add"} 0\n');
  });

  it('counts each member of a group call', async () => {
    const { cluster, ref, registry, nameOn, counts } = await setUp();
    const groups = cluster.app(0).get(SwarmGroups, { strict: false });
    await groups.join('desks', ref);
    await groups.join('desks', await registry(0).register(nameOn(0), Desk));
    await groups.multiCall('desks', 'throw');
    expect([await counts(0), await counts(1)]).toEqual([{ 'Desk.throw': [2, 2] }, {}]);
  });

  it('counts a stream when it ends, and a subscription at its first item or error', async () => {
    const { ref, swarm, counts } = await setUp();
    await collect(ref.stream('items', false));
    await expect(collect(ref.stream('items', true))).rejects.toThrow('broken');
    const all = [watch(ref.live('read')), watch(ref.live('read')), watch(ref.feed('changes'))];
    await expect(collect(ref.live('read', true))).rejects.toThrow('unreadable');
    await eventually(() => expect(all.map(({ items }) => items.length)).toEqual([1, 1, 1]));
    await ref.call('add');
    await eventually(() => expect(all[0]!.items).toEqual([0, 1]));
    expect(await counts(0)).toEqual({
      'Desk.items': [2, 1],
      'Desk.read': [3, 1],
      'Desk.changes': [1, 0],
      'Desk.add': [1, 0],
    });
    const open = () =>
      swarm(0)
        .metrics()
        .match(/(?<=^nestjs_swarm_subscriptions).*/gm);
    expect(open()).toEqual(['{kind="stream"} 0', '{kind="live"} 2', '{kind="feed"} 1']);
    for (const { stop } of all) stop();
    expect(open()).toEqual(['{kind="stream"} 0', '{kind="live"} 0', '{kind="feed"} 0']);
  });
});
