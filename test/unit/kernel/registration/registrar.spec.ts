import { describe, expect, it } from 'vitest';
import { RowAcks } from '../../../../lib/kernel/registration/row-acks.js';
import type { WorkerStops } from '../../../../lib/kernel/registration/worker-stops.js';
import type { NameLookup } from '../../../../lib/kernel/registration/name-lookup.js';
import type { Unregistrar } from '../../../../lib/kernel/registration/unregistrar.js';
import { Registrar } from '../../../../lib/kernel/registration/registrar.js';
import type { RegistrationParts } from '../../../../lib/kernel/registration/registration-parts.js';
import type { WorkerStarts, StartSpec } from '../../../../lib/kernel/registration/worker-starts.js';
import type { TombstoneQuery } from '../../../../lib/kernel/registration/tombstone-query.js';
import { VirtualScheduler } from '../../../../lib/common/runtime/virtual-runtime.js';
import { Tombstones } from '../../../../lib/kernel/registry/tombstones.js';
import type { Row } from '../../../../lib/kernel/registry/row.js';
import { type Frame, FrameKind } from '../../../../lib/protocol/frame.js';
import { KernelSwarm, workerType, type KernelSwarmNode } from '../assembly/support/kernel-swarm.js';

const REGISTER_TIMEOUT_MS = 10_000;

function register(node: KernelSwarmNode, name: string, args?: unknown, type = 'Device'): Promise<unknown> {
  return node.kernel.register(name, type, args, {});
}

