import { describe, expect, it } from 'vitest';
import type { DiscoveryProvider } from '../../../../lib/discovery/discovery-provider.interface.js';
import { staticQuorumRing } from '../../../../lib/kernel/distribution/index.js';
import { VirtualRuntime } from '../../../../lib/common/runtime/virtual-runtime.js';
import { FrameKind } from '../../../../lib/protocol/frame.js';
import type { MemoryTransport } from '../../../../lib/transport/memory/memory-transport.js';
import { KernelSwarm, type KernelSwarmNode, workerType } from '../assembly/support/kernel-swarm.js';

function upAt({ kernel }: KernelSwarmNode): number {
  return kernel.nodes().filter(({ status }) => status === 'up').length;
}

/** Returns a discovery provider that finds only the first node. */
function seedOf(swarm: KernelSwarm): DiscoveryProvider {
  return { name: 'seed', candidates: async () => (await swarm.everyone.candidates()).slice(0, 1) };
}

/** Returns an array that collects the types of the node's future events. */
function eventsOf({ kernel }: KernelSwarmNode): string[] {
  const types: string[] = [];
  kernel.onEvent(({ type }) => types.push(type));
  return types;
}

describe('a joining node', () => {
  it('searches for peers before starting alone', async () => {
    const swarm = new KernelSwarm();
    const node = swarm.boot();
    await swarm.scheduler.advance(900);
    expect(node.kernel.self.status).toBe('joining');
    await swarm.settle(node.started, 1_000);
    expect(node.kernel.self.status).toBe('up');
  });

  it('comes up immediately if no discovery is configured', async () => {
    const swarm = new KernelSwarm();
    const node = swarm.boot({ discovery: [] });
    await swarm.settle(node.started, 10);
    expect(node.kernel.self.status).toBe('up');
  });

  it('forms one cluster with nodes that start at the same time', async () => {
    for (const count of [2, 3, 5, 10]) {
      const swarm = new KernelSwarm();
      const nodes = await swarm.form(count);
      expect(nodes.map(upAt)).toEqual(nodes.map(() => count));
      expect(swarm.scheduler.now).toBeLessThan(5_000);
    }
  });

  it('comes up only when every member has accepted it', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    swarm.loses = (frame, from) => frame.kind === FrameKind.JoinAccepted && from === b!.key;
    const late = swarm.boot();
    await swarm.until(() => upAt(late) === 2);
    await swarm.scheduler.advance(1_000);
    expect(late.kernel.self.status).toBe('joining');
    swarm.loses = () => false;
    swarm.network.breakLink(late.key, b!.key);
    await swarm.until(() => late.kernel.self.status === 'up');
    await swarm.until(() => upAt(a!) === 3);
  });

  it('finds all nodes through one seed node and requests few member lists', async () => {
    for (const count of [2, 3, 12]) {
      const swarm = new KernelSwarm();
      let lists = 0;
      swarm.loses = (frame) => {
        if (frame.kind === FrameKind.MemberList && frame.members.length > 0) lists++;
        return false;
      };
      const nodes = await swarm.form(count, { discovery: [seedOf(swarm)] });
      expect(nodes.map(upAt)).toEqual(nodes.map(() => count));
      expect(swarm.scheduler.now).toBeLessThan(2_000);
      expect(lists, `of ${count} nodes`).toBeLessThanOrEqual(2 * count);
      lists = 0;
      const late = swarm.boot({ discovery: [seedOf(swarm)] });
      await swarm.until(() => upAt(late) === count + 1, 1_000);
      expect(lists).toBeLessThanOrEqual(2);
    }
  });

  it("waits for its peers' member lists and requests a lost list again", async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2, { discovery: [seedOf(swarm)] });
    swarm.loses = (frame) => frame.kind === FrameKind.MemberList && frame.members.length > 0;
    const late = swarm.boot({ discovery: [seedOf(swarm)] });
    await swarm.until(() => upAt(a!) === 2 && a!.kernel.nodes().length === 3);
    await swarm.scheduler.advance(1_500);
    expect([late.kernel.self.status, late.kernel.nodes().length]).toEqual(['joining', 2]);
    const ready = late.kernel.ready({ timeoutMs: 10 });
    await swarm.outcome(ready);
    await expect(ready).rejects.toThrow(`waiting for ${a!.kernel.self.id}`);
    swarm.loses = () => false;
    await swarm.until(() => [a!, b!, late].every((node) => upAt(node) === 3), 2_000);
  });

  it('merges two clusters by linking to one node in each', async () => {
    const swarm = new KernelSwarm();
    const [a, b, c, d] = await Promise.all(
      [0, 1, 2, 3].map(async (index) => swarm.boot({ discovery: index % 2 === 1 ? [of(index - 1)] : [] })),
    );
    function of(index: number): DiscoveryProvider {
      return { name: 'one', candidates: async () => [{ host: '10.0.0.1', port: 7000 + index }] };
    }
    const all = [a!, b!, c!, d!];
    await swarm.until(() => all.every((node) => upAt(node) === 2), 5_000);
    const meets = swarm.boot({ discovery: [of(1), of(2)] });
    await swarm.until(() => [...all, meets].every((node) => upAt(node) === 5), 2_000);
  });

  it('stops waiting for a member that crashes', async () => {
    const swarm = new KernelSwarm();
    const [, b] = await swarm.form(2);
    swarm.loses = (frame, from) => frame.kind === FrameKind.JoinAccepted && from === b!.key;
    const late = swarm.boot();
    await swarm.until(() => upAt(late) === 2);
    swarm.crash(b!);
    await swarm.until(() => late.kernel.self.status === 'up', 2_000);
  });

  it('uses a relay within about a second if only other nodes can reach a member', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    const names = Array.from({ length: 20 }, (_, index) => `name-${index}`);
    await Promise.all(names.map((name) => swarm.settle(b!.kernel.register(name, 'Device', undefined, {}))));
    const opened: string[] = [];
    b!.kernel.onEvent((event) => event.type === 'relay-opened' && opened.push(`${event.node} ${event.via}`));
    swarm.network.cut('10.0.0.1:7002', b!.key);
    const from = swarm.scheduler.now;
    const late = swarm.boot({ port: 7002 });
    await swarm.until(() => [a!, b!, late].every((node) => upAt(node) === 3), 5_000);
    expect(swarm.scheduler.now - from).toBeLessThan(1_500);
    expect(opened).toEqual([`${late.kernel.self.id} ${a!.kernel.self.id}`]);
    const isThere = (name: string): boolean => late.kernel.lookup(name)?.node === b!.kernel.self.id;
    const name = names.find(isThere) ?? 'none is there';
    const echo = { pattern: 'echo', data: 7, timeoutMs: 100, chain: [] };
    expect(await swarm.settle(late.kernel.call(name, echo))).toBe(7);
  });

  it('gives up on a member that no node can reach, and logs a warning', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    for (const key of ['10.0.0.1:7002', a!.key]) swarm.network.cut(key, b!.key);
    const from = swarm.scheduler.now;
    const late = swarm.boot({ port: 7002 });
    await swarm.until(() => upAt(late) >= 1 && upAt(a!) >= 2);
    expect(late.kernel.self.status).toBe('joining');
    await swarm.until(() => late.kernel.self.status === 'up', 8_000);
    expect(swarm.scheduler.now - from, 'one dial, one poll, and one discovery round').toBeLessThan(2_000);
    const warned = late.logger.lines.filter((line) => line.includes('WARN'));
    expect(warned).toEqual([
      expect.stringContaining(`${b!.kernel.self.id} is listed as a member by other nodes`),
    ]);
  });

  it("stays joining and warns once if running nodes can't link to it", async () => {
    const swarm = new KernelSwarm();
    const members = await swarm.form(2);
    swarm.network.hide('10.0.0.1:7002');
    const late = swarm.boot({ port: 7002 });
    await swarm.scheduler.advance(30_000);
    expect([late.kernel.self.status, ...members.map(upAt)]).toEqual(['joining', 2, 2]);
    const [why, ...others] = late.logger.lines.filter((line) => line.includes("can't finish joining"));
    expect(why).toContain("it can't reach 10.0.0.1:7002; check that the hostname resolves there");
    expect(others).toEqual([]);
    for (const { logger } of members)
      expect(logger.lines.filter((line) => line.includes('WARN')).length).toBeLessThan(2);
    swarm.network.show('10.0.0.1:7002');
    await swarm.until(() => upAt(late) === 3, 5_000);
  });

  it('finishes starting at its deadline even if it is still joining, and logs which nodes it is waiting for', async () => {
    const swarm = new KernelSwarm();
    const [a] = await swarm.form(1);
    swarm.loses = (frame) => frame.kind === FrameKind.JoinAccepted;
    const late = swarm.boot();
    await swarm.settle(late.started, 6_000);
    expect(late.kernel.self.status).toBe('joining');
    expect(late.logger.lines.join('\n')).toContain(a!.kernel.self.id);
    const ready = late.kernel.ready({ timeoutMs: 500 });
    expect(await swarm.outcome(ready)).toBe('ERR_SWARM_OPERATION_TIMEOUT');
  });
});

