import { describe, expect, it } from 'vitest';
import { staticQuorumRing } from '../../../../lib/kernel/distribution/index.js';
import type { WorkerDefinition } from '../../../../lib/kernel/workers/api/worker-definition.interface.js';
import { KernelSwarm, type KernelSwarmNode, workerType } from '../assembly/support/kernel-swarm.js';

/** Returns an object that replies with its ID. */
function session(id: string): { definition: WorkerDefinition; instance: object } {
  return { definition: answering('Session', id), instance: {} };
}

function answering(type: string, id: string, more: Partial<WorkerDefinition> = {}): WorkerDefinition {
  return workerType(type, { handler: () => ({ accepts: 'message', invoke: () => id }), ...more });
}

function replace({ kernel }: KernelSwarmNode, name: string, id: string): Promise<unknown> {
  const { definition, instance } = session(id);
  return kernel.registerLocal(name, definition, instance, true);
}

function who({ kernel }: KernelSwarmNode, name: string): Promise<unknown> {
  return kernel.call(name, { pattern: 'who', data: undefined, timeoutMs: undefined, chain: [] });
}

/** Calls the name from every node until `work` settles. Returns the distinct replies. */
async function answersWhile(swarm: KernelSwarm, name: string, work: Promise<unknown>): Promise<Set<unknown>> {
  const answers = new Set<unknown>();
  const calls: Promise<unknown>[] = [];
  const state = { isOver: false };
  const ended = (): void => void (state.isOver = true);
  work.then(ended, ended);
  while (!state.isOver) {
    for (const node of swarm.nodes) calls.push(swarm.outcome(who(node, name)));
    await swarm.scheduler.advance(0.3);
  }
  for (const answer of await Promise.all(calls)) answers.add(answer);
  return answers;
}

describe('registerLocal with replace', () => {
  it.each([
    ['nobody', async () => undefined],
    ['an object on another node', (_: KernelSwarm, b: KernelSwarmNode) => replace(b, 'user', 'old')],
    [
      'an object on the same node',
      (_: KernelSwarm, _b: KernelSwarmNode, a: KernelSwarmNode) => replace(a, 'user', 'old'),
    ],
    ['a worker', (_: KernelSwarm, b: KernelSwarmNode) => b.kernel.register('user', 'Device', undefined, {})],
  ])('takes the name from %s without failing any call', async (what, prepare) => {
    const swarm = new KernelSwarm();
    const nodes = await swarm.form(4, { types: [answering('Device', 'old')] });
    const [a, b] = nodes as [KernelSwarmNode, KernelSwarmNode];
    await swarm.settle(prepare(swarm, b, a));
    const work = replace(a, 'user', 'new');
    const answers = what === 'nobody' ? new Set() : await answersWhile(swarm, 'user', work);
    await swarm.settle(work);
    answers.delete('old');
    answers.delete('new');
    expect([...answers]).toEqual([]);
    await swarm.scheduler.advance(100);
    for (const node of nodes) expect(await swarm.outcome(who(node, 'user'))).toBe('new');
  });

  it('receives the messages queued for a busy worker, and those that arrive while it stops', async () => {
    const swarm = new KernelSwarm();
    const asked: string[] = [];
    let finish: (answer: string) => void = () => undefined;
    const busy = workerType('Device', {
      handler: () => ({
        accepts: 'message',
        invoke: () => (asked.push('old'), new Promise((resolve) => (finish = resolve))),
      }),
    });
    const [a, b, c] = (await swarm.form(3, { types: [busy] })) as [
      KernelSwarmNode,
      KernelSwarmNode,
      KernelSwarmNode,
    ];
    const name = swarm.nameFor(b);
    await swarm.settle(a.kernel.register(name, 'Device', undefined, {}));
    const calls = [who(c, name), who(c, name)];
    await swarm.scheduler.advance(10);
    const work = replace(a, name, 'new');
    await swarm.scheduler.advance(50);
    calls.push(who(a, name), who(b, name), who(c, name));
    await swarm.scheduler.advance(50);
    finish('old');
    await swarm.settle(work);
    expect(await swarm.settle(Promise.all(calls))).toEqual(['old', 'new', 'new', 'new', 'new']);
    expect(asked).toEqual(['old']);
  });

  it('leaves a single holder if all nodes replace the name concurrently', async () => {
    const swarm = new KernelSwarm();
    const nodes = await swarm.form(4);
    for (let round = 0; round < 10; round++) {
      const name = `user-${round}`;
      const work = Promise.all(
        nodes.flatMap((node) => [replace(node, name, node.key), replace(node, name, node.key)]),
      );
      await swarm.settle(work);
      await swarm.scheduler.advance(100);
      const answers = await Promise.all(nodes.map((node) => swarm.outcome(who(node, name))));
      expect(new Set(answers).size).toBe(1);
      expect(nodes.map(({ key }) => key)).toContain(answers[0]);
    }
  });

  it.each(['an object', 'a worker'])(
    'takes the name from %s even if its node crashes midway',
    async (what) => {
      for (const afterMs of [0, 1, 2, 3, 4, 5, 6]) {
        const swarm = new KernelSwarm();
        const [a, b, c] = (await swarm.form(3, { types: [answering('Device', 'old')] })) as [
          KernelSwarmNode,
          KernelSwarmNode,
          KernelSwarmNode,
        ];
        const name = swarm.nameFor(b);
        await swarm.settle(
          what === 'a worker' ? a.kernel.register(name, 'Device', undefined, {}) : replace(b, name, 'old'),
        );
        const work = replace(a, name, 'new');
        await swarm.scheduler.advance(afterMs);
        swarm.crash(b);
        await swarm.settle(work);
        await swarm.scheduler.advance(3_000);
        for (const node of [a, c]) expect(await swarm.outcome(who(node, name))).toBe('new');
      }
    },
  );

  it('replaces a quorum worker only while there is a quorum', async () => {
    const swarm = new KernelSwarm();
    const once = answering('Once', 'old', { strategy: staticQuorumRing({ size: 2 }) });
    const [a, b] = (await swarm.form(2, { types: [once] })) as [KernelSwarmNode, KernelSwarmNode];
    for (const name of ['x', 'y']) await swarm.settle(a.kernel.register(name, 'Once', undefined, {}));
    await swarm.settle(replace(a, 'x', 'new'));
    expect(await swarm.outcome(who(b, 'x'))).toBe('new');
    swarm.crash(b);
    await swarm.scheduler.advance(10_000);
    expect(await swarm.outcome(replace(a, 'y', 'new'))).toBe('ERR_SWARM_NO_NODE_AVAILABLE');
    await swarm.settle(replace(a, 'x', 'newer'));
    expect(await swarm.outcome(who(a, 'x'))).toBe('newer');
  });
});
