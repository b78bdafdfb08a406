// A stored worker with an idempotency key fails over to a 0.2.0 node, which doesn't read the key from the
// store. The worker then moves to a current node, where the key is repeated (guarantee P12).
import { advanceUntil } from '../harness/recovery.js';
import { RetriedLedgers } from '../harness/retried-ledgers.js';
import { SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NAME = 'name-0';
const TIMEOUT_MS = 30_000;

export function keyAcrossRollback(seed: number): Promise<Outcome> {
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    seed,
    hasDatabase: true,
    isReleased: (index) => index === 1,
    release: '0.2.0',
    definitions: (app) => ledgers.definitions(app, {}),
  });
  const ledgers: RetriedLedgers = new RetriedLedgers(swarm, new Map([[NAME, 'Keyed']]));
  ledgers.hidesFailures = true;
  const boot = async (): Promise<SimulatedNode> => {
    const { node, started } = swarm.boot();
    await swarm.settle(started);
    return node;
  };
  const list = async ({ kernel }: SimulatedNode): Promise<unknown[]> => {
    const call = { pattern: 'list', data: undefined, timeoutMs: TIMEOUT_MS, chain: [] };
    return (await swarm.settle(kernel.call(NAME, call))) as unknown[];
  };
  const callsEnded = (): Promise<void> =>
    advanceUntil(swarm, 'all calls have ended', () => ledgers.operations.underWay.length === 0);

  async function run(): Promise<void> {
    const first = await boot();
    await swarm.settle(first.kernel.register(NAME, 'Keyed', undefined, {}));
    const change = ledgers.newChange(first, NAME, 'add', true);
    ledgers.write(first, change, TIMEOUT_MS);
    await callsEnded();
    swarm.crash(first);

    const released = await boot();
    await list(released);
    const last = await boot();
    await swarm.settle(swarm.stop(released));
    ledgers.write(last, change, TIMEOUT_MS);
    await callsEnded();
    ledgers.check(NAME, await list(last));
  }

  return outcomeOf(swarm, {
    get violations() {
      return ledgers.violations;
    },
    run,
  });
}