describe('a rejected node', () => {
  // By mistake, another process uses this node's name and address. The node keeps dialing.
  it('logs the rejection at most once a minute', async () => {
    const swarm = new KernelSwarm();
    const address = { host: '10.0.0.1', port: 7099 };
    let asked = 0;
    const refusing = swarm.network.transport(address, new VirtualRuntime(swarm.scheduler));
    await refusing.open(() => ({
      ...{ linkOpened() {}, linkClosed() {}, drained() {}, frame() {}, dialed() {} },
      hello: () => ({
        ...{ cluster: 'test', protocol: { min: 4, max: 9 }, status: 'up', roll: 0 },
        node: {
          ...{ id: 'other@10.0.0.1:7099', name: 'other', ...address, incarnation: 1, firstIncarnation: 1 },
          ...{ weight: 1, labels: {}, hosting: true, types: [], leaseMs: 3_000, quorums: {} },
        },
      }),
      admit: ({ node, status }) => {
        // A node that is still joining would take a new incarnation.
        if (status === 'joining') return { code: 'closing', message: 'not yet' };
        asked++;
        return { code: 'stale-incarnation', message: 'it was replaced', incarnation: node.incarnation };
      },
    }));
    const node = swarm.boot({
      discovery: [{ name: 'one', candidates: () => Promise.resolve([address]) }],
    });
    await swarm.until(() => node.kernel.self.status === 'up');
    const told = (): number => node.logger.lines.filter((line) => line.includes('it was replaced')).length;
    asked = 0;
    await swarm.scheduler.advance(50_000);
    expect(asked).toBeGreaterThan(5);
    expect(told()).toBe(1);
    await swarm.scheduler.advance(15_000);
    expect(told()).toBe(2);
  });
});

