// Runs workers under load during a rolling deploy. Their state is in `@SwarmState` fields, and their `begin`
// hook hands off nothing. One new node can't unpack the fields, as after a bad deploy. No state may be lost
// (guarantee P5).
import { ignore, restart } from '../../../lib/kernel/workers/api/handoff-decision.js';
import type { StateField } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { changedCounter } from '../harness/changed-counter.js';
import { Load } from '../harness/load.js';
import { SimulatedSwarm } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NAMES = Array.from({ length: 40 }, (_, index) => `name-${index}`);
const LOAD_EVERY_MS = 5;
const OLD_NODES = 3;
const BLIND_PORT = 7000 + OLD_NODES;

const TOTAL: StateField = { key: 'total', name: 'total', pack: (total) => total, unpack: (total) => total };
const UNREADABLE: StateField = {
  ...TOTAL,
  unpack() {
    throw new Error('this version cannot read it');
  },
};

export function stateFields(seed: number): Promise<Outcome> {
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    seed,
    definitions: (app) =>
      changedCounter(app, () => ({
        fields: [app.key.endsWith(`:${BLIND_PORT}`) ? UNREADABLE : TOTAL],
        begin: () => (swarm.random() < 0.5 ? ignore() : restart()),
        end: undefined,
      })),
  });
  const violations: string[] = [];
  return outcomeOf(swarm, { violations, run: () => run(swarm, violations) });
}

async function run(swarm: SimulatedSwarm, violations: string[]): Promise<void> {
  await swarm.form(OLD_NODES);
  const { kernel } = swarm.nodes[0]!;
  await swarm.settle(Promise.all(NAMES.map((name) => kernel.register(name, 'Counter', undefined, {}))));
  const load = new Load(swarm, NAMES, LOAD_EVERY_MS);
  await swarm.advance(500);
  for (const old of swarm.nodes.slice(0, OLD_NODES)) {
    await swarm.settle(swarm.boot().started);
    await swarm.advance(300 * swarm.random());
    load.silence(old);
    const { left } = await swarm.settle(swarm.stop(old));
    for (const { name, reason } of left) violations.push(`P5: "${name}" was left behind: ${reason}`);
  }
  await load.end();
  violations.push(...load.failures.map((failure) => `P5: a call failed ${failure}`));
  for (const { name, total, counted } of await load.differences())
    violations.push(`P5: "${name}" counts ${total} of ${counted} answered additions`);
}
