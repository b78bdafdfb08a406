// Workers are deleted while their former host is paused. As it resumes, that node is asked to change their groups.
import { describe, expect, it } from 'vitest';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { outcomeOf, partsOf } from '../harness/notebook.js';
import { type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';

const fields = [{ key: 'count', name: 'count' }];
const KINDS = {
  stored: { fields, isStored: true },
  replicated: { fields, isReplicated: true },
  'handed-off': { fields },
  stateless: {},
  'never saved': { isStored: true },
};
const SEED = Number(process.env['SEED'] ?? 1);

async function deleteDuringPause(kind: object, stopMs: number) {
  const member = workerType('Member', {
    ...kind,
    create: () => ({ count: 0 }),
    die: () => new Promise<void>((done) => partsOf(peer).runtime.after(stopMs, done)),
    handler: () => ({ accepts: 'message', invoke: (instance) => ++(instance as { count: number }).count }),
  });
  const definitions = () => new Map([['Member', member]]);
  const swarm = new SimulatedSwarm({ seed: SEED, hasDatabase: member.isStored === true, definitions });
  await swarm.form(3);
  const [paused, peer] = swarm.nodes as [SimulatedNode, SimulatedNode];
  let names = Array.from({ length: 60 }, (_, at) => `w${at}`);
  const forAll = (work: (name: string) => Promise<unknown>) => swarm.settle(Promise.all(names.map(work)));
  const create = async (name: string) => {
    await peer.kernel.register(name, 'Member', undefined, {});
    await peer.kernel.call(name, { pattern: 'add', data: '', timeoutMs: 5_000, chain: [] });
    await peer.kernel.joinGroup('old', name);
  };
  await forAll(create);
  names = names.filter((name) => partsOf(paused).rows.get(name));
  expect(names.length).toBeGreaterThan(10);
  swarm.pause(paused);
  await swarm.advance(10_000);
  await forAll((name) => peer.kernel.unregister(name));
  /** Each name's change comes a little later than the one before. */
  const resumeAnd = async (change: (name: string) => Promise<unknown>) => {
    const outcomes = [];
    swarm.resume(paused);
    for (const [at, name] of names.entries()) {
      outcomes.push(outcomeOf(change(name).then(() => 'done')));
      await swarm.advance(at);
    }
    await swarm.advance(30_000);
    return Promise.all(outcomes);
  };
  const groups = () => names.map((name) => partsOf(peer).index.get(name)?.groups);
  return { names, kernel: paused.kernel, recreate: () => forAll(create), resumeAnd, groups };
}

const CASES = Object.entries(KINDS).flatMap(([title, kind]) => [0, 500].map((ms) => ({ title, kind, ms })));

describe.each(CASES)('$title workers that take $ms ms to stop', ({ kind, ms }) => {
  it.each([
    ['joinGroup', 'new', ['old', 'new']],
    ['leaveGroup', 'old', []],
  ] as const)('applies %s to their successors', async (method, group, expected) => {
    const { names, kernel, recreate, resumeAnd, groups } = await deleteDuringPause(kind, ms);
    await recreate();
    expect(await resumeAnd((name) => kernel[method](group, name))).toEqual(names.map(() => 'done'));
    expect(groups()).toEqual(names.map(() => expected));
  });

  it('rejects a join if they have no successors', async () => {
    const { names, kernel, resumeAnd } = await deleteDuringPause(kind, ms);
    const outcomes = await resumeAnd((name) => kernel.joinGroup('new', name));
    expect(outcomes).toEqual(names.map(() => 'ERR_SWARM_WORKER_NOT_FOUND'));
  });
});
