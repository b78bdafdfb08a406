// Like late-attempts.run.ts, but in a Nest application, so that a guard can refuse the withdrawal, and a task or a
// browser's gateway can send it.
import { ForbiddenException, type Type, UseGuards } from '@nestjs/common';
import { MessagePattern, Payload } from '@nestjs/microservices';
import {
  CallTimeoutError,
  DurableTask,
  SwarmRegistry,
  SwarmState,
  SwarmTask,
  SwarmWorker,
  type WorkerRef,
} from '../../../lib/index.js';
import { ClientAccess } from '../../../lib/nest/services/client-access.js';
import { KernelHolder } from '../../../lib/nest/services/kernel-holder.js';
import type { Node } from '../guarantees/world.js';
import { holdCall } from './late-attempts.run.js';
import type { Outcome } from './outcome.js';
import { play, replyOf } from './rollbacks.run.js';

/** A node _retries_ a call after a broken link. A caller _repeats_ its key after a timeout. */
export const SECOND_ATTEMPTS = [
  'retry without a key',
  'retry with a key',
  'repeat',
  "browser's retry",
  "browser's repeat",
  "task's retry without a key",
  "task's retry with a key",
  "task's repeat",
] as const;
export const REFUSERS = ['guard', 'handler'] as const;

const holderOf = ({ app }: Node) => app!.get(KernelHolder);
const walletAt = ({ app }: Node) => app!.get(SwarmRegistry).ref('wallet', 'Wallet');

/** Returns the ref through which a node's gateway sends a browser's calls. */
function browserAt(node: Node, isResent: boolean): WorkerRef {
  const access = new ClientAccess(holderOf(node));
  const incarnation = access.incarnationOf(access.knownRegistration('wallet')!);
  return access.refFor(walletAt(node), access.identify({ id: 'ann' }), incarnation, isResent);
}

export function lateCallers(
  seed: number,
  attempt: (typeof SECOND_ATTEMPTS)[number],
  refuser: (typeof REFUSERS)[number],
): Promise<Outcome> {
  const isRepeated = attempt.endsWith('repeat');
  let isFrozen = true;
  function admit(stage: typeof refuser): true {
    if (isFrozen && stage === refuser) throw new ForbiddenException('frozen');
    return true;
  }
  const withdraw = (wallet: WorkerRef, key = 'order') =>
    wallet.call('withdraw', 30, {
      timeoutMs: isRepeated ? 2_000 : 20_000,
      idempotencyKey: attempt.endsWith('without a key') ? undefined : key,
    });

  const providers = (node: Node): Type[] => {
    @SwarmWorker({ retryCalls: true })
    class Wallet {
      @SwarmState() private cents = 0;

      @MessagePattern('deposit')
      deposit(@Payload() cents: number): number {
        return (this.cents += cents);
      }

      @UseGuards({ canActivate: () => admit('guard') })
      @MessagePattern('withdraw')
      withdraw(@Payload() cents: number): number {
        admit('handler');
        return (this.cents -= cents);
      }
    }

    @SwarmWorker()
    class Order {
      @SwarmTask() readonly payment = new DurableTask((task) =>
        task.step('withdraw', (step) => withdraw(walletAt(node), step.idempotencyKey), {
          retry: (error) => error instanceof CallTimeoutError,
        }),
      );

      @MessagePattern('pay')
      pay(): void {
        this.payment.start(undefined, { key: 'only', keepMs: 60_000 });
      }
    }
    // Only the first node can host the wallet, and only the second one the order.
    return [[Wallet], [Order], []][node.port % 10]!;
  };

  async function send(shop: Node, bank: Node): Promise<unknown> {
    if (attempt.startsWith('task')) {
      const order = shop.app!.get(SwarmRegistry).ref('order', 'Order');
      await order.call('pay');
      return order.result('payment', 'only');
    }
    const isBrowser = attempt.startsWith('browser');
    const first = withdraw(isBrowser ? browserAt(shop, false) : walletAt(shop));
    // A browser may reconnect to any node.
    return isRepeated
      ? first.catch(() => withdraw(isBrowser ? browserAt(bank, true) : walletAt(shop)))
      : first;
  }

  return play(seed, providers, async ({ world, swarm, check }) => {
    while (world.alive.length < 3) await world.boot();
    const [host, shop, bank] = world.alive as [Node, Node, Node];
    await walletAt(bank).call('deposit', 100);
    await world.sleep(1_000);
    const release = holdCall(holderOf(host));
    const reply = replyOf(send(shop, bank));
    await world.sleep(500);
    if (!isRepeated) world['network'].breakLink(shop.key, host.key);
    check("the withdrawal's reply", String(await reply).replace(/.*frozen.*/, 'refused'), 'refused');

    await swarm.restart('wallet');
    isFrozen = false;
    release();
    await world.sleep(1_000);
    check('P12: a refused withdrawal has left', await walletAt(bank).call('deposit', 0), 100);
    check('a new withdrawal has left', await withdraw(walletAt(shop), 'next'), 70);
  });
}