describe('a registration', () => {
  it('starts the worker on its owner, even if another node registers it', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    const name = swarm.nameFor(b!);
    await swarm.settle(register(a!, name));
    expect(a!.kernel.lookup(name)?.node).toBe(b!.kernel.self.id);
    const call = { pattern: 'echo', data: 7, timeoutMs: undefined, chain: [] };
    expect(await swarm.settle(a!.kernel.call(name, call))).toBe(7);
  });

  it('gets a unique ID, even if Math.random is mocked', async () => {
    const swarm = new KernelSwarm(new VirtualScheduler(() => 0.5));
    const nodes = await swarm.form(3);
    await swarm.settle(Promise.all(nodes.map((node, index) => register(node, `lamp-${index}`))));
    await swarm.until(() => nodes.every(({ kernel }) => kernel.count() === 3));
    await swarm.settle(nodes[0]!.kernel.unregister('lamp-0'));
    await swarm.scheduler.advance(5_000);
    expect(await swarm.outcome(register(nodes[1]!, 'lamp-0'))).not.toBe('pending');
    expect(nodes.map(({ kernel }) => kernel.count())).toEqual([3, 3, 3]);
  });

  it('succeeds exactly once if several nodes register the same name concurrently', async () => {
    const swarm = new KernelSwarm();
    const nodes = await swarm.form(3);
    for (let round = 0; round < 20; round++) {
      const wanted = nodes.map((node) => register(node, `lamp-${round}`));
      const outcomes = await Promise.all(wanted.map((work) => swarm.outcome(work)));
      const lost = outcomes.filter((outcome) => outcome === 'ERR_SWARM_ALREADY_REGISTERED');
      expect(lost).toHaveLength(2);
    }
  });

  it('succeeds exactly once if two nodes pin an object to the same name', async () => {
    const swarm = new KernelSwarm();
    const nodes = await swarm.form(2);
    for (let round = 0; round < 20; round++) {
      const wanted = nodes.map(({ kernel }) =>
        kernel.registerLocal(`pin-${round}`, workerType('Pinned'), {}),
      );
      const outcomes = await Promise.all(wanted.map((work) => swarm.outcome(work)));
      expect(outcomes.filter((outcome) => outcome === 'ERR_SWARM_ALREADY_REGISTERED')).toHaveLength(1);
    }
  });

  it('gets a higher fencing token than a competing registration that started and ended during its wait', async () => {
    const swarm = new KernelSwarm();
    const [a, b, c] = await swarm.form(3);
    const name = swarm.nameFor(b!);
    swarm.network.cut(b!.key, c!.key);
    const later = c!.kernel.registerLocal(name, workerType('Pinned'), {});
    await swarm.scheduler.advance(10);
    const first = await swarm.settle(a!.kernel.registerLocal(name, workerType('Pinned'), {}));
    expect(await swarm.settle(a!.kernel.unregister(name))).toBe(true);
    swarm.network.heal();
    const row = await swarm.settle(later);
    expect(row.node).toBe(c!.kernel.self.id);
    expect(row.fence).toBeGreaterThan(first.fence);
  });

  it('copies its arguments out of the shared encoding buffer', async () => {
    const swarm = new KernelSwarm();
    const [a] = await swarm.form(2);
    const name = swarm.nameFor(a!);
    await swarm.settle(register(a!, name, { model: 'x' }));
    const { args } = a!.kernel.lookup(name) as Row;
    expect(args!.buffer.byteLength).toBe(args!.length);
  });

  it('fails with a ref to the existing worker if the name is taken', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    await swarm.settle(register(a!, 'lamp'));
    for (const node of [a!, b!]) {
      await expect(swarm.settle(register(node, 'lamp'))).rejects.toMatchObject({
        code: 'ERR_SWARM_ALREADY_REGISTERED',
        ref: { name: 'lamp', type: 'Device' },
      });
    }
  });

  it('leaves the name free if a local or remote start throws any kind of value', async () => {
    const hostile = Object.create(null) as object;
    for (const thrown of [new Error('no power'), 'text', undefined, hostile]) {
      const swarm = new KernelSwarm();
      const faulty = workerType('Device', {
        start(_instance, _context, args) {
          if (args === 'throw') throw thrown;
        },
      });
      const [a, b] = await swarm.form(2, { types: [faulty] });
      for (const owner of [a!, b!]) {
        const name = swarm.nameFor(owner);
        const failed = await swarm.outcome(register(a!, name, 'throw'));
        expect(failed).toBe('ERR_SWARM_WORKER_START');
        await swarm.settle(register(b!, name));
      }
    }
  });

  it('times out and leaves the name free if the start hangs', async () => {
    const swarm = new KernelSwarm();
    const hanging = workerType('Device', {
      start: (_instance, _context, args) => (args === 'hang' ? new Promise(() => undefined) : undefined),
    });
    const [a, b] = await swarm.form(2, { types: [hanging] });
    const name = swarm.nameFor(b!);
    const began = swarm.scheduler.now;
    const failed = await swarm.outcome(register(a!, name, 'hang'));
    expect(failed).toBe('ERR_SWARM_OPERATION_TIMEOUT');
    expect(swarm.scheduler.now - began).toBeLessThanOrEqual(REGISTER_TIMEOUT_MS + 100);
    await swarm.settle(register(a!, name));
  });

  it('times out if no peer acknowledges it', async () => {
    const swarm = new KernelSwarm();
    const [a] = await swarm.form(2);
    const name = swarm.nameFor(a!);
    swarm.loses = (frame) => frame.kind === FrameKind.LogAck;
    const began = swarm.scheduler.now;
    const failed = await swarm.outcome(register(a!, name), 30_000);
    expect(failed).toBe('ERR_SWARM_OPERATION_TIMEOUT');
    expect(swarm.scheduler.now - began).toBeLessThanOrEqual(REGISTER_TIMEOUT_MS + 100);
    expect(a!.kernel.inspect().queues['waitingForAcks']).toBe(0);
    const ended = await swarm.outcome(a!.kernel.unregister(name), 30_000);
    expect(ended).toBe('ERR_SWARM_OPERATION_TIMEOUT');
  });

  it('starts the worker on another node if the owner is leaving', async () => {
    const swarm = new KernelSwarm();
    const slow = workerType('Device', { die: () => new Promise(() => undefined) });
    const [a, b] = await swarm.form(2, { types: [slow] });
    await swarm.settle(register(a!, swarm.nameFor(b!)));
    const name = swarm.nameFor(b!, 'other');
    const stopped = b!.kernel.stop();
    const registered = await swarm.settle(register(a!, name));
    expect(registered).toMatchObject({ node: a!.kernel.self.id });
    await swarm.settle(stopped);
  });

  it('fails with a specific error if no node provides the type or no node can host it', async () => {
    const swarm = new KernelSwarm();
    const provider = workerType('Sensor');
    const [a] = await swarm.form(1);
    expect(await swarm.outcome(register(a!, 'x', undefined, 'Nothing'))).toBe(
      'ERR_SWARM_UNKNOWN_WORKER_TYPE',
    );
    const client = swarm.boot({ types: [provider], hosting: false });
    await swarm.settle(client.started);
    const refused = await swarm.outcome(register(client, 'x', undefined, 'Sensor'));
    expect(refused).toBe('ERR_SWARM_NO_NODE_AVAILABLE');
  });

  it("fails with NoNodeAvailableError if the type's only provider is leaving", async () => {
    const swarm = new KernelSwarm();
    const slow = workerType('Device', { die: () => new Promise(() => undefined) });
    const [only] = await swarm.form(1, { types: [slow] });
    await swarm.settle(register(only!, 'x'));
    const stopped = only!.kernel.stop();
    await swarm.until(() => only!.kernel.self.status === 'leaving');
    await expect(register(only!, 'y')).rejects.toMatchObject({
      code: 'ERR_SWARM_NO_NODE_AVAILABLE',
      message: expect.stringContaining('it is leaving'),
    });
    await swarm.settle(stopped);
  });

  it("can be made by a worker while it's starting", async () => {
    const swarm = new KernelSwarm();
    const nodes: KernelSwarmNode[] = [];
    const parent = workerType('Device', {
      async start(_instance, _context, args) {
        if (args !== undefined) await register(nodes[0]!, String(args));
      },
    });
    nodes.push(...(await swarm.form(2, { types: [parent] })));
    await swarm.settle(register(nodes[0]!, 'parent', 'child'));
    expect(nodes[0]!.kernel.lookup('child')).toBeDefined();
  });

  it('fails if a starting worker registers its own name', async () => {
    const swarm = new KernelSwarm();
    const nodes: KernelSwarmNode[] = [];
    const selfish = workerType('Device', { start: (_, { name }) => register(nodes[0]!, name) });
    nodes.push(...(await swarm.form(1, { types: [selfish] })));
    const outcome = await swarm.outcome(register(nodes[0]!, 'lamp'), 30_000);
    expect(['ERR_SWARM_OPERATION_TIMEOUT', 'ERR_SWARM_WORKER_START']).toContain(outcome);
  });

  it('accepts unusual and very long names', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    for (const name of ['__proto__', 'constructor', 'ü/日本', 'x'.repeat(1_024)]) {
      await swarm.settle(register(a!, name));
      expect(b!.kernel.lookup(name)?.name).toBe(name);
      expect(await swarm.settle(b!.kernel.unregister(name))).toBe(true);
    }
  });
});

