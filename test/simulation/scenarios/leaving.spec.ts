import { expect, it } from 'vitest';
import { staticQuorumRing } from '../../../lib/index.js';
import { failRepeatedly, NAME, partsOf, startNotebook } from '../harness/notebook.js';
import { SimulatedSwarm } from '../harness/simulated-swarm.js';

const SLOW_MS = 4_000;
const PERMANENT = { restart: 'permanent', maxRestarts: 0, withinMs: 1 } as const;

it('keeps a busy worker on its leaving node until the handler finishes, even if links break', async () => {
  const swarm = new SimulatedSwarm({ seed: 1 });
  await swarm.form(3);
  const [leaving, other] = swarm.nodes;
  const names = Array.from({ length: 30 }, (_, i) => `name-${i}`);
  await swarm.settle(
    Promise.all(names.map((name) => other!.kernel.register(name, 'Counter', undefined, {}))),
  );
  const busy = names.find((name) => swarm.activations.running.get(name)?.has(leaving!.key));
  const call = { pattern: 'slow', data: SLOW_MS, timeoutMs: undefined, chain: [] };
  const answer = leaving!.kernel.call(busy!, call).catch((error: unknown) => error);
  await swarm.advance(10);

  const stopped = swarm.stop(leaving!);
  await swarm.advance(100);
  swarm.network.breakLink(leaving!.key, other!.key);
  const newcomer = swarm.boot();
  await swarm.settle(newcomer.started);
  await swarm.advance(SLOW_MS / 2);
  expect(
    [...(swarm.activations.running.get(busy!) ?? [])],
    'it is still running on the leaving node',
  ).toEqual([leaving!.key]);

  await swarm.settle(stopped);
  expect(await answer).toBe('done');
  await swarm.advance(100);
  await swarm.settle(
    Promise.all(
      names.map((name) =>
        other!.kernel.call(name, { pattern: 'where', data: 0, timeoutMs: undefined, chain: [] }),
      ),
    ),
  );
  expect(swarm.activations.violations).toEqual([]);
  expect(other!.kernel.count()).toBe(names.length);
});

it('hands off a suspended worker once its leaving node has a complete registry', async () => {
  const { swarm, host, send, until } = await startNotebook({ isReplicated: true });
  const { completeness, supervisor, rows } = partsOf(host);
  const { node: newcomer } = swarm.boot();
  await until(() => !completeness.isComplete);
  swarm.pause(newcomer);
  const reply = send('add', 'second');
  supervisor.restartNow(rows.get(NAME)!);
  const stopped = swarm.stop(host);
  await swarm.advance(500);
  expect(rows.get(NAME)?.isSuspended).toBe(true);
  swarm.resume(newcomer);
  expect(await swarm.settle(reply)).toEqual(['first', 'second']);
  expect(await swarm.settle(stopped)).toMatchObject({ moved: 1, left: [] });
});

it('reports a worker that stays behind because it has crashed a process', async () => {
  const { swarm, host, successor } = await startNotebook({ isReplicated: true });
  host.kernel.reportUncaughtError(NAME, new Error('boom'));
  swarm.crash(host);
  await swarm.advance(3_000);
  expect(partsOf(successor).rows.get(NAME)?.isSuspended).toBe(true);
  const { left } = await swarm.settle(swarm.stop(successor));
  expect(left).toEqual([{ name: NAME, type: 'Notebook', reason: "it isn't running" }]);
  expect(swarm.story.join('\n')).toContain(`from their replicas once a node can host them: "${NAME}"`);
});

it('logs that the last node loses the state of a suspended worker', async () => {
  const notebook = await startNotebook({ isReplicated: true, supervision: PERMANENT });
  const { swarm, host, successor, third } = notebook;
  for (const node of [third, successor]) await swarm.settle(swarm.stop(node));
  await failRepeatedly(notebook, 6);
  const { left } = await swarm.settle(swarm.stop(host));
  expect(left).toEqual([{ name: NAME, type: 'Notebook', reason: 'no other node can host it' }]);
  expect(swarm.story.join('\n')).toContain('No other node can take 1 worker(s), so their state is lost');
});

it('logs no loss for a worker that the majority of a partition is running', async () => {
  const { swarm, host, successor, third, call } = await startNotebook({
    isReplicated: true,
    strategy: staticQuorumRing({ size: 2 }),
  });
  for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
  await swarm.advance(25_000);
  await swarm.settle(swarm.stop(host));
  expect(await call('add', 'second')).toEqual(['first', 'second']);
  expect(swarm.story.join('\n')).not.toContain('state is lost');
});

it('logs no loss for a suspended worker whose state a crash has already lost', async () => {
  const { swarm, host, successor } = await startNotebook({});
  host.kernel.reportUncaughtError(NAME, new Error('boom'));
  swarm.crash(host);
  await swarm.advance(3_000);
  expect((await swarm.settle(swarm.stop(successor))).left).toHaveLength(1);
  expect(swarm.story.filter((line) => line.includes('state is lost'))).toEqual([]);
});

it.each([0, 5_000])(
  'logs the state that a drain loses by ending the quorum (notice %i ms)',
  async (noticeMs) => {
    const { swarm, host, call } = await startNotebook({ strategy: staticQuorumRing({ size: 3 }) });
    await swarm.settle(swarm.stop(host, noticeMs));
    await swarm.settle(swarm.boot(7000).started);
    await swarm.advance(15_000);
    expect(await call('add', 'second')).toEqual(['second']);
    expect(swarm.story.filter((line) => line.includes('state is lost'))).toHaveLength(1);
  },
);

it.each([true, false])(
  "logs that the last node loses a suspended worker's reminder (begin hook: %s)",
  async (hasBegin) => {
    const notebook = await startNotebook({
      isReplicated: true,
      supervision: PERMANENT,
      fields: [],
      ...(hasBegin && { begin: () => undefined }),
      handler: (pattern) => ({
        accepts: 'message',
        invoke(_instance, _note, { worker }) {
          if (pattern === 'add') worker.remind('later', { inMs: 3_600_000 });
          return worker.reminders().length;
        },
      }),
    });
    const { swarm, host, successor, third, call } = notebook;
    for (const node of [third, successor]) await swarm.settle(swarm.stop(node));
    await failRepeatedly(notebook, 1);
    expect(await call('count', undefined, host), 'it survives a failure').toBe(1);
    await failRepeatedly(notebook, 6);
    expect(partsOf(host).rows.get(NAME)?.isSuspended).toBe(true);
    await swarm.settle(swarm.stop(host));
    expect(swarm.story.filter((line) => line.includes('state is lost'))).toHaveLength(1);
  },
);
