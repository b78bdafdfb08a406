// A node that joins right after another has left doesn't know that the leaver still holds its seat. Until that seat
// is free, the nodes disagree about the owners of new names. Calls to those names must wait, not fail.
import { expect, it } from 'vitest';
import { type DistributionStrategy, staticQuorumRing } from '../../../lib/kernel/distribution/index.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { changedCounter } from '../harness/changed-counter.js';
import { QuorumLedgers } from '../harness/quorum-ledgers.js';
import { namesWhere, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';

const LEASE_MS = 3_000;
const STEPS = 3;
/** The time from a node's exit until the next one starts. */
const STEP_MS = LEASE_MS / 3;
const NAMES_PER_NODE = 5;

it.each([
  ['a new ID', false],
  ['the ID of the node that left last', true],
])('fails no call to a new name during a fast deploy in which each node has %s', async (_, reusesIds) => {
  const kernel = { strategy: staticQuorumRing({ size: 2 }), leaseMs: LEASE_MS };
  const swarm = new SimulatedSwarm({ seed: 1, kernel });
  await swarm.form(3);
  const hosts = [...swarm.alive];
  await swarm.settle(swarm.boot(undefined, { hosting: false }).started);
  await swarm.advance(LEASE_MS);

  let names = 0;
  const callNewName = (caller: SimulatedNode): Promise<unknown> => {
    const starter = { missing: { type: 'Counter', args: undefined } };
    const call = { pattern: 'total', data: undefined, timeoutMs: undefined, chain: [], starter };
    return caller.kernel.call(`name-${++names}`, call).catch(String);
  };
  let freePort: number | undefined;
  for (let step = 0; step < STEPS; step++) {
    const { node, started } = swarm.boot(reusesIds ? freePort : undefined);
    await swarm.settle(started);
    hosts.push(node);
    const oldest = hosts.shift()!;
    const callers = swarm.alive.filter((caller) => caller !== oldest);
    const calls = callers.flatMap((caller) =>
      Array.from({ length: NAMES_PER_NODE }, () => callNewName(caller)),
    );
    await swarm.advance(STEP_MS / 2);
    const stopped = swarm.stop(oldest);
    expect(await swarm.settle(Promise.all(calls)), `step ${step}`).toEqual(calls.map(() => 0));
    expect(await swarm.settle(stopped)).toMatchObject({ left: [] });
    freePort = Number(oldest.key.split(':')[1]);
    await swarm.advance(STEP_MS);
  }
  expect(swarm.activations.violations).toEqual([]);
});

it('explains a registration that times out because the nodes never agree on the owner', async () => {
  const onAnyBut = (key: string): DistributionStrategy => ({
    place: (nodes) => ({ nodeFor: () => nodes.find(({ id }) => !id.endsWith(key))?.id }),
  });
  const swarm = new SimulatedSwarm({
    seed: 1,
    latencyMs: () => 0,
    definitions: (app) => changedCounter(app, () => ({ strategy: onAnyBut(app.key) })),
  });
  await swarm.form(2);
  const registered = swarm.alive[0]!.kernel.register('name', 'Counter', undefined, {});
  await expect(swarm.settle(registered)).rejects.toMatchObject({
    code: 'ERR_SWARM_OPERATION_TIMEOUT',
    message: expect.stringContaining('the nodes disagreed about which of them owns it'),
  });
});

it("keeps every state if a node loses power while a leaver's seat is vacant", async () => {
  const ledgers = new QuorumLedgers({ seed: 1, size: 2 });
  const { swarm } = ledgers;
  await ledgers.form(3);
  const [leaver, victim, survivor] = swarm.nodes as [SimulatedNode, SimulatedNode, SimulatedNode];
  await swarm.settle(swarm.boot().started);
  await swarm.settle(swarm.stop(leaver));
  for (const { key } of swarm.alive) if (key !== victim.key) swarm.network.cut(victim.key, key);
  swarm.crash(victim);
  await swarm.advance(5 * LEASE_MS);
  const reads = await swarm.settle(
    Promise.all(ledgers.names.map((name) => ledgers.call(survivor, name, null))),
  );
  expect(reads).toEqual(ledgers.names.map(() => [expect.any(Number)]));
  expect(ledgers.violations).toEqual([]);
});

// A node without workers can't exit while it has a needed replica, so the others may choose it as a temporary host.
it.each([7000, 7001, 7002])('hands off a worker of node %i if all old nodes stop together', async (port) => {
  const counter = workerType('Counter', {
    strategy: staticQuorumRing({ size: 2 }),
    isReplicated: true,
    fields: [{ key: 'total', name: 'total' }],
    create: () => ({ total: 0 }),
    handler: () => ({ accepts: 'message', invoke: (instance) => ++(instance as { total: number }).total }),
  });
  for (const name of namesWhere(3, (home) => home(7000, 7001, 7002) === port)) {
    const swarm = new SimulatedSwarm({ seed: 1, definitions: () => new Map([['Counter', counter]]) });
    const starter = { missing: { type: 'Counter', args: undefined } };
    const call = { pattern: 'add', data: undefined, timeoutMs: undefined, chain: [], starter };
    await swarm.form(3);
    const old = swarm.alive;
    await swarm.settle(old[0]!.kernel.call(name, call));
    await swarm.settle(Promise.all(old.map(() => swarm.boot().started)));
    await swarm.advance(2 * LEASE_MS);
    const stoppedAt = swarm.now;
    const reports = await swarm.settle(Promise.all(old.map((node) => swarm.stop(node))));
    expect(reports.flatMap(({ left }) => left)).toEqual([]);
    expect(swarm.now - stoppedAt).toBeLessThan(3 * LEASE_MS);
    expect(await swarm.settle(swarm.alive[0]!.kernel.call(name, call))).toBe(2);
  }
});
