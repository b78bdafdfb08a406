// A withdrawal is delayed, and its retry or repeat is refused. When the delayed copy arrives, the wallet has restarted and
// has the money. That copy must not be applied (guarantee P12).
import type {
  HandlerEntry,
  WorkerDefinition,
} from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { partsOf } from '../harness/notebook.js';
import { type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NAME = 'wallet';
const UNUSED_ID = 1_000_000;

export const DELAYS = [
  'retry',
  'thrown retry',
  'unserializable retry',
  'failing retry',
  'repeat',
  'repeat from another node',
] as const;
export type Delay = (typeof DELAYS)[number];

function walletFor(delay: Delay): WorkerDefinition {
  const invoke: HandlerEntry['invoke'] = (instance, cents, { worker }) => {
    const wallet = instance as { cents: number };
    if (wallet.cents + (cents as number) >= 0) return (wallet.cents += cents as number);
    if (delay === 'retry') return 'no funds';
    if (delay === 'unserializable retry') return void Object.assign(wallet, { cents: invoke });
    if (delay === 'failing retry') worker.fail(new Error('overdrawn'));
    throw new Error('no funds');
  };
  return {
    type: 'Wallet',
    concurrency: 1,
    mailboxLimit: undefined,
    fields: [{ key: 'cents', name: 'cents' }],
    retryCalls: true,
    retryable: { readOnly: [], recorded: ['add'] },
    create: () => ({ cents: 0 }),
    handler: () => ({ accepts: 'message', invoke }),
  };
}

/** Holds back the next call that a node receives, and returns a function that delivers it. */
export function holdCall(node: Pick<SimulatedNode, 'kernel'>): () => void {
  const { router } = partsOf(node);
  let deliver: () => void;
  router.onCall = (from, frame) => {
    Reflect.deleteProperty(router, 'onCall');
    deliver = () => router.onCall(from, { ...frame, id: UNUSED_ID });
  };
  return () => deliver();
}

export function lateAttempts(seed: number, delay: Delay): Promise<Outcome> {
  const isStored = seed % 2 === 0;
  const definitions = () => new Map([['Wallet', { ...walletFor(delay), isStored, isReplicated: !isStored }]]);
  const swarm = new SimulatedSwarm({ seed, hasDatabase: isStored, definitions });
  const violations: string[] = [];
  const add = ({ kernel }: SimulatedNode, data: number, timeoutMs = 20_000): Promise<unknown> => {
    const idempotencyKey = data < 0 && delay.startsWith('repeat') ? 'order' : undefined;
    return kernel.call(NAME, { pattern: 'add', data, timeoutMs, idempotencyKey, chain: [] }).catch(String);
  };

  function pause({ runtime, key }: SimulatedNode): () => void {
    runtime.pause();
    swarm.network.pause(key);
    return () => {
      swarm.network.resume(key);
      runtime.resume();
    };
  }

  async function run(): Promise<void> {
    await swarm.form(3);
    await swarm.settle(swarm.nodes[0]!.kernel.register(NAME, 'Wallet', undefined, {}));
    const host = swarm.nodes.find(({ kernel }) => kernel.self.id === kernel.lookup(NAME)?.node)!;
    const [shop, bank] = swarm.nodes.filter((node) => node !== host) as [SimulatedNode, SimulatedNode];
    await swarm.settle(add(bank, 1));
    await swarm.advance(1_000);
    const release = delay === 'repeat from another node' ? pause(host) : holdCall(host);
    const isRepeated = delay.startsWith('repeat');
    const first = add(shop, -30, isRepeated ? 2_000 : undefined);
    await swarm.advance(isRepeated ? 15_000 : 100);
    if (!isRepeated) swarm.network.breakLink(shop.key, host.key);
    const reply = String(await swarm.settle(isRepeated ? add(delay === 'repeat' ? shop : bank, -30) : first));
    // A worker that fails can't save its refusal, so it must not send one.
    const expected = delay === 'failing retry' ? /NodeUnavailable/ : /no funds|Unserializable/;
    if (!expected.test(reply)) violations.push(`P12: the withdrawal's reply is ${reply}`);
    if (delay === 'failing retry') return;
    await swarm.settle(partsOf(bank).manualRestarts.restart(NAME));
    await swarm.settle(add(bank, 99));
    release();
    await swarm.advance(10_000);
    const cents = await swarm.settle(add(bank, 0));
    if (cents !== 100) violations.push(`P12: a refused withdrawal has left ${String(cents)} of 100 cents`);
  }

  return outcomeOf(swarm, { violations, run });
}
