// Passes a replicated worker's waiting message through real 0.5.0 nodes, after which no node remembers its outbox.
import { Inject, Module, type Provider } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Ctx, MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished, vi } from 'vitest';
import * as current from '../../lib/index.js';
import { PATIENT } from '../e2e/support/patience.js';
import { freePort } from '../support/free-port.js';
import { releasedModule } from './released-build.js';

function payer(library: typeof current, hasOutbox = false, onStart = (): void => {}) {
  @library.SwarmWorker({ type: 'Payer' })
  class Payer {
    @library.SwarmState() payments = 0;
    readonly outbox = hasOutbox ? new current.DurableOutbox() : undefined;

    constructor(@Inject(library.SwarmRegistry) private readonly swarm: current.SwarmRegistry) {}

    onWorkerStart(): void {
      onStart();
    }

    @MessagePattern('pay')
    pay(): void {
      this.payments++;
      this.outbox?.send(this.swarm.ref('payee', Payee), 'credit');
    }

    @MessagePattern('fail')
    fail(@Ctx() { worker }: current.SwarmContext): void {
      worker.fail(new Error('broken'));
    }
  }
  if (hasOutbox) current.SwarmOutbox()(Payer.prototype, 'outbox');
  return Payer;
}

@current.SwarmWorker({ inbox: true })
class Payee {
  @current.SwarmState() credits = 0;

  @MessagePattern('credit')
  credit(): void {
    this.credits++;
  }

  @MessagePattern('read')
  read(): number {
    return this.credits;
  }
}

async function newCluster() {
  const released = await releasedModule<typeof current>('0.5.0', 'index');
  const running = new Map<string, current.SwarmCluster>();

  async function boot(library: typeof current, providers: Provider[], hosting = true) {
    const port = await freePort();
    const address = `127.0.0.1:${port}`;
    const discovery = [library.staticPeers([...running.keys(), address])];
    const node = { host: '127.0.0.1', port, hosting };
    // A deletion waits that long for the worker to restart.
    const timeouts = hosting ? {} : { registerTimeoutMs: 1_000 };
    const options = { ...PATIENT, cluster: 'bank', aloneAfterMs: 50, discovery, node, ...timeouts };
    @Module({ imports: [library.SwarmModule.forRoot(options)], providers })
    class AppModule {}
    const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
    const close = async () => void (running.delete(address) && (await app.close()));
    onTestFinished(close);
    running.set(address, app.get(library.SwarmCluster));
    for (const cluster of running.values()) await cluster.ready({ nodes: running.size });
    for (const cluster of running.values()) await cluster.settled();
    return { swarm: app.get(library.SwarmRegistry), close };
  }

  return { boot, released };
}

/** Returns a cluster of one 0.5.0 node, in which "a" and "forced" have a waiting message. */
async function rolledBack() {
  const { boot, released } = await newCluster();
  const first = await boot(current, [payer(current, true)]);
  for (const name of ['a', 'forced']) await first.swarm.ref(name, 'Payer').call('pay');
  const old = await boot(released, [payer(released)]);
  await first.close();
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
  await expect.poll(() => swarm.ref('payee', Payee).call('read'), { timeout: 10_000 }).toBe(2);
}

it('keeps the messages of an orphan, also on nodes without its replica', async () => {
  const { boot, old } = await rolledBack();
  const earlier = await boot(current, [], false);
  const replicaNode = await boot(current, []);
  await old.close();
  await expectRefusals(earlier, await boot(current, [], false), replicaNode);
  expect(await replicaNode.swarm.unregister('forced', { force: true })).toBe(true);
  await expectDelivery((await boot(current, [payer(current, true), Payee])).swarm);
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
  await boot(current, [payer(current, true), Payee]);
  await host.close();
  await expectDelivery(caller.swarm);
});

it('keeps an orphan that has an inbox or a projection', async () => {
  const write = vi.fn<() => void>();
  @current.SwarmWorker()
  class Order {
    @current.SwarmState() items = 0;

    @MessagePattern('add')
    add(): void {
      this.items++;
    }

    @current.SwarmProjection() readonly row = new current.Projection({ select: () => this.items, write });
  }
  const { boot, released } = await newCluster();
  const first = await boot(current, [payer(current, true), Payee, Order]);
  await first.swarm.ref('a', 'Payer').call('pay');
  await first.swarm.ref('order', Order).call('add');
  await expect.poll(() => first.swarm.ref('payee', Payee).call('read')).toBe(1);
  await expect.poll(() => write).toHaveBeenCalled();
  const classes = [
    ['Payee', 'credits'],
    ['Order', 'items'],
  ].map(([type, field]) => {
    class Older {
      @MessagePattern('ping')
      ping(): void {}
    }
    released.SwarmState()(Older.prototype, field!);
    released.SwarmWorker({ type })(Older);
    return Older;
  });
  const old = await boot(released, [payer(released), ...classes]);
  await first.close();
  const { swarm } = await boot(current, []);
  await old.close();
  for (const name of ['payee', 'order']) await expect(swarm.unregister(name)).rejects.toThrow('force');
});
