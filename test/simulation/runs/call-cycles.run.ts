// Accounts pay each other at random by awaiting a call, while nodes join. The oracle keeps the true graph of their waits (P19).
import type { Type } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import { CallCycleError, SwarmRegistry, SwarmState, SwarmWorker } from '../../../lib/index.js';
import type { Node } from '../guarantees/world.js';
import type { Outcome } from './outcome.js';
import { play } from './rollbacks.run.js';

const ACCOUNTS = 8;
const PAYMENTS = 60;
/** How long all handlers of a cycle may wait. A move can hide one of the waits for a moment. */
const LONGEST_CYCLE_MS = 2_000;

interface Payment {
  readonly id: number;
  readonly from: string;
  readonly to: string;
  /** How long the payee's handler takes. A slow one makes a line of waits that is no cycle. */
  readonly creditMs: number;
}

export async function callCycles(seed: number): Promise<Outcome> {
  const violations: string[] = [];
  /** The payment for which each account's handler is waiting, while that is queued. */
  const waits = new Map<string, Payment & { readonly since: number }>();
  const [credited, refused] = [new Set<number>(), new Set<number>()];
  let now = (): number => 0;

  /** Returns when the cycle through an account was closed, or `undefined` if there is none. */
  const cycleSince = (name: string): number | undefined => {
    let since = 0;
    for (let wait = waits.get(name), left = ACCOUNTS; wait && left > 0; wait = waits.get(wait.to), left--) {
      since = Math.max(since, wait.since);
      if (wait.to === name) return since;
    }
    return undefined;
  };

  const failed = ({ id, from }: Payment, error: Error): void => {
    const since = cycleSince(from);
    if (!(error instanceof CallCycleError)) violations.push(`P19: payment ${id} is stuck: ${error.message}`);
    else if (since === undefined) violations.push(`P19: payment ${id} failed without a cycle`);
    else if (now() - since > LONGEST_CYCLE_MS)
      violations.push(`P19: a cycle was stuck for ${now() - since} ms`);
    refused.add(id);
  };

  const providers = (node: Node): Type[] => {
    @SwarmWorker()
    class Account {
      @SwarmState() private balance = 0;

      @MessagePattern()
      async pay(payment: Payment): Promise<void> {
        const { id, from, to } = payment;
        this.balance--;
        await node.sleep(20);
        waits.set(from, { ...payment, since: now() });
        const options = { timeoutMs: 60_000, ...(id % 2 === 0 && { idempotencyKey: String(id) }) };
        try {
          await node.app!.get(SwarmRegistry).ref(to, Account).call('credit', payment, options);
        } catch (error) {
          failed(payment, error as Error);
          waits.delete(from);
          throw error;
        }
      }

      @MessagePattern()
      async credit({ id, from, creditMs }: Payment): Promise<void> {
        waits.delete(from);
        credited.add(id);
        await node.sleep(creditMs);
        this.balance++;
      }

      @MessagePattern()
      read(): number {
        return this.balance;
      }
    }
    return [Account];
  };

  const outcome = await play(seed, providers, async ({ world, swarm, check }) => {
    let state = seed + 1;
    const random = (count: number): number => (state = (state * 48_271) % 2_147_483_647) % count;
    const ref = (name: string) => swarm.ref(name, 'Account');
    const payments: Array<Promise<unknown>> = [];
    now = () => world.now;
    for (let id = 0; id < PAYMENTS; id++) {
      if (id === PAYMENTS / 2) payments.push(world.boot());
      const [from, to] = [`account-${random(ACCOUNTS)}`, `account-${random(ACCOUNTS)}`];
      const payment = { id, from, to, creditMs: random(8) === 0 ? 900 : 0 };
      payments.push(
        ref(from)
          .call('pay', payment, { timeoutMs: 120_000 })
          .catch(() => undefined),
      );
      await world.sleep(random(3) * 40);
    }
    await Promise.all(payments);
    // The accounts may still be stuck.
    if (violations.length > 0) return;
    let total = 0;
    for (let index = 0; index < ACCOUNTS; index++)
      total += (await ref(`account-${index}`).call('read')) as number;
    check(
      'P19: the refused calls that ran',
      [...refused].filter((id) => credited.has(id)),
      [],
    );
    check('P19: the sum of the balances', total, 0);
    check('the run has a cycle', refused.size > 0, true);
  });
  return { ...outcome, violations: [...violations, ...outcome.violations] };
}
