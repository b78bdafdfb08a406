// A cluster is rolled back from 0.6.0 to 0.5.0, after which no node remembers the outbox of a replicated worker. It's then
// upgraded through a single 0.6.0 node, which never holds that worker's replica, so this build has to find out by itself.
import { Inject, type Provider } from '@nestjs/common';
import { Ctx, MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished, vi } from 'vitest';
import * as current from '../../lib/index.js';
import { PATIENT } from '../e2e/support/patience.js';
import { bootApp } from '../support/boot-app.js';
import { freePort } from '../support/free-port.js';
import { releasedModule } from './released-build.js';

const older = await releasedModule<typeof current>('0.5.0', 'index');
const released = await releasedModule<typeof current>('0.6.0', 'index');

function payer(library: typeof current, hasOutbox = false, onStart = (): void => {}) {
  @library.SwarmWorker({ type: 'Payer' })
  class Payer {
    @library.SwarmState() payments = 0;
    readonly outbox = hasOutbox ? new library.DurableOutbox() : undefined;

    constructor(@Inject(library.SwarmRegistry) private readonly swarm: current.SwarmRegistry) {}

    onWorkerStart(): void {
      onStart();
    }

    @MessagePattern('pay')
    pay(): void {
      this.payments++;
      this.outbox?.send(this.swarm.ref('payee', 'Payee'), 'credit');
    }

    @MessagePattern('fail')
    fail(@Ctx() { worker }: current.SwarmContext): void {
      worker.fail(new Error('broken'));
    }
  }
  if (hasOutbox) library.SwarmOutbox()(Payer.prototype, 'outbox');
  return Payer;
}

function payee(library: typeof current) {
  @library.SwarmWorker({ inbox: true })
  class Payee {
    @library.SwarmState() credits = 0;

    @MessagePattern('credit')
    credit(): void {
      this.credits++;
    }

    @MessagePattern('read')
    read(): number {
      return this.credits;
    }
  }
  return Payee;
}

/** Places all workers on the node with the lowest ID. Each ID starts with its node's zone. */
const FIRST: current.DistributionStrategy = {
  place: (nodes) => ({ nodeFor: () => nodes.map(({ id }) => id).sort()[0] }),
};

function newCluster() {
  const running = new Map<string, current.SwarmCluster>();

  async function boot(library: typeof current, providers: Provider[], hosting = true, zone = 'a') {
    const port = await freePort();
    const address = `127.0.0.1:${port}`;
    const discovery = [library.staticPeers([...running.keys(), address])];
    const node = { host: '127.0.0.1', port, hosting, zone, name: zone };
    // A deletion waits that long for the worker to restart.
    const timeouts = hosting ? {} : { registerTimeoutMs: 1_000 };
    const options = {
      ...PATIENT,
      cluster: 'bank',
      aloneAfterMs: 50,
      discovery,
      node,
      strategy: FIRST,
      ...timeouts,
    };
    const app = await bootApp({ imports: [library.SwarmModule.forRoot(options)], providers });
    const close = async () => void (running.delete(address) && (await app.close()));
    onTestFinished(close);
    running.set(address, app.get(library.SwarmCluster));
    for (const cluster of running.values()) await cluster.ready({ nodes: running.size });
    for (const cluster of running.values()) await cluster.settled();
    return { swarm: app.get(library.SwarmRegistry), close };
  }

  /** Replaces `first` with 0.5.0 nodes, and returns the 0.6.0 node that replaces those. */
  async function thereAndBack(
    first: { close(): Promise<void> },
    classesOf: (library: typeof current) => Provider[],
  ) {
    const host = await boot(older, classesOf(older));
    await first.close();
    // Replicas stay in the other zone.
    const replicaNode = await boot(older, classesOf(older), true, 'b');
    const last = await boot(released, classesOf(released));
    await host.close();
    await replicaNode.close();
    return last;
  }

  return { boot, thereAndBack };
}

/** Returns a cluster of one 0.6.0 node, in which "a" and "forced" have a waiting message. */
async function rolledBack() {
  const { boot, thereAndBack } = newCluster();
  const first = await boot(released, [payer(released, true)]);
  for (const name of ['a', 'forced']) await first.swarm.ref(name, 'Payer').call('pay');
  const old = await thereAndBack(first, (library) => [payer(library)]);
  return { boot, old };
}

class Local {
  @MessagePattern('ping')
  ping(): void {}
}

async function expectRefusals(...nodes: Array<{ swarm: current.SwarmRegistry }>): Promise<void> {
  for (const { swarm } of nodes) {
    await expect(swarm.unregister('a')).rejects.toThrow('force');
    await expect(swarm.registerLocal('a', new Local(), { replace: true })).rejects.toThrow(
      'has or had an outbox',
    );
  }
}

async function expectDelivery(swarm: current.SwarmRegistry): Promise<void> {
  await swarm.call('a', 'pay');
  await expect.poll(() => swarm.ref('payee', 'Payee').call('read'), { timeout: 10_000 }).toBe(2);
}

it('keeps the messages of an orphan, also on nodes without its replica', async () => {
  const { boot, old } = await rolledBack();
  const earlier = await boot(current, [], false);
  const replicaNode = await boot(current, []);
  await old.close();
  await expectRefusals(earlier, await boot(current, [], false), replicaNode);
  expect(await replicaNode.swarm.unregister('forced', { force: true })).toBe(true);
  await expectDelivery((await boot(current, [payer(current, true), payee(current)])).swarm);
});

it("keeps the messages of a worker that has lost its outbox and can't restart", async () => {
  const { boot, old } = await rolledBack();
  const onStart = vi.fn<() => void>();
  const host = await boot(current, [payer(current, false, onStart)]);
  await old.close();
  const caller = await boot(current, [], false);
  onStart.mockClear().mockImplementation(() => {
    throw new Error('broken');
  });
  for (const name of ['a', 'forced']) await host.swarm.cast(name, 'fail');
  await expect.poll(() => onStart.mock.calls.length).toBeGreaterThanOrEqual(2);
  await expectRefusals(caller);
  expect(await host.swarm.unregister('forced', { force: true })).toBe(true);
  await boot(current, [payer(current, true), payee(current)]);
  await host.close();
  await expectDelivery(caller.swarm);
});

it('keeps an orphan that has an inbox or a projection', async () => {
  const write = vi.fn<() => void>();
  @released.SwarmWorker()
  class Order {
    @released.SwarmState() items = 0;

    @MessagePattern('add')
    add(): void {
      this.items++;
    }

    @released.SwarmProjection() readonly row = new released.Projection({ select: () => this.items, write });
  }
  const { boot, thereAndBack } = newCluster();
  const first = await boot(released, [payer(released, true), payee(released), Order]);
  await first.swarm.ref('a', 'Payer').call('pay');
  await first.swarm.ref('order', Order).call('add');
  await expect.poll(() => first.swarm.ref('payee', 'Payee').call('read')).toBe(1);
  await expect.poll(() => write).toHaveBeenCalled();
  const classesOf = (library: typeof current) =>
    [
      ['Payee', 'credits'],
      ['Order', 'items'],
    ].map(([type, field]) => {
      class Older {
        @MessagePattern('ping')
        ping(): void {}
      }
      library.SwarmState()(Older.prototype, field!);
      library.SwarmWorker({ type })(Older);
      return Older;
    });
  const old = await thereAndBack(first, (library) => [payer(library), ...classesOf(library)]);
  const { swarm } = await boot(current, []);
  await old.close();
  for (const name of ['payee', 'order']) await expect(swarm.unregister(name)).rejects.toThrow('force');
});
