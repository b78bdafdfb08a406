import { describe, expect, it } from 'vitest';
import type { Assembly } from '../../../../lib/kernel/assembly/assembly.interface.js';
import { staticQuorumRing } from '../../../../lib/kernel/distribution/index.js';
import type { WorkerContext } from '../../../../lib/kernel/workers/api/worker-context.js';
import type { WorkerDefinition } from '../../../../lib/kernel/workers/api/worker-definition.interface.js';
import { FrameKind } from '../../../../lib/protocol/frame.js';
import { KernelSwarm, type KernelSwarmNode, workerType } from '../assembly/support/kernel-swarm.js';

const START_MS = 200;

function partsOf({ kernel }: KernelSwarmNode): Assembly {
  return (kernel as unknown as { assembly: Assembly }).assembly;
}

/** Boots three nodes whose workers take `START_MS` to start, and picks a name that the last node owns. */
async function scene(more: Partial<WorkerDefinition> = {}, started?: (context: WorkerContext) => unknown) {
  const swarm = new KernelSwarm();
  const { scheduler } = swarm;
  const type = workerType('Device', {
    async start(_instance, context) {
      await new Promise<void>((resolve) => scheduler.schedule(scheduler.now + START_MS, resolve));
      await started?.(context);
    },
    ...more,
  });
  const [a, b, c] = await swarm.form(3, { types: [type] });
  const register = (name: string): Promise<unknown> => a!.kernel.register(name, 'Device', undefined, {});
  return { swarm, a: a!, b: b!, c: c!, name: swarm.nameFor(c!), register };
}

describe('locate', () => {
  it('waits for the failover of a worker whose node has crashed', async () => {
    const { swarm, a, b, c, name, register } = await scene();
    await swarm.settle(register(name));
    swarm.crash(c);
    await swarm.until(() => !a.kernel.lookup(name) && !b.kernel.lookup(name));
    const rows = await swarm.settle(Promise.all([a, b].map(({ kernel }) => kernel.locate(name, {}))));
    const host = a.kernel.ownerOf(name, 'Device');
    expect(rows).toMatchObject([{ node: host }, { node: host }]);
    expect(a.kernel.lookup(name)?.node).toBe(host);
  });

  it('returns the registration if the worker is still starting when the timeout expires', async () => {
    const { swarm, a, c, name, register } = await scene();
    await swarm.settle(register(name));
    swarm.crash(c);
    await swarm.until(() => !a.kernel.lookup(name));
    expect(await swarm.settle(a.kernel.locate(name, { timeoutMs: START_MS / 2 }))).toMatchObject({ name });
    expect(a.kernel.lookup(name)).toBeUndefined();
  });

  it('returns undefined if a newly registered worker fails to start', async () => {
    const { swarm, b, name, register } = await scene({}, () => Promise.reject(new Error('broken')));
    const registered = register(name).catch(() => 'failed');
    await swarm.scheduler.advance(START_MS / 2);
    expect(await swarm.settle(b.kernel.locate(name, {}), START_MS)).toBeUndefined();
    expect(await swarm.settle(registered)).toBe('failed');
  });

  it('returns immediately for a worker that is waiting to restart', async () => {
    const contexts: WorkerContext[] = [];
    const { swarm, a, name, register } = await scene({}, (context) => contexts.push(context));
    await swarm.settle(register(name));
    contexts[0]!.fail(new Error('broken'));
    await swarm.until(() => !a.kernel.lookup(name));
    expect(await swarm.settle(a.kernel.locate(name, {}), 10)).toMatchObject({ name });
  });

  it('returns immediately for an orphan that no node can host', async () => {
    const { swarm, a, b, c, name, register } = await scene({ strategy: staticQuorumRing({ size: 2 }) });
    await swarm.settle(register(name));
    swarm.crash(b);
    swarm.crash(c);
    await swarm.until(() => a.kernel.nodes().length === 1);
    expect(await swarm.settle(a.kernel.locate(name, {}), 1_000)).toMatchObject({ name });
  });

  it('lets two starting workers locate each other', async () => {
    const found: unknown[] = [];
    const { swarm, register } = await scene({}, async ({ name, node }) => {
      const { kernel } = swarm.nodes.find((host) => host.kernel.self.id === node)!;
      found.push((await kernel.locate(name === 'left' ? 'right' : 'left', {}))?.name);
    });
    await swarm.settle(Promise.all([register('left'), register('right')]), 2 * START_MS);
    expect(new Set(found)).toEqual(new Set(['left', 'right']));
  });

  it("doesn't deadlock if a handler locates a starting worker that is calling the handler's worker", async () => {
    const swarm = new KernelSwarm();
    const { scheduler } = swarm;
    const call = (pattern: string) =>
      a!.kernel.call('lobby', { pattern, data: 0, timeoutMs: 5_000, chain: [] });
    const lobby = workerType('Lobby', {
      handler: (pattern) => ({
        accepts: 'message',
        invoke: async () => (pattern === 'find' ? (await a!.kernel.locate('room', {}))?.name : undefined),
      }),
    });
    const room = workerType('Room', {
      async start() {
        await new Promise<void>((resolve) => scheduler.schedule(scheduler.now + START_MS, resolve));
        await call('enter');
      },
    });
    const [a] = await swarm.form(1, { types: [lobby, room] });
    await swarm.settle(a!.kernel.register('lobby', 'Lobby', undefined, {}));
    const registered = a!.kernel.register('room', 'Room', undefined, {});
    await scheduler.advance(START_MS / 2);
    expect(await swarm.settle(call('find'), 10)).toBe('room');
    await swarm.settle(registered, START_MS);
  });

  it("doesn't trust a former coordinator that reports a name as absent", async () => {
    const { swarm, b, c, name } = await scene();
    swarm.loses = ({ kind }) => kind === FrameKind.StatusChange;
    partsOf(c).membership.announce('leaving');
    expect(await swarm.outcome(b.kernel.locate(name, { timeoutMs: 100 }))).toBe(
      'ERR_SWARM_OPERATION_TIMEOUT',
    );
  });

  it('reports a free name on a node that is leaving', async () => {
    const { swarm, c } = await scene();
    c.kernel.serveRequestsFor(10_000);
    void c.kernel.handOff();
    await swarm.until(() => partsOf(c).members.self.status === 'leaving');
    expect(await swarm.settle(c.kernel.locate('nobody', {}), 10)).toBeUndefined();
  });
});
