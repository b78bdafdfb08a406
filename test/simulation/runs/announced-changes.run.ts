// A worker announces each of its changes with a cast and a publish, and stops while some of them are waiting for their
// save. Whatever arrives must be in the next activation's state, and the rest must be reported as dropped (guarantee P9).
import type { SwarmContext } from '../../../lib/kernel/workers/api/swarm-context.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { namesWhere, type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

export const SAVERS = ['a store', 'replicas'] as const;
export const ENDINGS = ['fail()', 'a shutdown'] as const;

export interface Interruption {
  readonly saver: (typeof SAVERS)[number];
  readonly ending: (typeof ENDINGS)[number];
  /** False if saves keep working. A shutdown must then drop nothing. */
  readonly blocksSaves: boolean;
}

interface Stock {
  sold: number[];
  fail(): void;
}

const PORTS = [7000, 7001, 7002];
const GROUP = 'shipping';
const SALES = 10;
/** Shorter than a suspicion takes, which would replace the replica node. */
const DRAIN_MS = 400;

export function announcedChanges(
  seed: number,
  { saver, ending, blocksSaves }: Interruption,
): Promise<Outcome> {
  const [name, ...sinks] = PORTS.map((port) => namesWhere(1, (home) => home(...PORTS) === port)[0]!);
  const violations: string[] = [];
  const shipped: number[] = [];
  const counts = { announced: 0, dropped: 0 };
  let sink = '';
  let firstStock: Stock | undefined;
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    seed,
    hasDatabase: saver === 'a store',
    kernel: { drain: { timeoutMs: DRAIN_MS } },
    definitions: ({ key }) => {
      const announce = (sale: number): void => {
        const { kernel } = swarm.nodes.find((node) => node.key === key)!;
        counts.announced += 2;
        kernel.cast(sink, { pattern: 'ship', data: sale });
        kernel.publish(GROUP, 'ship', sale);
      };
      const stock = workerType('Stock', {
        ...{ isReplicated: true, isStored: true, fields: [{ key: 'sold', name: 'sold' }] },
        create: () => ({ sold: [] }),
        start(instance, worker: SwarmContext['worker']) {
          firstStock ??= Object.assign(instance as Stock, { fail: () => worker.fail(new Error('it broke')) });
        },
        handler: (pattern) => ({
          accepts: 'message',
          invoke(instance, sale) {
            const { sold } = instance as Stock;
            if (pattern === 'sell') announce(sold[sold.push(sale as number) - 1]!);
            return sold;
          },
        }),
        die: (instance) => instance === firstStock && announce(firstStock.sold.at(-1)!),
      });
      const shipping = workerType('Shipping', {
        handler: () => ({ accepts: 'message', invoke: (_, sale) => void shipped.push(sale as number) }),
      });
      return new Map([stock, shipping].map((definition) => [definition.type, definition]));
    },
  });
  const call = ({ kernel }: SimulatedNode, pattern: string, data?: number): Promise<unknown> =>
    kernel.call(name!, { pattern, data, timeoutMs: 30_000, chain: [] });

  async function run(): Promise<void> {
    const boots = PORTS.map(() => swarm.boot());
    const host = boots[0]!.node;
    await swarm.settle(Promise.all(boots.map(({ started }) => started)));
    await swarm.advance(2_000);
    await swarm.settle(host.kernel.register(name!, 'Stock', undefined, {}));
    await swarm.settle(call(host, 'read'));
    const { replicaNodes } = swarm.visibleRow(host, name!)!;
    const { key: replicaNode } =
      swarm.nodes.find(({ kernel }) => replicaNodes.includes(kernel.self.id)) ?? host;
    const observer = swarm.nodes.find(({ key }) => key !== host.key && key !== replicaNode)!;
    sink = sinks[observer.index - 1]!;
    await swarm.settle(host.kernel.register(sink, 'Shipping', undefined, {}));
    await swarm.settle(host.kernel.joinGroup(GROUP, sink));
    await swarm.advance(100);
    host.kernel.onEvent(({ type }) => type === 'message-dropped' && counts.dropped++);

    const blockedAt = blocksSaves ? 1 + Math.floor((SALES - 1) * swarm.random()) : Infinity;
    for (let sale = 0; sale < SALES; sale++) {
      if (sale === blockedAt && saver === 'a store') swarm.database.stall(host.key);
      else if (sale === blockedAt) swarm.network.cut(host.key, replicaNode);
      call(host, 'sell', sale).catch(() => undefined);
      await swarm.advance(10 * swarm.random());
    }
    if (ending === 'fail()') firstStock!.fail();
    await (ending === 'fail()' ? swarm.advance(50) : swarm.settle(swarm.stop(host)));
    swarm.crash(host, true);
    await swarm.advance(10_000);
    check((await swarm.settle(call(observer, 'read'))) as number[]);
  }

  function check(sold: readonly number[]): void {
    const { announced, dropped } = counts;
    for (const sale of new Set(shipped))
      if (!sold.includes(sale)) violations.push(`P9: a cast announced sale ${sale}, which didn't survive`);
    if (shipped.length + dropped !== announced)
      violations.push(`P9: of ${announced} casts, ${shipped.length} arrived and ${dropped} were reported`);
    if (!blocksSaves && ending === 'a shutdown' && dropped > 0)
      violations.push(`P9: ${dropped} casts were dropped although their changes were saved`);
  }

  return outcomeOf(swarm, { run, violations });
}