describe('a node that joins or leaves a large cluster with a quorum', () => {
  it("has its details sent once per link, and doesn't cause other nodes' details to be resent", async () => {
    const swarm = new KernelSwarm();
    const count = 12;
    const types = [workerType('Once', { strategy: staticQuorumRing({ size: 7 }) })];
    await swarm.form(count, { types });
    await swarm.scheduler.advance(1_000);
    let described = 0;
    swarm.loses = (frame) => {
      if (frame.kind === FrameKind.QuorumView) described += frame.nodeInfos.length;
      return false;
    };
    const late = swarm.boot({ types });
    await swarm.settle(late.started);
    await swarm.scheduler.advance(1_000);
    // Each node sends the newcomer's details to all the others, and all members' details to the newcomer.
    expect(described).toBeLessThanOrEqual(3 * (count + 1) ** 2);
    described = 0;
    swarm.crash(late);
    await swarm.scheduler.advance(10_000);
    expect(described).toBe(0);
  });
});

describe('a full link', () => {
  it('resends a dropped quorum view once it has drained', async () => {
    const swarm = new KernelSwarm();
    const types = [workerType('Once', { strategy: staticQuorumRing({ size: 2 }) })];
    const [a, b] = await swarm.form(2, { types });
    const hasLease = (): boolean => a!.kernel.inspect().leases.every(({ leftMs }) => leftMs > 0);
    await swarm.until(hasLease);
    // The other two nodes' next views include a third node, but neither view reaches `a`.
    swarm.loses = ({ kind }, from) => kind === FrameKind.QuorumView && from !== a!.key;
    const late = swarm.boot({ types });
    await swarm.settle(late.started);
    await swarm.until(() => !hasLease());
    await swarm.scheduler.advance(5_000);
    expect(hasLease()).toBe(false);
    swarm.loses = () => false;
    (b!.transport as MemoryTransport).handler!.drained(a!.kernel.self.id);
    await swarm.until(hasLease, 1_000);
  });
});

