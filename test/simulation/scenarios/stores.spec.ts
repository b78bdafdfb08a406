import { expect, it } from 'vitest';
import { type DistributionStrategy, staticQuorumRing } from '../../../lib/kernel/distribution/index.js';
import { combinations } from '../../support/combinations.js';
import { durableWorkers } from '../harness/durable-worker.js';
import { partsOf } from '../harness/notebook.js';
import { SimulatedSwarm, type SimulationOptions } from '../harness/simulated-swarm.js';
import type { ShownState } from '../harness/state-histories.js';
import { storedStates } from '../harness/stored-history.js';
import { ABANDONMENTS, lateClaim } from '../runs/late-claims.run.js';

const NAMES = Array.from({ length: 30 }, (_, index) => `name-${index}`);

async function swarmOf(
  size: number,
  strategy?: DistributionStrategy,
  options?: Partial<SimulationOptions>,
): Promise<SimulatedSwarm> {
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    ...options,
    seed: 1,
    hasDatabase: true,
    definitions: (app) => durableWorkers(app, () => swarm, strategy),
  });
  await swarm.form(size);
  const { kernel } = swarm.nodes[0]!;
  await swarm.settle(Promise.all(NAMES.map((name) => kernel.register(name, 'Counter', undefined, {}))));
  return swarm;
}

async function addToAll(swarm: SimulatedSwarm, token: string): Promise<ShownState[]> {
  const { kernel } = swarm.alive[0]!;
  const call = { pattern: 'add', data: token, timeoutMs: undefined, chain: [] };
  const answers = (await swarm.settle(
    Promise.all(NAMES.map((name) => kernel.call(name, call))),
  )) as ShownState[];
  for (const answer of answers) swarm.states.answered(answer);
  return answers;
}

it('keeps all acknowledged changes when all nodes crash at once', async () => {
  const swarm = await swarmOf(3);
  await addToAll(swarm, 'one');
  for (const node of swarm.alive) swarm.crash(node);
  await swarm.form(2);
  const answers = await addToAll(swarm, 'two');
  expect(answers.map(({ tokens }) => tokens)).toEqual(NAMES.map(() => ['one', 'two']));
  expect(swarm.states.violations).toEqual([]);
});

it('keeps all acknowledged changes through node, network, and database failures', async () => {
  // In the last seed, a worker moves during a database outage and also starts on the other side of a
  // partition.
  for (const seed of combinations([1, 2, 3, 4, 5, 6, 7, 8, 3020], 1, 2, 3020)) {
    const { violations, story, answered } = await storedStates(seed);
    expect(violations, `seed ${seed}\n${story.join('\n')}`).toEqual([]);
    expect(answered).toBeGreaterThan(0);
  }
});

it.each(combinations([1, 2, 3, 4, 5]))(
  'keeps all acknowledged changes through failures with a quorum (seed %i)',
  { timeout: 600_000 },
  async (seed) => {
    const disruptions = ['die', 'dieTogether', 'loseDatabase', 'part', 'registerAgain'] as const;
    const { violations, story } = await storedStates(seed, disruptions, staticQuorumRing({ size: 2 }));
    expect(violations, story.join('\n')).toEqual([]);
  },
);

it('fails no calls while workers go to sleep and nodes join and leave', async () => {
  for (const seed of [2, 4, 6]) {
    const { violations, story } = await storedStates(seed, ['leave', 'join']);
    expect(violations, `seed ${seed}\n${story.join('\n')}`).toEqual([]);
  }
});

it('fails no calls and loses no state when rows disappear or the last node shuts down', async () => {
  for (const [seed, disruption] of [
    [1, 'loseRows'],
    [1, 'stopAll'],
    [2, 'stopAll'],
  ] as const) {
    const { violations, story } = await storedStates(seed, [disruption], undefined, 2);
    expect(violations, `${disruption}, seed ${seed}\n${story.join('\n')}`).toEqual([]);
  }
});

it('keeps calls in order when a worker wakes on a different node than the one that found it', async () => {
  const onSecond: DistributionStrategy = { place: (nodes) => ({ nodeFor: () => nodes[1]?.id }) };
  const swarm = await swarmOf(4, onSecond, { latencyMs: (random) => (random() < 0.2 ? 20 : 0.2) });
  for (const node of swarm.alive) swarm.crash(node);
  await swarm.form(4);
  const { kernel } = swarm.alive[0]!;
  const tokens = Array.from({ length: 20 }, (_, index) => `${index}`);
  const answers: Array<Promise<unknown>> = [];
  for (const data of tokens) {
    for (const name of NAMES)
      answers.push(kernel.call(name, { pattern: 'add', data, timeoutMs: undefined, chain: [] }));
    await swarm.advance(0.5);
  }
  const last = (await swarm.settle(Promise.all(answers))).slice(-NAMES.length) as ShownState[];
  for (const answer of last) expect(answer.tokens).toEqual(tokens);
});

