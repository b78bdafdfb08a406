// Handlers and reminders that outlast a caller's timeout or a drain, with whole kernels in virtual time.
import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import type { SwarmContext } from '../../../../lib/kernel/workers/api/swarm-context.js';
import type { StateStore } from '../../../../lib/stores/index.js';
import { memoryStore } from '../../../../lib/stores/memory-store.js';
import { KernelSwarm, type KernelSwarmNode, workerType } from '../assembly/support/kernel-swarm.js';
import { never } from '../workers/support/host.js';

const DRAIN_MS = 4_000;

/** Starts agents whose `work` handler counts a step and then runs `work`. */
async function agents(work: (ctx: SwarmContext) => unknown, hosts: number, store?: StateStore) {
  const swarm = new KernelSwarm();
  /** The number of steps that each run of `work` has found. */
  const starts: number[] = [];
  const handlers: Record<string, (agent: { steps: number }, ctx: SwarmContext) => unknown> = {
    remind: (_, { worker }) => worker.remind('work', { inMs: 0 }),
    work: (agent, ctx) => (starts.push(agent.steps++), work(ctx)),
  };
  const type = workerType('Device', {
    fields: [{ key: 'steps', name: 'steps' }],
    isReplicated: true,
    isStored: true,
    create: () => ({ steps: 0 }),
    handler: (pattern) => ({
      accepts: 'message',
      invoke: (agent, _, ctx) => handlers[pattern]!(agent as { steps: number }, ctx),
    }),
  });
  const options = { types: [type], store, kernel: { drain: { timeoutMs: DRAIN_MS } } };
  const nodes = await swarm.form(hosts, options);
  const client = swarm.boot({ ...options, hosting: false });
  await swarm.settle(client.started);
  const call = (name: string, pattern: string, from = client) =>
    from.kernel.call(name, { pattern, data: undefined, timeoutMs: 1_000, chain: [] }).catch(String);
  return {
    ...{ swarm, starts, call },
    hostOf: (name: string) =>
      nodes.find(({ kernel }) => kernel.self.id === client.kernel.lookup(name)?.node)!,
    async begin(name: string, pattern: string): Promise<void> {
      const count = starts.length;
      await swarm.settle(client.kernel.register(name, 'Device', undefined, {}));
      void call(name, pattern);
      await swarm.until(() => starts.length > count);
    },
    stop: ({ kernel }: KernelSwarmNode) => swarm.settle(kernel.drain({})),
    logged: (text: string) =>
      [...nodes, client].flatMap(({ logger }) => logger.lines).filter((line) => line.includes(text)),
  };
}

describe.each([
  ['replicas', () => undefined],
  ['a store', memoryStore],
])('a drain with %s', (_, store) => {
  it.each<[string, (ctx: SwarmContext) => unknown]>([
    ['returns', ({ signal }) => once(signal, 'abort')],
    ['throws', ({ signal }) => once(signal, 'abort').then(() => signal.throwIfAborted())],
  ])('interrupts a reminder that then %s, and hands it off', async (_how, work) => {
    const { swarm, starts, begin, hostOf, stop, logged } = await agents(work, 5, store());
    await begin('agent', 'remind');
    for (let stops = 1; stops <= 4; stops++) {
      expect(await stop(hostOf('agent'))).toMatchObject({ moved: 1, left: [] });
      await swarm.until(() => starts.length > stops, 1_000);
    }
    expect([starts, logged('ERROR'), logged('interrupted the reminder "work" of "agent"').length]).toEqual([
      [0, 0, 0, 0, 0],
      [],
      4,
    ]);
  });

  it("doesn't count a crash for a reminder that ignores its signal", async () => {
    const { swarm, starts, begin, hostOf, stop, logged } = await agents(never, 5, store());
    await begin('agent', 'remind');
    for (let stops = 1; stops <= 4; stops++) {
      await stop(hostOf('agent'));
      await swarm.until(() => starts.length > stops && hostOf('agent') !== undefined, 2_000);
    }
    expect([starts, logged('crash')]).toEqual([[0, 0, 0, 0, 0], []]);
  });

  it.each([1, 2])('names every worker whose handler it cuts off, with %i host(s)', async (hosts) => {
    const { swarm, begin, stop, logged } = await agents(never, hosts, store());
    const host = swarm.nodes[0]!;
    const names = Array.from({ length: 25 }, (_none, index) => swarm.nameFor(host, `agent-${index}`));
    for (const name of names) await begin(name, 'work');
    await stop(host);
    const lines = logged('WARN The drain ran out of time').join();
    expect(names.filter((name) => !lines.includes(`"${name}"`))).toEqual([]);
  });
});

it('lets a reminder finish during a drain if it never reads its signal', async () => {
  const finish = new AbortController();
  const { swarm, starts, begin, hostOf } = await agents(() => once(finish.signal, 'abort'), 2);
  await begin('agent', 'remind');
  const drained = hostOf('agent').kernel.drain({});
  await swarm.scheduler.advance(DRAIN_MS * 0.6);
  finish.abort();
  expect(await swarm.settle(drained)).toMatchObject({ moved: 1 });
  await swarm.scheduler.advance(10_000);
  expect(starts).toEqual([0]);
});

it.each([
  ['work', 'handler "work"'],
  ['remind', 'reminder "work"'],
])('names what a call was waiting for in its timeout error, on any node (%s)', async (pattern, blocker) => {
  const { swarm, begin, call, hostOf } = await agents(never, 2);
  await begin('agent', pattern);
  const errors = await swarm.settle(
    Promise.all([call('agent', 'remind'), call('agent', 'remind', hostOf('agent'))]),
  );
  const error = expect.stringMatching(`^CallTimeoutError.*waiting in the mailbox for the ${blocker}`);
  expect(errors).toEqual([error, error]);
});