describe('an unregistration', () => {
  it('works from any node, frees the name everywhere, and returns whether it was registered', async () => {
    const swarm = new KernelSwarm();
    const [a, b, c] = await swarm.form(3);
    const name = swarm.nameFor(b!);
    await swarm.settle(register(a!, name));
    expect(await swarm.settle(c!.kernel.unregister(name))).toBe(true);
    expect(await swarm.settle(a!.kernel.unregister(name))).toBe(false);
    await swarm.settle(register(a!, name));
  });

  it("stops the previous process's workers when called on a node that has just restarted", async () => {
    const swarm = new KernelSwarm();
    const [a, b, c] = await swarm.form(3);
    const names = Array.from({ length: 20 }, (_, index) => swarm.nameFor(a!, `device-${index}`));
    await swarm.settle(Promise.all(names.map((name) => register(b!, name))));
    swarm.crash(a!);
    const again = swarm.boot({ port: 7000 });
    const ends = await swarm.settle(Promise.all(names.map((name) => again.kernel.unregister(name))));
    expect(ends).toEqual(names.map(() => true));
    await swarm.settle(again.started);
    await swarm.scheduler.advance(2_000);
    for (const { kernel } of [b!, c!, again]) expect(kernel.count()).toBe(0);
  });

  it('is retried if a broken link loses the request', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    const names = [swarm.nameFor(b!), swarm.nameFor(b!, 'other')];
    await swarm.settle(Promise.all(names.map((name) => register(a!, name))));
    const whileInTransit = a!.kernel.unregister(names[0]!);
    swarm.network.breakLink(a!.key, b!.key);
    expect(await swarm.settle(whileInTransit)).toBe(true);
    swarm.network.breakLink(a!.key, b!.key);
    const beforeItIsSent = a!.kernel.unregister(names[1]!);
    expect(await swarm.settle(beforeItIsSent)).toBe(true);
  });

  it('fails if a broken link loses the reply, because another request may have ended the worker', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    const name = swarm.nameFor(b!);
    await swarm.settle(register(a!, name));
    const isAnswer = (frame: Frame, from: string): boolean =>
      frame.kind === FrameKind.RegistrationResponse && from === b!.key;
    swarm.loses = (frame, from) => {
      if (!isAnswer(frame, from)) return false;
      swarm.loses = () => false;
      swarm.network.breakLink(a!.key, b!.key);
      return true;
    };
    expect(await swarm.outcome(a!.kernel.unregister(name))).toBe('ERR_SWARM_NODE_UNAVAILABLE');
    expect(a!.kernel.lookup(name)).toBeUndefined();
    expect(await swarm.settle(a!.kernel.unregister(name))).toBe(false);
  });

  it("ends the name's current registration on a retry if the first attempt was never sent", async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    const name = swarm.nameFor(b!);
    await swarm.settle(register(a!, name));
    // The transport rejects the frame before the kernel knows that the link is gone, so no request is sent.
    const { send } = a!.transport;
    let refused = 0;
    a!.transport.send = (to, frame) => {
      if (frame.kind !== FrameKind.Unregister || refused > 0) return send.call(a!.transport, to, frame);
      refused++;
      return 'unlinked';
    };
    const ended = a!.kernel.unregister(name);
    expect(refused).toBe(1);
    expect(await swarm.settle(b!.kernel.unregister(name))).toBe(true);
    await swarm.settle(register(b!, name));
    expect(await swarm.settle(ended)).toBe(true);
    expect(b!.kernel.lookup(name)).toBeUndefined();
  });

  it('also stops an activation that a partitioned node started', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    const name = swarm.nameFor(a!);
    await swarm.settle(register(a!, name));
    swarm.network.cut(a!.key, b!.key);
    await swarm.until(() => b!.kernel.lookup(name)?.node === b!.kernel.self.id);
    expect(await swarm.settle(a!.kernel.unregister(name))).toBe(true);
    swarm.network.heal();
    await swarm.until(() => a!.kernel.nodes().length === 2 && b!.kernel.nodes().length === 2);
    await swarm.until(() => !a!.kernel.lookup(name) && !b!.kernel.lookup(name));
    await swarm.scheduler.advance(5_000);
    expect([a!, b!].map(({ kernel }) => kernel.lookup(name))).toEqual([undefined, undefined]);
  });
});

