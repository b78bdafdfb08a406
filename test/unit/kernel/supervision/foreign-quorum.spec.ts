import { describe, expect, it } from 'vitest';
import { ring, staticQuorumRing } from '../../../../lib/kernel/distribution/index.js';
import { KernelSwarm, workerType, type KernelSwarmNode } from '../assembly/support/kernel-swarm.js';

const QUORUM = { strategy: staticQuorumRing({ size: 2 }) };
const ECHO = { pattern: 'echo', data: 7, timeoutMs: undefined, chain: [] };

/**
 * Boots three nodes that host a class with its own strategy, and a gateway that doesn't provide the class.
 */
async function withGateway(
  module: ReturnType<typeof ring>,
  own: ReturnType<typeof ring>,
): Promise<{ swarm: KernelSwarm; hosts: readonly KernelSwarmNode[]; gateway: KernelSwarmNode }> {
  const swarm = new KernelSwarm();
  const hosts = await swarm.form(3, {
    types: [workerType('Ledger', { strategy: own })],
    kernel: { strategy: module },
  });
  const gateway = swarm.boot({ types: [], kernel: { strategy: module } });
  await swarm.settle(gateway.kernel.ready({ nodes: 4 }));
  await swarm.scheduler.advance(5_000);
  return { swarm, hosts, gateway };
}

describe('a pinned object in a cluster with a quorum', () => {
  it('can be registered, called, and unregistered, with or without the quorum', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2, { kernel: QUORUM });
    // A pinned object can have the same class as regular workers.
    for (const type of ['Clock', 'Device']) {
      const began = swarm.scheduler.now;
      await swarm.settle(a!.kernel.registerLocal(type, workerType(type), {}));
      expect(swarm.scheduler.now - began).toBeLessThan(1_000);
      expect(await swarm.settle(b!.kernel.call(type, ECHO))).toBe(7);
      expect(await swarm.settle(b!.kernel.unregister(type))).toBe(true);
      await swarm.settle(a!.kernel.registerLocal(type, workerType(type), {}));
    }
    swarm.crash(b!);
    await swarm.until(() => a!.kernel.nodes().length === 1);
    for (const type of ['Clock', 'Device']) expect(await swarm.settle(a!.kernel.unregister(type))).toBe(true);
    await swarm.settle(a!.kernel.registerLocal('later', workerType('Clock'), {}));
  });

  it('frees its name when it fails', async () => {
    const swarm = new KernelSwarm();
    for (const kernel of [{}, QUORUM]) {
      const [a] = await new KernelSwarm(swarm.scheduler).form(2, { kernel });
      let fail: ((error: Error) => void) | undefined;
      const fails = workerType('Clock', {
        handler: () => ({
          accepts: 'message',
          invoke: (_instance, _payload, given) => void (fail = (error) => given.worker.fail(error)),
        }),
      });
      await swarm.settle(a!.kernel.registerLocal('clock', fails, {}));
      await swarm.settle(a!.kernel.call('clock', ECHO));
      fail!(new Error('the connection is lost'));
      await swarm.until(() => a!.kernel.lookup('clock') === undefined);
      await swarm.settle(a!.kernel.registerLocal('clock', fails, {}), 1_000);
    }
  });
});

describe("a class that the calling node doesn't provide", () => {
  it('is registered on its owner for any combination of class and module strategy', async () => {
    const [available, consistent] = [ring(), staticQuorumRing({ size: 2 })];
    for (const [module, own] of [
      [consistent, available],
      [available, consistent],
      [staticQuorumRing({ size: 4 }), consistent],
    ] as const) {
      const { swarm, hosts, gateway } = await withGateway(module, own);
      for (let index = 0; index < 10; index++) {
        const name = `account-${index}`;
        const row = await swarm.settle(gateway.kernel.register(name, 'Ledger', undefined, {}), 1_000);
        expect(row.node).toBe(hosts[0]!.kernel.ownerOf(name, 'Ledger'));
      }
    }
  });

  it("can't be unregistered by a partitioned node if it has a quorum", async () => {
    const { swarm, hosts, gateway } = await withGateway(ring(), staticQuorumRing({ size: 2 }));
    await swarm.settle(gateway.kernel.register('account', 'Ledger', undefined, {}));
    for (const { key } of hosts) swarm.network.cut(gateway.key, key);
    await swarm.until(() => gateway.kernel.nodes().length === 1);
    await expect(swarm.settle(gateway.kernel.unregister('account'))).rejects.toMatchObject({
      code: 'ERR_SWARM_NO_NODE_AVAILABLE',
    });
    swarm.network.heal();
    await swarm.until(() => gateway.kernel.nodes().length === 4);
    await swarm.scheduler.advance(5_000);
    expect(await swarm.settle(gateway.kernel.call('account', ECHO))).toBe(7);
  });
});