it('wakes a stored worker for a cast', async () => {
  const swarm = await swarmOf(2);
  for (const node of swarm.alive) swarm.crash(node);
  await swarm.form(2);
  const { kernel } = swarm.alive[0]!;
  expect(kernel.lookup(NAMES[0]!)).toBeUndefined();
  kernel.cast(NAMES[0]!, { pattern: 'note', data: 'one' });
  expect(await swarm.scheduler.runUntil(() => kernel.lookup(NAMES[0]!) !== undefined, 5_000)).toBe(true);
});

it('keeps workers running after a database crash loses their unflushed claims', async () => {
  const swarm = await swarmOf(2);
  await addToAll(swarm, 'one');
  for (const node of swarm.alive) swarm.crash(node);
  await swarm.form(2);
  const { kernel } = swarm.alive[0]!;
  const read = { pattern: 'total', data: undefined, timeoutMs: undefined, chain: [] };
  await swarm.settle(Promise.all(NAMES.map((name) => kernel.call(name, read))));
  const fences = NAMES.map((name) => kernel.lookup(name)?.fence);
  swarm.database.crash();
  swarm.database.isAway = false;
  const answers = await addToAll(swarm, 'two');
  expect(answers.map(({ tokens }) => tokens)).toEqual(NAMES.map(() => ['one', 'two']));
  expect(NAMES.map((name) => kernel.lookup(name)?.fence)).toEqual(fences);
});

it("explains why a name can't be looked up while the database is down", async () => {
  const swarm = await swarmOf(2);
  swarm.database.isAway = true;
  const { kernel } = swarm.alive[0]!;
  const call = { pattern: 'add', data: 'one', timeoutMs: undefined, chain: [] };
  const error = {
    code: 'ERR_SWARM_NO_NODE_AVAILABLE',
    message: expect.stringMatching(/can't determine whether "other"/),
  };
  await expect(swarm.settle(kernel.call('other', call))).rejects.toMatchObject(error);
  await expect(swarm.settle(kernel.unregister('other'))).rejects.toMatchObject(error);
});

it("explains why a worker can't start while the database is down, and starts it after recovery", async () => {
  const swarm = await swarmOf(2);
  swarm.database.isAway = true;
  const { kernel } = swarm.alive[0]!;
  await expect(swarm.settle(kernel.register('late', 'Counter', undefined, {}))).rejects.toThrow(
    /could not claim "late": the connection was refused/,
  );
  swarm.database.isAway = false;
  await swarm.settle(kernel.register('late', 'Counter', undefined, {}));
});

it('treats a name that exists only in the database as taken until it is unregistered', async () => {
  const swarm = await swarmOf(2);
  for (const node of swarm.alive) swarm.crash(node);
  await swarm.form(2);
  const { kernel } = swarm.alive[0]!;
  const register = (name: string) => swarm.settle(kernel.register(name, 'Counter', undefined, {}));
  await expect(register(NAMES[0]!)).rejects.toMatchObject({ code: 'ERR_SWARM_ALREADY_REGISTERED' });
  expect(await swarm.settle(kernel.unregister(NAMES[1]!))).toBe(true);
  expect(await swarm.settle(kernel.unregister(NAMES[1]!))).toBe(false);
  await register(NAMES[1]!);
});

it.each(
  ABANDONMENTS.flatMap((abandonment) => [true, false].map((hasFields) => ({ abandonment, hasFields }))),
)(
  "doesn't start a worker whose claim arrives after a $abandonment (state fields: $hasFields)",
  async ({ abandonment, hasFields }) => {
    const { violations, story } = await lateClaim(1, abandonment, hasFields);
    expect(violations, story.join('\n')).toEqual([]);
  },
);

it('reports no outage if a statement fails after its node has stopped', async () => {
  const swarm = await swarmOf(1);
  const node = swarm.nodes[0]!;
  await swarm.settle(Promise.all(NAMES.map((name) => node.kernel.unregister(name))));
  const release = swarm.database.stall(node.key);
  const search = partsOf(node).storeConnection!.searches.add({ name: 'unknown' });
  await swarm.settle(swarm.stop(node));
  swarm.database.crash();
  release();
  await expect(swarm.settle(search)).rejects.toThrow('refused');
  expect(swarm.story.filter((line) => line.includes('is unavailable'))).toEqual([]);
});
