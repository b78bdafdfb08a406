// Code outside a handler changes the state, and exposes that with a cast or `save()` (guarantee P9).
import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, expect, it } from 'vitest';
import type { WorkerContext } from '../../../lib/kernel/workers/api/worker-context.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { namesWhere, type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';
import { isPending } from '../../support/is-pending.js';

const [AUCTION, SHIPPING] = [7000, 7001].map(
  (port) => namesWhere(1, (home) => home(7000, 7001) === port)[0]!,
) as [string, string];
const START_MS = 300;

interface Auction {
  isSold: boolean;
  worker: WorkerContext;
}

/** Starts an auction on the first node. Its next activations take `START_MS` to start. */
async function twoNodes(hasDatabase: boolean, sellsAtStart = false) {
  const seen = { shipped: 0, dropped: 0, failsStart: false };
  const auctions: Auction[] = [];
  /** Runs code in the async context of the first activation, as its timers would. */
  let inTimer!: <T>(code: () => T) => T;
  const announce = (): void => swarm.nodes[0]!.kernel.cast(SHIPPING, { pattern: 'ship', data: undefined });
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    seed: 1,
    hasDatabase,
    definitions: ({ runtime }) => {
      const auction = workerType('Auction', {
        ...{ isReplicated: true, isStored: hasDatabase, fields: [{ key: 'isSold', name: 'isSold' }] },
        create: () => ({ isSold: false }),
        async start(instance, worker) {
          const isFirst = auctions.push(Object.assign(instance as Auction, { worker })) === 1;
          if (isFirst) inTimer = AsyncLocalStorage.snapshot();
          if (isFirst && sellsAtStart) sell();
          await new Promise<void>((resolve) => void runtime.after(START_MS, resolve));
          if (seen.failsStart) throw new Error('not now');
        },
        handler: () => ({ accepts: 'message', invoke: (instance) => (instance as Auction).isSold }),
      });
      const shipping = workerType('Shipping', {
        handler: () => ({ accepts: 'message', invoke: () => seen.shipped++ }),
      });
      return new Map([auction, shipping].map((definition) => [definition.type, definition]));
    },
  });
  const sell = (): void => {
    auctions[0]!.isSold = true;
    announce();
  };
  await swarm.form(2);
  const [host, other] = swarm.nodes as [SimulatedNode, SimulatedNode];
  host.kernel.onEvent(({ type }) => void (type === 'message-dropped' && seen.dropped++));
  const isSold = () =>
    swarm.settle(
      other.kernel.call(AUCTION, { pattern: 'read', data: undefined, timeoutMs: 30_000, chain: [] }),
    );
  await swarm.settle(other.kernel.register(SHIPPING, 'Shipping', undefined, {}));
  const registered = other.kernel.register(AUCTION, 'Auction', undefined, {});
  if (!sellsAtStart) await swarm.settle(registered).then(isSold);
  /** Starts a drain, and waits until the auction's state is on the other node, which is still starting it. */
  const beginMove = async () => {
    void swarm.stop(host);
    expect(await swarm.scheduler.runUntil(() => auctions.length === 2, 1_000)).toBe(true);
  };
  return {
    swarm,
    host,
    seen,
    auctions,
    announce,
    sell,
    isSold,
    beginMove,
    inTimer: <T>(code: () => T) => inTimer(code),
  };
}

describe.each([
  ['replicas', false],
  ['a store', true],
])('with %s,', (_, hasDatabase) => {
  it.each(['before', 'after'])("a timer's cast saves the change that the timer makes %s it", async (when) => {
    const { swarm, host, seen, auctions, announce, isSold, inTimer } = await twoNodes(hasDatabase);
    inTimer(() => {
      auctions[0]!.isSold = when === 'before';
      announce();
      auctions[0]!.isSold = true;
    });
    expect(await swarm.scheduler.runUntil(() => seen.shipped > 0, 1_000)).toBe(true);
    swarm.crash(host, true);
    await swarm.advance(5_000);
    expect(await isSold()).toBe(true);
  });

  it('a cast from onWorkerStart waits until its change is saved', async () => {
    const { swarm, host, seen, isSold } = await twoNodes(hasDatabase, true);
    expect(await swarm.scheduler.runUntil(() => seen.shipped > 0, 1_000)).toBe(true);
    swarm.crash(host, true);
    await swarm.advance(5_000);
    expect(await isSold()).toBe(true);
  });

  it("a move sends a timer's cast, but never settles its save(), if it leaves their change behind", async () => {
    const { swarm, seen, auctions, sell, isSold, beginMove, inTimer } = await twoNodes(hasDatabase);
    await beginMove();
    inTimer(sell);
    const saving = inTimer(() => auctions[0]!.worker.save());
    await swarm.advance(60_000);
    expect([await isPending(saving), await isSold()]).toEqual([true, false]);
    expect(seen).toMatchObject({ shipped: 1, dropped: 0 });
  });

  it("a move lets a timer's cast through, if the state hasn't changed", async () => {
    const { seen, announce, isSold, beginMove, inTimer } = await twoNodes(hasDatabase);
    await beginMove();
    inTimer(announce);
    await isSold();
    expect(seen).toMatchObject({ shipped: 1, dropped: 0 });
  });

  it("an aborted move saves a timer's change, and sends its cast", async () => {
    const { swarm, seen, auctions, sell, isSold, beginMove, inTimer } = await twoNodes(hasDatabase);
    seen.failsStart = true;
    await beginMove();
    inTimer(sell);
    await swarm.settle(inTimer(() => auctions[0]!.worker.save()));
    seen.failsStart = false;
    await swarm.advance(5_000);
    expect(await isSold()).toBe(true);
    expect(seen).toMatchObject({ shipped: 1, dropped: 0 });
  });
});