describe('a member', () => {
  it('is declared down immediately if its address refuses connections', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    swarm.crash(b!);
    await swarm.until(() => upAt(a!) === 1, 500);
  });

  it('is suspected and declared down during a partition, and returns when it heals', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    const events = eventsOf(a!);
    swarm.network.cut(a!.key, b!.key);
    const cutAt = swarm.scheduler.now;
    await swarm.scheduler.advance(1_500);
    expect([upAt(a!), events]).toEqual([2, []]);
    await swarm.until(() => upAt(a!) === 1 && upAt(b!) === 1, 5_000);
    expect(swarm.scheduler.now - cutAt).toBeLessThan(3_000 + 500 + 250);
    swarm.network.heal();
    await swarm.until(() => upAt(a!) === 2 && upAt(b!) === 2);
    expect(events).toEqual(['node-suspected', 'node-down', 'node-up', 'swarm-merged']);
  });

  it('gets a new link without being suspected if its link is silent but it accepts dials', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    const events = [eventsOf(a!), eventsOf(b!)];
    const from = swarm.scheduler.now;
    const isReplaced = (): boolean =>
      [a!, b!].some(({ logger }) => logger.lines.some((line) => line.includes('was closed: disconnected')));
    swarm.loses = () => !isReplaced();
    await swarm.until(isReplaced, 5_500);
    expect(swarm.scheduler.now - from, 'TCP retransmissions may still arrive').toBeGreaterThan(3_000 * 1.5);
    await swarm.scheduler.advance(5_000);
    expect([upAt(a!), upAt(b!), ...events]).toEqual([2, 2, [], []]);
    const name = swarm.nameFor(b!);
    await swarm.settle(a!.kernel.register(name, 'Device', undefined, {}));
    expect(
      await swarm.settle(a!.kernel.call(name, { pattern: 'echo', data: 7, timeoutMs: 100, chain: [] })),
    ).toBe(7);
  });

  it('is named in one warning if its link keeps going silent', async () => {
    const swarm = new KernelSwarm();
    const nodes = await swarm.form(2);
    const count = (text: string): number =>
      Math.max(...nodes.map(({ logger }) => logger.lines.filter((line) => line.includes(text)).length));
    const closes = (): number =>
      nodes.flatMap(({ logger }) => logger.lines).filter((line) => line.includes('was closed')).length;
    const warnings: number[] = [];
    for (let round = 0; round < 5; round++) {
      const before = closes();
      swarm.loses = () => closes() === before;
      await swarm.until(() => closes() > before, 6_000);
      await swarm.scheduler.advance(2_000);
      warnings.push(count('keeps going silent'));
    }
    expect([warnings[0], warnings[4]]).toEqual([0, 1]);
  });

  it('keeps its link after its process pauses briefly', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    swarm.network.pause(b!.key);
    await swarm.scheduler.advance(2_500);
    swarm.network.resume(b!.key);
    await swarm.scheduler.advance(3_000);
    const closed = [a!, b!]
      .flatMap(({ logger }) => logger.lines)
      .filter((line) => line.includes('was closed'));
    expect(closed).toEqual([]);
  });

  it('is reached through a relay while the direct route is down', async () => {
    const swarm = new KernelSwarm();
    const [a, b, c] = await swarm.form(3);
    const name = swarm.nameFor(b!);
    await swarm.settle(b!.kernel.register(name, 'Device', undefined, {}));
    const events = eventsOf(a!);
    const echo = { pattern: 'echo', data: 7, timeoutMs: 100, chain: [] };
    swarm.network.cut(a!.key, b!.key);
    await swarm.until(() => events.includes('relay-opened'), 3_000 + 500 + 250);
    expect(await swarm.settle(a!.kernel.call(name, echo))).toBe(7);
    await swarm.scheduler.advance(10_000);
    expect(await swarm.settle(a!.kernel.call(name, echo))).toBe(7);
    expect([a!, b!, c!].map(upAt)).toEqual([3, 3, 3]);
    const relayed = (): boolean =>
      a!.kernel
        .inspect()
        .transport.links.some(({ peer, via }) => peer === b!.kernel.self.id && via !== undefined);
    expect(relayed()).toBe(true);
    swarm.network.heal();
    await swarm.until(() => !relayed(), 10_000);
    expect(await swarm.settle(a!.kernel.call(name, echo))).toBe(7);
    expect(events.at(-1)).toBe('relay-closed');
    // Two nodes that dial each other at the same moment may open a link twice.
    const seen = ['node-suspected', 'suspicion-refuted', 'relay-opened', 'relay-closed'];
    expect([...new Set(events)]).toEqual(seen);
  });

  it('stays a member if its link breaks briefly', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    const events = eventsOf(a!);
    for (let i = 0; i < 5; i++) {
      swarm.network.breakLink(a!.key, b!.key);
      await swarm.scheduler.advance(300);
    }
    expect(upAt(a!)).toBe(2);
    expect(events).toEqual([]);
  });

  it('replaces its previous process when it restarts with the same ID', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    const before = b!.kernel.self.incarnation;
    swarm.crash(b!);
    const again = swarm.boot({ port: 7001 });
    await swarm.settle(again.started);
    await swarm.until(
      () => a!.kernel.nodes().some(({ incarnation }) => incarnation > before) && upAt(a!) === 2,
    );
    expect(again.kernel.self.id).toBe(b!.kernel.self.id);
  });

  it('rejoins after restarting alone with its clock set back', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2, { clocks: { wallAheadMs: 60_000 } });
    swarm.crash(b!);
    await swarm.until(() => upAt(a!) === 1);
    swarm.network.cut(a!.key, b!.key);
    const again = swarm.boot({ port: 7001 });
    await swarm.settle(again.started);
    expect(again.kernel.self.incarnation).toBeLessThan(b!.kernel.self.incarnation);
    swarm.network.heal();
    await swarm.until(() => upAt(a!) === 2 && upAt(again) === 2);
  });

  it('rejoins with a higher incarnation after restarting with its clock set back, even if the only node that knew its previous process has crashed', async () => {
    const swarm = new KernelSwarm();
    const types = [workerType('Once', { strategy: staticQuorumRing({ size: 2 }) })];
    const [a, b] = await swarm.form(2, { types });
    const c = swarm.boot({ types, clocks: { wallAheadMs: 60_000 } });
    await swarm.settle(c.kernel.ready({ nodes: 3 }));
    for (const node of [b!, c]) swarm.crash(node);
    await swarm.until(() => upAt(a!) === 1);
    for (const { key } of [b!, c]) swarm.network.cut(a!.key, key);
    const others = [7001, 7002].map((port) => swarm.boot({ types, port }));
    const hasLease = ({ kernel }: KernelSwarmNode): boolean =>
      kernel.inspect().leases.some(({ leftMs }) => leftMs > 0);
    await swarm.until(() => others.every(hasLease), 30_000);
    swarm.network.heal();
    swarm.network.cut(a!.key, c.key);
    await swarm.until(() => others.some(({ kernel }) => kernel.inspect().missing.length > 0));
    swarm.crash(a!);
    await swarm.until(() => others.every(({ kernel }) => kernel.inspect().missing.length === 0), 30_000);
    await swarm.until(() => others.every(hasLease), 30_000);
  });

  it("is removed from its peers' hash rings when it shuts down", async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    await swarm.settle(b!.kernel.stop());
    await swarm.until(() => a!.kernel.nodes().length === 1, 100);
    expect(a!.kernel.inspect().ring).toEqual([a!.kernel.self.id]);
  });
});