describe('group membership', () => {
  it("takes effect for the requesting node's next publish, both when joining and when leaving", async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    const name = swarm.nameFor(b!);
    await swarm.settle(register(a!, name));
    await swarm.settle(a!.kernel.joinGroup('lights', name));
    expect(a!.kernel.publish('lights', 'echo', 1)).toBe(1);
    await swarm.settle(a!.kernel.leaveGroup('lights', name));
    expect(a!.kernel.publish('lights', 'echo', 1)).toBe(0);
  });

  it('fails for an unknown name', async () => {
    const swarm = new KernelSwarm();
    const [a] = await swarm.form(1);
    expect(await swarm.outcome(a!.kernel.joinGroup('lights', 'nobody'))).toBe('ERR_SWARM_WORKER_NOT_FOUND');
  });

  it('survives failover', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2);
    const name = swarm.nameFor(b!);
    await swarm.settle(register(a!, name));
    await swarm.settle(a!.kernel.joinGroup('lights', name));
    swarm.crash(b!);
    await swarm.until(() => a!.kernel.members('lights').some(({ node }) => node === a!.kernel.self.id));
  });
});

describe('a start request that is waiting for its name', () => {
  it('is abandoned if its registration has started and ended elsewhere in the meantime', () => {
    const tombstones = new Tombstones();
    const begun: StartSpec[] = [];
    const starts = {
      startOrFindHolder: (spec: StartSpec) => (begun.push(spec), new Promise(() => undefined)),
    };
    const parts = {
      self: 'b@h:1',
      tombstones,
      runtime: { now: () => 0 },
      clock: { next: () => 1 },
      placements: { ownerOf: () => 'b@h:1', quorumOf: () => undefined },
    };
    const [registrarParts, begins] = [parts, starts] as unknown as [RegistrationParts, WorkerStarts];
    const registrar = new Registrar(
      registrarParts,
      begins,
      {} as WorkerStops,
      new RowAcks(registrarParts),
      {} as TombstoneQuery,
      {} as NameLookup,
      {} as Unregistrar,
      { noteDetour: () => undefined },
    );
    const asked = {
      kind: FrameKind.Register,
      id: 1,
      name: 'lamp',
      type: 'Device',
      args: null,
      isAsleep: false,
      isDetour: false,
      isOnDemand: false,
    } as const;
    registrar.onRegister('a@h:1', { ...asked, registration: 'r1', timeoutMs: 1_000 });
    expect(begun.map((spec) => spec.isWanted())).toEqual([true]);
    tombstones.add('name', 'r1');
    expect(begun.map((spec) => spec.isWanted())).toEqual([false]);
  });
});
