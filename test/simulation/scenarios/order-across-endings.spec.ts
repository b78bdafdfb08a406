// Calls that create their worker reach its successor in order, if they arrive while it's being unregistered.
import { expect, it } from 'vitest';
import { ignore } from '../../../lib/kernel/workers/api/handoff-decision.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { outcomeOf } from '../harness/notebook.js';
import { namesWhere, type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';

const [NAME] = namesWhere(1, (home) => home(7000, 7001) === 7000) as [string];
const CALLS = 60;

/** Unregisters a worker. The host then sends "own", and the caller "first" and, 1.5 s later, "second". */
async function callDuringDeletion(
  swarm: SimulatedSwarm,
  name: string,
  host: SimulatedNode,
  caller: SimulatedNode,
  paused?: SimulatedNode,
): Promise<void> {
  const starter = { missing: { type: 'Log', args: undefined } };
  const send = ({ kernel }: SimulatedNode, data: string) =>
    kernel.call(name, { pattern: 'add', data, timeoutMs: 10_000, chain: [], starter });
  const unregistered = host.kernel.unregister(name);
  await swarm.scheduler.runUntil(() => !swarm.visibleRow(host, name), 1_000);
  if (paused) swarm.pause(paused);
  // The caller doesn't know yet that the worker has ended.
  const replies = [unregistered, send(host, 'own'), send(caller, 'first')];
  await swarm.advance(1_500);
  replies.push(send(caller, 'second'));
  if (paused) swarm.resume(paused);
  await swarm.settle(Promise.all(replies));
}

it.each([false, true].flatMap((hasDatabase) => [0, 95, 110, 125].map((dieMs) => ({ hasDatabase, dieMs }))))(
  'keeps their order with a die hook of $dieMs ms (store: $hasDatabase)',
  async ({ hasDatabase, dieMs }) => {
    const handled: unknown[] = [];
    const type = workerType('Log', {
      ...{ isReplicated: true, isStored: true, fields: [{ key: 'count', name: 'count' }] },
      create: () => ({ count: 0 }),
      die: () => new Promise<void>((resolve) => void swarm.scheduler.schedule(swarm.now + dieMs, resolve)),
      handler: () => ({ accepts: 'message', invoke: (_, data) => handled.push(data) }),
    });
    const swarm: SimulatedSwarm = new SimulatedSwarm({
      seed: 1,
      hasDatabase,
      latencyMs: () => 20,
      definitions: () => new Map([['Log', type]]),
    });
    await swarm.form(2);
    const [host, caller] = swarm.nodes as [SimulatedNode, SimulatedNode];
    await swarm.settle(caller.kernel.register(NAME, 'Log', undefined, {}));
    const starter = { missing: { type: 'Log', args: undefined } };
    const replies: Array<Promise<unknown>> = [host.kernel.unregister(NAME)];
    for (let data = 0; data < CALLS; data++) {
      replies.push(caller.kernel.call(NAME, { pattern: 'add', data, timeoutMs: 5_000, chain: [], starter }));
      await swarm.advance(7);
    }
    await swarm.settle(Promise.all(replies));
    expect(handled.join()).toBe(Array.from({ length: CALLS }, (_, index) => index).join());
  },
);

it.each([false, true])(
  "keeps their order if they wait on the former host for the successor's slow start (store: %s)",
  async (hasDatabase) => {
    const name = namesWhere(1, (home) => home(7000, 7001) === 7001)[0]!;
    const handled: unknown[] = [];
    const wait = (ms: number) =>
      new Promise<void>((done) => void swarm.scheduler.schedule(swarm.now + ms, done));
    const type = workerType('Log', {
      ...{ isReplicated: true, isStored: true, fields: [{ key: 'count', name: 'count' }] },
      create: () => ({ count: 0 }),
      // The worker stays on the first node, so only its successor starts on the owner.
      begin: () => ignore(),
      start: () => wait(3_000),
      handler: () => ({ accepts: 'message', invoke: (_, data) => handled.push(data) }),
    });
    const definitions = () => new Map([['Log', type]]);
    const swarm: SimulatedSwarm = new SimulatedSwarm({
      seed: 1,
      hasDatabase,
      definitions,
      latencyMs: () => 20,
    });
    await swarm.form(1);
    const host = swarm.nodes[0]!;
    await swarm.settle(host.kernel.register(name, 'Log', undefined, {}));
    const { node: caller, started } = swarm.boot();
    await swarm.settle(started);
    await swarm.advance(1_000);
    await callDuringDeletion(swarm, name, host, caller);
    expect(handled.filter((data) => data !== 'own')).toEqual(['first', 'second']);
  },
);

it.each([false, true])(
  "keeps their order if they wait on the former host for the successor's paused owner (store: %s)",
  async (hasDatabase) => {
    const name = namesWhere(1, (home) => home(7000, 7001) === 7000 && home(7000, 7001, 7002) === 7002)[0]!;
    const handled: unknown[] = [];
    const type = workerType('Log', {
      ...{ isReplicated: true, isStored: true, fields: [{ key: 'count', name: 'count' }] },
      create: () => ({ count: 0 }),
      begin: () => ignore(),
      handler: () => ({ accepts: 'message', invoke: (_, data) => handled.push(data) }),
    });
    const definitions = () => new Map([['Log', type]]);
    const swarm = new SimulatedSwarm({ seed: 1, hasDatabase, definitions, latencyMs: () => 20 });
    await swarm.form(2);
    const [host, caller] = swarm.nodes as [SimulatedNode, SimulatedNode];
    await swarm.settle(host.kernel.register(name, 'Log', undefined, {}));
    const { node: owner, started } = swarm.boot();
    await swarm.settle(started);
    await swarm.advance(1_000);
    await callDuringDeletion(swarm, name, host, caller, owner);
    expect(handled.filter((data) => data !== 'own')).toEqual(['first', 'second']);
  },
);

it("doesn't wait again after the successor's start for a call that hangs in the former worker", async () => {
  const name = namesWhere(1, (home) => home(7000, 7001) === 7000)[0]!;
  const type = workerType('Log', {
    handler: (pattern) => ({
      accepts: 'message',
      invoke: () => (pattern === 'hang' ? new Promise(() => undefined) : pattern),
    }),
  });
  const swarm = new SimulatedSwarm({ seed: 1, definitions: () => new Map([['Log', type]]) });
  await swarm.form(2);
  const [host, caller] = swarm.nodes as [SimulatedNode, SimulatedNode];
  const starter = { missing: { type: 'Log', args: undefined } };
  const send = (pattern: string, timeoutMs: number) =>
    outcomeOf(caller.kernel.call(name, { pattern, data: undefined, timeoutMs, chain: [], starter }));
  void send('hang', 30_000);
  await swarm.advance(200);
  await swarm.settle(host.kernel.unregister(name));
  await swarm.advance(1_500);
  expect(await swarm.settle(send('read', 500))).toBe('read');
});

it('stops waiting for a call that hangs in the former worker, even if its successor keeps restarting', async () => {
  const name = namesWhere(1, (home) => home(7000, 7001) === 7000)[0]!;
  const wait = (ms: number) =>
    new Promise<void>((done) => void swarm.scheduler.schedule(swarm.now + ms, done));
  const type = workerType('Log', {
    start: () => wait(30),
    handler: (pattern) => ({
      accepts: 'message',
      invoke: () => (pattern === 'hang' ? wait(25_000) : pattern),
    }),
  });
  const swarm: SimulatedSwarm = new SimulatedSwarm({ seed: 1, definitions: () => new Map([['Log', type]]) });
  await swarm.form(2);
  const [host, caller] = swarm.nodes as [SimulatedNode, SimulatedNode];
  const starter = { missing: { type: 'Log', args: undefined } };
  const send = (pattern: string, timeoutMs: number) =>
    outcomeOf(caller.kernel.call(name, { pattern, data: undefined, timeoutMs, chain: [], starter }));
  void send('hang', 30_000);
  await swarm.advance(200);
  await swarm.settle(host.kernel.unregister(name));
  await swarm.settle(host.kernel.register(name, 'Log', undefined, {}));
  const reply = send('read', 3_000);
  for (let count = 0; count < 8; count++) {
    await swarm.settle(host.kernel.restart(name));
    await swarm.advance(500);
  }
  expect(await swarm.settle(reply)).toBe('read');
});
