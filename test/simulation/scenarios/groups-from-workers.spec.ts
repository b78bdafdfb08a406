// Workers send to their groups from handlers and hooks (guarantees P5 and P18).
import { expect, it } from 'vitest';
import type { WorkerContext } from '../../../lib/kernel/workers/api/worker-context.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { partsOf } from '../harness/notebook.js';
import { type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';

const NAMES = Array.from({ length: 12 }, (_, at) => `w${at}`);
const callOf = (pattern: string, chain: string[] = []) => ({ pattern, data: '', timeoutMs: 15_000, chain });
type Hook = (kernel: SimulatedNode['kernel'], worker: WorkerContext) => unknown;

async function startRoom(seed: number) {
  const hooks: Record<string, Hook> = {};
  const run = (hook: string, worker: WorkerContext) =>
    hooks[hook]?.(swarm.nodes.find((node) => partsOf(node)?.self === worker.node)!.kernel, worker);
  const member = workerType('Member', {
    fields: [{ key: 'count', name: 'count' }],
    isReplicated: true,
    create: () => ({ count: 0 }),
    start: (_, worker) => run('start', worker),
    handler: (pattern) => ({ accepts: 'message', invoke: (_, _data, { worker }) => run(pattern, worker) }),
  });
  const swarm = new SimulatedSwarm({ seed, definitions: () => new Map([['Member', member]]) });
  await swarm.form(3);
  const { kernel } = swarm.nodes[2]!;
  for (const name of NAMES) {
    await swarm.settle(kernel.register(name, 'Member', undefined, {}));
    await swarm.settle(kernel.joinGroup('room', name));
  }
  await swarm.advance(1_000);
  return {
    swarm,
    hooks,
    call: (name: string, pattern: string) => swarm.settle(kernel.call(name, callOf(pattern))),
  };
}

it.each([1, 2, 3].flatMap((seed) => ['a drain', 'a new node'].map((event) => [event, seed] as const)))(
  'moves members that call their group as they start, for %s (seed %i)',
  async (event, seed) => {
    const { swarm, hooks } = await startRoom(seed);
    const failures: unknown[] = [];
    for (const { kernel } of swarm.nodes)
      kernel.onEvent((one) => one.type === 'handoff-failed' && failures.push(one));
    const replies = new Map<string, string[]>();
    hooks['start'] = async (kernel, { name }) => {
      const outcomes = await kernel.multiCall('room', callOf('hello', [name]));
      expect(outcomes.map(({ row }) => row.name).toSorted()).toEqual(
        NAMES.filter((one) => one !== name).toSorted(),
      );
      replies.set(
        name,
        outcomes.flatMap((one) => ('value' in one ? one.row.name : [])),
      );
    };
    await swarm.settle<unknown>(event === 'a drain' ? swarm.stop(swarm.nodes[0]!) : swarm.boot().started);
    await swarm.advance(20_000);
    expect(failures).toEqual([]);
    expect(replies.size).toBeGreaterThan(1);
    const stayed = NAMES.filter((name) => !replies.has(name));
    for (const names of replies.values()) expect(names).toEqual(expect.arrayContaining(stayed));
  },
);

it('sends a buffered publish once to the members that its handler removes afterward', async () => {
  const { swarm, hooks, call } = await startRoom(1);
  const got = { bye: [] as string[], later: [] as string[] };
  for (const [pattern, names] of Object.entries(got)) hooks[pattern] = (_, { name }) => names.push(name);
  hooks['close'] = async (kernel) => {
    const count = kernel.publish('room', 'bye', '');
    for (const name of NAMES) await kernel.leaveGroup('room', name);
    await kernel.joinGroup('room', 'w1');
    kernel.publish('room', 'later', '');
    return count;
  };
  expect(await call('w0', 'close')).toBe(NAMES.length);
  await swarm.advance(1_000);
  expect([got.bye.toSorted(), got.later]).toEqual([NAMES.toSorted(), ['w1']]);
});
